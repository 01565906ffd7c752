/** Tests grants on a cluster in virtual time: which responses each member gives, and when. */
import { afterEach, describe, expect, it } from 'vitest';
import { type Consistency, LINEARIZABLE, SERIALIZABLE } from '../../../server/member/member.ts';
import type { QueuesReply } from '../../../server/member/grant-member.ts';
import { EVERY_NAME } from '../../../server/member/grant-member.ts';
import { rankedNames } from '../../../server/member/grant-ranking.ts';
import { GrantTable } from '../../../server/state/grant/grant-table.ts';
import { codeOf } from '../../harness/error-codes.ts';
import { acquire, release } from '../state/grant-commands.ts';
import { NodeCluster, type RunningMember } from '../node/node-cluster.ts';

let cluster: NodeCluster;
afterEach(async () => {
  expect(cluster.fatals).toEqual([]);
  await cluster.stopAll();
});

async function startCluster(
  size = 3,
  options: ConstructorParameters<typeof NodeCluster>[1] = {},
): Promise<RunningMember> {
  cluster = new NodeCluster(size, options);
  await cluster.startAll();
  return cluster.untilLeader();
}

async function lease(member: RunningMember, id: bigint, seconds = 60): Promise<bigint> {
  await cluster.run(member.leases.grant({ id, ttl: BigInt(seconds) }));
  return id;
}

