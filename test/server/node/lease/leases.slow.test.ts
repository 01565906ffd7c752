/** Tests leases on a cluster: their lifetime, and the effect of leader changes and lost messages. */
import { afterEach, describe, expect, it } from 'vitest';
import { LIMITS } from '../../../../server/node/limits.ts';
import { codeOf } from '../../../harness/error-codes.ts';
import { type ClusterOptions, NodeCluster, type RunningMember } from '../node-cluster.ts';
import { get, put } from '../requests.ts';

/** How late a lease may expire in a healthy cluster. */
const LATE_MS = 100;

let cluster: NodeCluster;
afterEach(() => expect(cluster.fatals).toEqual([]));

async function start(members: number, options: ClusterOptions = {}): Promise<RunningMember> {
  cluster = new NodeCluster(members, options);
  await cluster.startAll();
  const leader = await cluster.untilLeader();
  await cluster.quiet();
  return leader;
}

function follower(): RunningMember {
  const [member] = cluster.followers();
  if (member === undefined) throw new Error('no follower');
  return member;
}

/** Grants a lease and attaches the key 'k<id>' to it. */
async function granted(member: RunningMember, id: bigint, ttl: bigint): Promise<void> {
  await cluster.run(member.leases.grant({ id, ttl }));
  await cluster.run(member.kv.put(put(`k${id}`, '', { lease: id })));
}

function exists(member: RunningMember, id: bigint): boolean {
  return member.node.machine.leases.get(id) !== undefined;
}

/** Returns the virtual time at which the lease is gone from all running members. */
async function endOf(id: bigint, maxMs = 60_000): Promise<number> {
  await cluster.until(() => cluster.running.every((member) => !exists(member, id)), maxMs);
  return cluster.clock.now();
}

async function newLeader(old: RunningMember): Promise<RunningMember> {
  await cluster.until(() => {
    const leader = cluster.leader();
    return leader !== undefined && leader.node.id !== old.node.id && leader.node.timedLease(1n) !== undefined;
  });
  return cluster.leader() ?? old;
}

describe('LeaseTimeToLive', () => {
  it('returns the TTL and keys of the same lease when its ID is reused concurrently', async () => {
    const leader = await start(1);
    await granted(leader, 1n, 60n);
    const requestLease = leader.node.requestLease.bind(leader.node);
    let asked = 0;
    leader.node.requestLease = (request, deadline, waiter) =>
      requestLease(request, deadline, {
        ...waiter,
        answered: (time) => {
          asked += 1;
          if (asked > 1) waiter.answered(time);
          else {
            void leader.leases
              .revoke(1n)
              .then(() => leader.leases.grant({ id: 1n, ttl: 30n }))
              .then(() => waiter.answered(time));
          }
        },
      });
    const answer = await cluster.run(leader.leases.timeToLive({ id: 1n, keys: true }));
    expect(answer).toMatchObject({ grantedTtl: 30n, keys: [] });
    expect(asked).toBe(2);
  });
});

describe('LeaseGrant', () => {
  it.each([
    ['returns the requested ID and TTL', { id: 7n, ttl: 60n }, { id: 7n, ttl: 60n }],
    ['accepts a negative ID', { id: -7n, ttl: 60n }, { id: -7n, ttl: 60n }],
    ['raises a short TTL to the minimum', { id: 7n, ttl: 1n }, { id: 7n, ttl: 2n }],
    ['raises a zero TTL to the minimum', { id: 7n, ttl: 0n }, { id: 7n, ttl: 2n }],
    ['raises a negative TTL to the minimum', { id: 7n, ttl: -(2n ** 63n) }, { id: 7n, ttl: 2n }],
    ['accepts the maximum TTL', { id: 7n, ttl: 9_000_000_000n }, { id: 7n, ttl: 9_000_000_000n }],
  ])('returns the ID and a TTL within the allowed range: %s', async (_, request, answer) => {
    const leader = await start(1);
    expect(await cluster.run(leader.leases.grant(request))).toMatchObject({ ...answer, header: { revision: 1 } });
  });

  it('rejects a TTL above the maximum and an ID in use', async () => {
    const leader = await start(1);
    expect(await codeOf(leader.leases.grant({ id: 0n, ttl: 9_000_000_001n }))).toBe('LEASE_TTL_TOO_LARGE');
    await granted(leader, 7n, 60n);
    expect(await cluster.run(codeOf(leader.leases.grant({ id: 7n, ttl: 60n })))).toBe('LEASE_EXISTS');
  });

  it('assigns a unique positive ID if none is given', async () => {
    const leader = await start(3);
    const ids = new Set<bigint>();
    for (let i = 0; i < 20; i += 1) ids.add((await cluster.run(follower().leases.grant({ id: 0n, ttl: 60n }))).id);
    expect(ids.size).toBe(20);
    expect([...ids].every((id) => id > 0n && id < 2n ** 63n)).toBe(true);
    const { ids: listed } = await cluster.run(leader.leases.leases());
    expect(new Set(listed)).toEqual(ids);
  });
});

describe('a lease without keepalives', () => {
  it('expires with its keys on every member after its TTL, and not earlier', async () => {
    const leader = await start(3);
    const from = cluster.clock.now();
    await granted(leader, 1n, 3n);
    const end = await endOf(1n);
    expect(end - from).toBeGreaterThanOrEqual(3000);
    expect(end - from).toBeLessThan(3000 + LATE_MS);
    expect((await cluster.run(leader.kv.range(get('k1')))).kvs).toEqual([]);
    expect(await cluster.run(leader.leases.keepAlive(1n))).toMatchObject({ id: 1n, ttl: 0n });
    expect(await cluster.run(leader.leases.timeToLive({ id: 1n, keys: true }))).toMatchObject({
      ttl: -1n,
      grantedTtl: 0n,
      keys: [],
    });
    expect(await cluster.run(codeOf(leader.leases.revoke(1n)))).toBe('LEASE_NOT_FOUND');
  });

  it('has the same remaining TTL on every member', async () => {
    const leader = await start(3);
    await granted(leader, 1n, 100n);
    await cluster.run(leader.kv.put(put('another', '', { lease: 1n })));
    await cluster.clock.advance(10_500);
    for (const member of cluster.running) {
      const answer = await cluster.run(member.leases.timeToLive({ id: 1n, keys: true }));
      expect(answer).toMatchObject({ ttl: 89n, grantedTtl: 100n, keys: ['another', 'k1'] });
      expect((await cluster.run(member.leases.timeToLive({ id: 1n, keys: false }))).keys).toEqual([]);
    }
  });

  it('is reported as revoked by a lagging follower only after that follower has deleted its keys', async () => {
    const leader = await start(3);
    await granted(leader, 1n, 100n);
    await cluster.quiet();
    const slow = follower();
    cluster.network = ({ to, message }) => {
      const isAppend = message.kind === 'raft' && message.message.type === 'appendRequest';
      return [to === slow.node.id && isAppend ? 300 : 1];
    };
    const { header } = await cluster.run(leader.leases.revoke(1n));
    expect(exists(slow, 1n)).toBe(true);
    const answer = await cluster.run(slow.leases.timeToLive({ id: 1n, keys: false }));
    expect(answer).toMatchObject({ ttl: -1n, header: { revision: header.revision } });
    expect(slow.node.machine.revision).toBe(header.revision);
  });

  it('is listed by LeaseLeases before the leases that expire later', async () => {
    const leader = await start(1);
    for (const [id, ttl] of [
      [1n, 50n],
      [2n, 30n],
      [3n, 40n],
    ] as const)
      await granted(leader, id, ttl);
    await cluster.clock.advance(20_000);
    await cluster.run(leader.leases.keepAlive(2n));
    expect((await cluster.run(leader.leases.leases())).ids).toEqual([3n, 1n, 2n]);
  });
});