describe('a server-side lock', () => {
  it('passes to the next waiter on release, with the same fencing token on every member', async () => {
    await startCluster();
    const [one, two, three] = [1n, 2n, 3n].map((id) => cluster.member(id)) as [
      RunningMember,
      RunningMember,
      RunningMember,
    ];
    for (const id of [1n, 2n]) await lease(one, id);
    const first = await cluster.run(one.grants.acquire(acquire('a', 1n)));
    expect(first).toMatchObject({ place: 1, token: 1 });
    const second = await cluster.run(two.grants.acquire(acquire('b', 2n)));
    expect(second).toMatchObject({ place: 2, token: 0 });
    const place = { attempt: 'b', name: 'n', change: second.change, until: 'granted' } as const;
    const waits = [one, two, three].map((member) => member.grants.granted(place));
    expect(await cluster.run(three.grants.release(release('a')))).toMatchObject({ released: true });
    const result = await cluster.run(Promise.all(waits));
    expect(result.map(({ token }) => token)).toEqual([2, 2, 2]);
    expect(await cluster.run(one.grants.release(release('a')))).toMatchObject({ released: false });
  });

  it('returns no fencing token to a waiter that times out, and lets that waiter resume waiting', async () => {
    const leader = await startCluster(1);
    for (const id of [1n, 2n]) await lease(leader, id);
    await cluster.run(leader.grants.acquire(acquire('a', 1n)));
    const { change } = await cluster.run(leader.grants.acquire(acquire('b', 2n)));
    const place = { attempt: 'b', name: 'n', change, until: 'granted' } as const;
    const startedAt = leader.process.now();
    const deadline = startedAt + 500;
    expect(await cluster.run(leader.grants.granted(place, { deadline }))).toMatchObject({ token: 0 });
    expect(leader.process.now() - startedAt).toBeGreaterThanOrEqual(500);
    const again = leader.grants.granted(place);
    await cluster.run(leader.grants.release(release('a')));
    expect(await cluster.run(again)).toMatchObject({ token: 2 });
  });

  it('returns an error to a waiter whose lease is revoked, and skips that waiter', async () => {
    const leader = await startCluster(1);
    for (const id of [1n, 2n, 3n]) await lease(leader, id);
    await cluster.run(leader.grants.acquire(acquire('a', 1n)));
    const { change } = await cluster.run(leader.grants.acquire(acquire('b', 2n)));
    const last = await cluster.run(leader.grants.acquire(acquire('c', 3n)));
    const lost = codeOf(leader.grants.granted({ attempt: 'b', name: 'n', change, until: 'granted' }));
    const next = leader.grants.granted({ attempt: 'c', name: 'n', change: last.change, until: 'granted' });
    await cluster.run(leader.leases.revoke(2n));
    expect(await cluster.run(lost)).toBe('GRANT_NOT_FOUND');
    await cluster.run(leader.grants.release(release('a')));
    expect(await cluster.run(next)).toMatchObject({ token: 2 });
  });

  it("passes to the next waiter when the holder's lease expires, even across a leader change", async () => {
    const leader = await startCluster();
    const other = cluster.followers()[0] as RunningMember;
    await lease(leader, 1n, 2);
    await lease(leader, 2n, 600);
    await cluster.run(leader.grants.acquire(acquire('a', 1n)));
    const { change } = await cluster.run(other.grants.acquire(acquire('b', 2n)));
    const next = other.grants.granted({ attempt: 'b', name: 'n', change, until: 'granted' }, { deadline: Infinity });
    cluster.crash(leader.node.id);
    await cluster.untilLeader();
    const granted = await cluster.run(
      next.then(async (result) =>
        result.token > 0 ? result : other.grants.granted({ attempt: 'b', name: 'n', change, until: 'granted' }),
      ),
    );
    expect(granted.token).toBe(2);
  });

  it('notifies its holder, through any member, that another client is waiting', async () => {
    const leader = await startCluster(3);
    for (const id of [1n, 2n, 3n]) await lease(leader, id);
    const { change } = await cluster.run(leader.grants.acquire(acquire('a', 1n)));
    await cluster.run(leader.grants.acquire(acquire('b', 2n)));
    const wanted = { name: 'n', change, until: 'wanted' } as const;
    const first = { ...wanted, attempt: 'a' };
    const result = await cluster.run(Promise.all(cluster.running.map(({ grants }) => grants.granted(first))));
    expect(result).toMatchObject(result.map(() => ({ token: 1, isWanted: true })));
    const deadline = leader.process.now() + 300;
    const waits = await cluster.run(leader.grants.granted({ ...wanted, attempt: 'b' }, { deadline }));
    expect(waits).toMatchObject({ token: 0, isWanted: false });
    await cluster.run(leader.grants.release(release('a')));
    const next = leader.grants.granted({ ...wanted, attempt: 'b' });
    await cluster.run(leader.grants.acquire(acquire('c', 3n)));
    expect(await cluster.run(next)).toMatchObject({ token: 2, isWanted: true });
  });

  it('can give its holder a range of fencing tokens, and gives the next holder a token above that range', async () => {
    const leader = await startCluster(1);
    for (const id of [1n, 2n]) await lease(leader, id);
    expect(await cluster.run(leader.grants.acquire(acquire('a', 1n, { tokens: 256 })))).toMatchObject({ token: 1 });
    const isCurrent = (token: number): boolean => leader.node.machine.grants.isCurrent('n', token);
    expect([1, 2, 256, 257].map(isCurrent)).toEqual([true, true, true, false]);
    await cluster.run(leader.grants.release(release('a')));
    expect([1, 256].map(isCurrent)).toEqual([false, false]);
    expect(await cluster.run(leader.grants.acquire(acquire('b', 2n)))).toMatchObject({ token: 257 });
  });

  it('survives a restart of all members, and its fencing tokens keep increasing', async () => {
    const leader = await startCluster();
    for (const id of [1n, 2n]) await lease(leader, id, 600);
    await cluster.run(leader.grants.acquire(acquire('a', 1n)));
    await cluster.run(leader.grants.acquire(acquire('b', 2n)));
    await cluster.run(leader.grants.release(release('a')));
    for (const id of cluster.ids) cluster.crash(id);
    await cluster.startAll();
    const next = await cluster.untilLeader();
    const described = await cluster.run(next.grants.describe({ key: 'n', rangeEnd: '' }, 10));
    expect(described.queues).toMatchObject([{ granted: [{ attempt: 'b', token: 2 }], waitingCount: 0 }]);
    await cluster.run(next.grants.release(release('b')));
    expect(await cluster.run(next.grants.acquire(acquire('c', 1n)))).toMatchObject({ place: 3, token: 3 });
  });

  it.each(['unknown', 'waiting'])(
    'is not reported as lost by a lagging member to which its holder is %s',
    async (seen) => {
      const leader = await startCluster();
      const lagging = cluster.followers()[0] as RunningMember;
      await cluster.run(leader.grants.acquire(acquire('a', await lease(leader, 1n))));
      if (seen === 'waiting') await cluster.run(leader.grants.acquire(acquire('b', 1n)));
      await cluster.quiet();
      cluster.isolate(lagging.node.id);
      await cluster.run(leader.grants.release(release('a')));
      const { change, token } = await cluster.run(leader.grants.acquire(acquire('b', 1n)));
      const poll = () => lagging.grants.granted({ attempt: 'b', name: 'n', change, token, until: 'lost' });
      expect(await cluster.run(poll())).not.toHaveProperty('isRolledBack');
      const catchingUp = poll();
      cluster.heal();
      expect(await cluster.run(catchingUp)).toMatchObject({ token });
      expect(await catchingUp).not.toHaveProperty('isRolledBack');
    },
  );

  it('is reported as lost to a holder without a token whose request waits again after a rollback', async () => {
    const leader = await startCluster(1);
    await cluster.run(leader.grants.acquire(acquire('a', await lease(leader, 1n))));
    const { change } = await cluster.run(leader.grants.acquire(acquire('b', 1n)));
    const poll = leader.grants.granted({ attempt: 'b', name: 'n', change: change + 1, until: 'lost' });
    expect(await cluster.run(codeOf(poll))).toBe('GRANT_NOT_FOUND');
  });

  it('that passes to a waiter on a partitioned member notifies the waiter once the member catches up', async () => {
    const leader = await startCluster(3, { snapshotCount: 20, snapshotCatchUpEntries: 5 });
    const cutOff = cluster.followers()[0] as RunningMember;
    for (const id of [1n, 2n]) await lease(leader, id, 600);
    await cluster.run(leader.grants.acquire(acquire('a', 1n)));
    const { change } = await cluster.run(leader.grants.acquire(acquire('b', 2n)));
    await cluster.quiet();
    const result = cutOff.grants.granted({ attempt: 'b', name: 'n', change, until: 'granted' }, { deadline: Infinity });
    cluster.isolate(cutOff.node.id);
    await cluster.run(leader.grants.release(release('a')));
    for (let round = 0; round < 60; round += 1) {
      await cluster.run(
        leader.kv.put({
          kind: 'put',
          key: 'k',
          value: '',
          lease: 0n,
          prevKv: false,
          ignoreValue: false,
          ignoreLease: false,
        }),
      );
    }
    cluster.heal();
    expect(await cluster.run(result)).toMatchObject({ token: 2 });
  });
});