describe('LeaseKeepAlive', () => {
  it('renews the lease through any member without writing to the Raft log', async () => {
    const leader = await start(3);
    await granted(leader, 1n, 3n);
    await cluster.quiet();
    const { lastIndex } = leader.node.status();
    let last = 0;
    for (let round = 0; round < 10; round += 1) {
      const member = cluster.running[round % 3] ?? leader;
      last = cluster.clock.now();
      expect(await cluster.run(member.leases.keepAlive(1n))).toMatchObject({ id: 1n, ttl: 3n });
      await cluster.clock.advance(2500);
    }
    expect(leader.node.status().lastIndex).toBe(lastIndex);
    const end = await endOf(1n);
    expect(end - last).toBeGreaterThanOrEqual(3000);
    expect(end - last).toBeLessThan(3000 + LATE_MS);
  });

  it('returns TTL 0 for an unknown lease on every member', async () => {
    await start(3);
    for (const member of cluster.running) {
      for (const id of [0n, 5n, -1n]) {
        expect(await cluster.run(member.leases.keepAlive(id))).toMatchObject({ id, ttl: 0n });
      }
    }
  });

  it('is retried if the forwarded request or its response is lost', async () => {
    const leader = await start(3);
    await granted(leader, 1n, 30n);
    for (const kind of ['leaseQuestions', 'leaseAnswers']) {
      let lost = 0;
      cluster.network = ({ message }) => (message.kind === kind && (lost += 1) <= 2 ? [] : [1]);
      expect(await cluster.run(follower().leases.keepAlive(1n))).toMatchObject({ ttl: 30n });
      expect(lost).toBeGreaterThan(2);
    }
  });

  it('fails with NO_LEADER on an isolated member', async () => {
    const leader = await start(3);
    const alone = follower();
    await granted(leader, 1n, 30n);
    cluster.isolate(alone.node.id);
    await cluster.clock.advance(3000);
    const asked = cluster.clock.now();
    expect(await cluster.run(codeOf(alone.leases.keepAlive(1n)))).toBe('NO_LEADER');
    expect(cluster.clock.now() - asked).toBeGreaterThanOrEqual(7000);
    expect(cluster.clock.now() - asked).toBeLessThan(7200);
    expect(alone.node.queues().leases).toBe(0);
  });

  it('waits for a pending expiry to commit, then returns TTL 0', async () => {
    const leader = await start(3);
    await granted(leader, 1n, 3n);
    await cluster.clock.advance(2900);
    // The expiry cannot commit, but the leader can still confirm its leadership.
    cluster.network = ({ message }) => {
      const holdsBack = message.kind === 'raft' && message.message.type === 'appendRequest';
      return holdsBack && message.message.entries.length > 0 ? [] : [1];
    };
    await cluster.clock.advance(200);
    const answers: bigint[] = [];
    const renewal = follower()
      .leases.keepAlive(1n)
      .then(({ ttl }) => answers.push(ttl));
    const left = await cluster.run(follower().leases.timeToLive({ id: 1n, keys: false }));
    expect(left).toMatchObject({ ttl: 0n, grantedTtl: 3n });
    await cluster.clock.advance(300);
    expect(answers).toEqual([]);
    cluster.network = () => [1];
    await cluster.run(renewal);
    expect(answers).toEqual([0n]);
  });
});

describe('leases across leader changes', () => {
  it('a new leader restarts the TTL, so no lease expires early', async () => {
    const leader = await start(3);
    await granted(leader, 1n, 5n);
    await cluster.clock.advance(3000);
    const renewedAt = cluster.clock.now();
    await cluster.run(leader.leases.keepAlive(1n));
    await cluster.clock.advance(1000);
    cluster.crash(leader.node.id);
    await newLeader(leader);
    const electedAt = cluster.clock.now();
    const end = await endOf(1n);
    expect(end - renewedAt).toBeGreaterThanOrEqual(5000);
    expect(end - electedAt).toBeGreaterThanOrEqual(4990);
    expect(end - electedAt).toBeLessThan(5000 + LATE_MS);
  });

  it('the TTL restarts only after the new leader has applied an entry of its own term', async () => {
    const leader = await start(3);
    await granted(leader, 1n, 3n);
    await cluster.quiet();
    cluster.crash(leader.node.id);
    // The new leader is elected but cannot commit anything.
    cluster.network = ({ message }) => {
      const holdsBack = message.kind === 'raft' && message.message.type === 'appendRequest';
      return holdsBack && message.message.entries.length > 0 ? [] : [1];
    };
    await cluster.until(() => cluster.leader() !== undefined);
    const next = cluster.leader() ?? leader;
    const renewal = next.leases.keepAlive(1n);
    await cluster.clock.advance(4000);
    expect(next.node.status().role).toBe('leader');
    expect(next.node.timedLease(1n)).toBe(undefined);
    cluster.network = () => [1];
    expect(await cluster.run(renewal)).toMatchObject({ ttl: 3n });
  });

  it('checkpoints let a long lease expire despite frequent leader changes', async () => {
    let leader = await start(3, { leaseCheckpointMs: 1000 });
    const from = cluster.clock.now();
    await granted(leader, 1n, 20n);
    let changes = 0;
    while (exists(leader, 1n) && cluster.clock.now() - from < 60_000) {
      await cluster.clock.advance(2500);
      const [to] = cluster.followers();
      if (to === undefined || !leader.node.transferLeadership(to.node.id)) continue;
      changes += 1;
      const old = leader;
      await cluster.until(() => cluster.leader()?.node.id !== old.node.id && cluster.leader() !== undefined);
      leader = cluster.leader() ?? old;
    }
    const lifetimeMs = (await endOf(1n)) - from;
    expect(changes).toBeGreaterThan(5);
    expect(lifetimeMs).toBeGreaterThanOrEqual(20_000);
    expect(lifetimeMs).toBeLessThan(45_000);
  });

  it('a renewal just before a leader crash keeps the full TTL despite an earlier checkpoint', async () => {
    const leader = await start(3, { leaseCheckpointMs: 1000 });
    await granted(leader, 1n, 10n);
    await cluster.clock.advance(6000);
    expect(leader.node.machine.leases.get(1n)?.remainingMs).toBeGreaterThan(0);
    const renewedAt = cluster.clock.now();
    expect(await cluster.run(follower().leases.keepAlive(1n))).toMatchObject({ ttl: 10n });
    expect(leader.node.machine.leases.get(1n)?.remainingMs).toBe(0);
    cluster.crash(leader.node.id);
    expect((await endOf(1n)) - renewedAt).toBeGreaterThanOrEqual(10_000);
  });

  it('an isolated leader neither renews nor expires leases', async () => {
    const old = await start(3);
    await granted(old, 1n, 4n);
    cluster.isolate(old.node.id);
    const late = codeOf(old.leases.keepAlive(1n));
    const leader = await newLeader(old);
    for (let round = 0; round < 6; round += 1) {
      expect(await cluster.run(leader.leases.keepAlive(1n))).toMatchObject({ ttl: 4n });
      await cluster.clock.advance(2000);
    }
    expect(await cluster.run(late)).toMatch('NO_LEADER');
    expect(exists(old, 1n)).toBe(true);
    cluster.heal();
    await cluster.quiet();
    expect(cluster.running.map((member) => exists(member, 1n))).toEqual([true, true, true]);
    expect(await cluster.run(old.leases.keepAlive(1n))).toMatchObject({ ttl: 4n });
  });

  it('a leader that resumes from a pause longer than the TTL expires no lease', async () => {
    const old = await start(3);
    await granted(old, 1n, 3n);
    cluster.pause(old.node.id);
    const leader = await newLeader(old);
    for (let round = 0; round < 4; round += 1) {
      expect(await cluster.run(leader.leases.keepAlive(1n))).toMatchObject({ ttl: 3n });
      await cluster.clock.advance(2000);
    }
    cluster.resume(old.node.id);
    await cluster.clock.advance(500);
    await cluster.quiet();
    expect(cluster.running.every((member) => exists(member, 1n))).toBe(true);
  });

  it('a follower that resumes from a pause discards a stale keepalive response', async () => {
    const leader = await start(3);
    await granted(leader, 1n, 3n);
    const paused = follower();
    const responses: (readonly [ttl: bigint, at: number])[] = [];
    void paused.leases.keepAlive(1n).then(({ ttl }) => responses.push([ttl, cluster.clock.now()]));
    await cluster.clock.settle();
    cluster.pause(paused.node.id);
    await cluster.clock.advance(5000);
    expect(exists(leader, 1n)).toBe(false);
    cluster.resume(paused.node.id);
    await cluster.until(() => responses.length > 0);
    expect(responses[0]?.[0]).toBe(0n);
  });

  it('no lease expires while the whole cluster is down', async () => {
    const leader = await start(3);
    await granted(leader, 1n, 3n);
    await cluster.quiet();
    await cluster.clock.advance(200);
    for (const id of cluster.ids) cluster.crash(id);
    await cluster.clock.advance(20_000);
    await cluster.startAll();
    const next = await cluster.untilLeader();
    await cluster.until(() => next.node.timedLease(1n) !== undefined);
    const electedAt = cluster.clock.now();
    const end = await endOf(1n);
    expect(end - electedAt).toBeGreaterThanOrEqual(2990);
    expect(end - electedAt).toBeLessThan(3000 + LATE_MS);
  });
});