describe('the lock-delay (a pause before a lost lock passes on)', () => {
  /** Covers both just after a cluster time update and just before the next one. */
  it.each([100, 9_900])(
    'lasts its full duration after a forced release of a lock that was held for %i ms on an idle cluster',
    async (idleMs) => {
      const leader = await startCluster(1);
      await lease(leader, 1n, 600);
      await lease(leader, 2n, 600);
      await cluster.run(leader.grants.acquire(acquire('a', 1n, { lockDelayMs: 3_000 })));
      const { change } = await cluster.run(leader.grants.acquire(acquire('b', 2n)));
      await cluster.clock.advance(idleMs);
      await cluster.run(leader.grants.force({ kind: 'grantForce', name: 'n', token: 1 }));
      const lostAt = leader.process.now();
      const next = leader.grants.granted({ attempt: 'b', name: 'n', change, until: 'granted' }, { deadline: Infinity });
      expect(await cluster.run(next)).toMatchObject({ token: 2 });
      const passed = leader.process.now() - lostAt;
      expect(passed).toBeGreaterThanOrEqual(3_000);
      expect(passed).toBeLessThan(3_500);
    },
  );

  it('does not apply after a normal release', async () => {
    const leader = await startCluster(1);
    await lease(leader, 1n, 600);
    await cluster.run(leader.grants.acquire(acquire('a', 1n, { lockDelayMs: 3_000 })));
    await cluster.run(leader.grants.release(release('a')));
    expect(await cluster.run(leader.grants.acquire(acquire('b', 1n)))).toMatchObject({ token: 2 });
  });
});