describe('many leases with the same deadline', () => {
  it('expire in bounded batches without causing a leader election', async () => {
    const leader = await start(3);
    const count = 2.5 * LIMITS.leasesPerExpiry;
    const grants = Array.from({ length: count }, (_, i) => leader.leases.grant({ id: BigInt(i + 1), ttl: 5n }));
    await cluster.run(Promise.all(grants));
    const puts = Array.from({ length: count }, (_, i) => leader.kv.put(put(`k${i}`, '', { lease: BigInt(i + 1) })));
    await cluster.run(Promise.all(puts));
    const deletes = new Map<number, number>();
    const revisions: number[][] = [];
    leader.node.onEvents((events) => {
      const { appliedIndex } = leader.node.status();
      revisions.push(events.map(({ revision }) => revision.main));
      deletes.set(appliedIndex, (deletes.get(appliedIndex) ?? 0) + events.length);
    });
    const { term } = leader.node.status();
    const { lastIndex } = leader.node.status();
    await cluster.until(() => leader.node.machine.leases.size === 0, 10_000);
    expect(Math.max(...deletes.values())).toBeLessThanOrEqual(2 * LIMITS.leasesPerExpiry);
    // Each published batch of events is exactly one revision.
    expect(revisions).toHaveLength(count);
    expect(revisions.every((mains) => new Set(mains).size === 1)).toBe(true);
    expect(leader.node.status()).toMatchObject({ term, role: 'leader' });
    expect(leader.node.status().lastIndex - lastIndex).toBeLessThan(20);
  }, 60_000);
});

describe('the client address of the last keepalive', () => {
  it('is recorded by the leader, even through a follower, and reset on a leader change', async () => {
    const leader = await start(3);
    const other = follower();
    for (const id of [1n, 2n, 3n]) await granted(leader, id, 60n);
    await cluster.run(leader.leases.keepAlive(1n, { address: '10.0.0.1:1' }));
    await cluster.run(other.leases.keepAlive(2n, { address: '10.0.0.2:2' }));
    const renewals = () =>
      [1n, 2n, 3n].map((id) => {
        const { renewedAt, renewedBy } = leader.node.timedLease(id) ?? {};
        return renewedAt === undefined ? undefined : renewedBy;
      });
    expect(renewals()).toEqual(['10.0.0.1:1', '10.0.0.2:2', undefined]);
    expect(other.node.timedLease(2n)).toBe(undefined);
    const age = cluster.clock.now() - (leader.node.timedLease(2n)?.renewedAt ?? Infinity);
    expect(age).toBeLessThanOrEqual(LATE_MS);
    leader.node.transferLeadership(other.node.id);
    const next = await newLeader(leader);
    expect(next.node.timedLease(2n)).toMatchObject({ renewedAt: undefined, renewedBy: '' });
  });
});