describe('listing locks', () => {
  it('returns pages in name order, and reports whether more follow', async () => {
    const leader = await startCluster(1);
    await lease(leader, 1n, 600);
    const names = ['b', 'a', 'c/2', 'c/1', 'd', 'c'];
    for (const name of names) await cluster.run(leader.grants.acquire(acquire(`of ${name}`, 1n, { names: [name] })));
    const page = async (key: string, rangeEnd: string, limit: number): Promise<readonly [string, boolean]> => {
      const { queues, more } = await cluster.run(leader.grants.describe({ key, rangeEnd }, limit));
      return [queues.map(({ name }) => name).join(' '), more];
    };
    expect(await page('\0', '\0', 4)).toEqual(['a b c c/1', true]);
    expect(await page('c/1\0', '\0', 4)).toEqual(['c/2 d', false]);
    expect(await page('b', 'd', 4)).toEqual(['b c c/1 c/2', false]);
    expect(await page('b', 'd', 3)).toEqual(['b c c/1', true]);
    expect(await page('d', 'b', 3)).toEqual(['', false]);
    expect(await page('c', '', 1)).toEqual(['c', false]);
    const all = await cluster.run(leader.grants.describe(undefined, 6));
    expect([all.queues.length, all.more]).toEqual([6, false]);
    await cluster.run(leader.grants.release(release('of c')));
    expect(await page('b', 'd', 4)).toEqual(['b c/1 c/2', false]);
  });

  it('works without a leader if the read is serializable', async () => {
    const leader = await startCluster();
    await lease(leader, 1n, 600);
    await cluster.run(leader.grants.acquire(acquire('a', 1n)));
    const [follower] = cluster.followers() as [RunningMember];
    await cluster.until(() => follower.node.machine.grants.find('a') !== undefined);
    for (const id of [1n, 2n, 3n]) if (cluster.member(id) !== follower) await cluster.stop(id);
    const list = (consistency: Consistency): Promise<QueuesReply> =>
      follower.grants.describe(undefined, 10, {}, consistency);
    expect(await cluster.run(codeOf(list(LINEARIZABLE)))).not.toBe('ok');
    const { queues } = await cluster.run(list(SERIALIZABLE));
    expect(queues.map(({ granted }) => granted.map(({ attempt }) => attempt))).toEqual([['a']]);
  });
});

describe('observing a lock', () => {
  it('reports each change of the holder in order, on a follower', async () => {
    const leader = await startCluster();
    const follower = cluster.followers()[0] as RunningMember;
    for (const id of [1n, 2n]) await lease(leader, id);
    const aborter = new AbortController();
    const seen: (number | undefined)[] = [];
    const changes: number[] = [];
    const observe = async (): Promise<void> => {
      for (;;) {
        const queue = await follower.grants.next('n', changes.at(-1) ?? 0, { signal: aborter.signal });
        changes.push(queue.change);
        seen.push(queue.granted[0]?.token);
      }
    };
    const observing = observe().catch(() => undefined);
    await cluster.run(leader.grants.acquire(acquire('a', 1n)));
    await cluster.run(leader.grants.acquire(acquire('b', 2n)));
    await cluster.run(leader.grants.release(release('a')));
    await cluster.run(leader.grants.release(release('b')));
    await cluster.quiet();
    aborter.abort();
    await cluster.run(observing);
    expect(changes).toEqual([...new Set(changes)].sort((a, b) => a - b));
    expect(seen.filter((token, place) => token !== seen[place - 1])).toEqual([1, 2, undefined]);
  });
});

describe('listing locks by age', () => {
  it('returns the longest-held locks first, in pages', async () => {
    const leader = await startCluster(1);
    await lease(leader, 1n, 600);
    for (const name of ['c', 'b', 'a']) {
      await cluster.run(leader.grants.acquire({ ...acquire(name, 1n), names: [name] }));
      // Cluster time advances in steps.
      await cluster.clock.advance(11_000);
    }
    const ranking = { order: 'oldest', range: EVERY_NAME } as const;
    const first = await cluster.run(leader.grants.ranked(ranking, 2));
    expect([first.queues.map(({ name }) => name), first.more]).toEqual([['c', 'b'], true]);
    const second = await cluster.run(leader.grants.ranked({ ...ranking, after: first.last }, 2));
    expect([second.queues.map(({ name }) => name), second.more, second.last]).toEqual([['a'], false, undefined]);
  });

  it('yields to the event loop while it scans 7,001 locks', async () => {
    const names = Array.from({ length: 7_001 }, (_, place) => `n${String(place).padStart(5, '0')}`);
    const table = new GrantTable();
    for (const [place, name] of names.entries()) {
      table.acquire({ ...acquire(name, 1n + BigInt(place)), names: [name] }, (place * 7_919) % 7_001);
    }
    let pauses = 0;
    const clock = { defer: (callback: () => void) => void ((pauses += 1), setImmediate(callback)) };
    const ranking = { order: 'oldest', range: EVERY_NAME } as const;
    const found = await rankedNames(() => table, ranking, 3, clock);
    expect(found.map(({ rank }) => rank)).toEqual([0, 1, 2]);
    expect(pauses).toBeGreaterThan(3);
  });
});
