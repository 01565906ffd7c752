/** Tests clusters of mixed releases. In these tests, compaction is a command that only the newer release supports. */
import { describe, expect, it } from 'vitest';
import type { Features } from '../../../../server/node/options.js';
import { NodeCluster, type RunningMember } from '../node-cluster.js';
import { compact, put, txn } from '../requests.js';

const release = (known: number): Features => ({ known, levelOf: ({ kind }) => (kind === 'compact' ? 1 : 0) });
const OLD = release(0);
const NEW = release(1);
const NEXT = release(2);

interface Mixed {
  readonly cluster: NodeCluster;
  readonly releases: Map<bigint, Features>;
}

/** Starts a cluster in which the members in `old` run the older release. */
async function mixed(old: readonly bigint[], size = 3): Promise<Mixed> {
  const cluster = new NodeCluster(size, { snapshotCount: 10, snapshotCatchUpEntries: 1 });
  const releases = new Map(old.map((id) => [id, OLD]));
  cluster.releaseOf = (id) => releases.get(id) ?? NEW;
  await cluster.startAll();
  await cluster.untilLeader();
  await cluster.quiet();
  return { cluster, releases };
}

async function lead(cluster: NodeCluster, id: bigint): Promise<void> {
  if (cluster.leader()?.node.id !== id) cluster.leader()?.node.transferLeadership(id);
  await cluster.until(() => cluster.leader()?.node.id === id);
  await cluster.quiet();
}

async function change({ cluster, releases }: Mixed, id: bigint, to: Features): Promise<RunningMember> {
  await cluster.stop(id);
  releases.set(id, to);
  return cluster.start(id);
}

/** Writes a key to get a new revision, then compacts through member `id`. */
async function use(cluster: NodeCluster, id: bigint): Promise<string> {
  const { kv } = cluster.member(id);
  const { header } = await cluster.run(kv.put(put('k', 'v')));
  return cluster.run(kv.compact(compact(header.revision), false)).then(
    () => 'done',
    (error: unknown) => String(error),
  );
}

const levels = (cluster: NodeCluster): readonly number[] => cluster.running.map(({ node }) => node.machine.level);

describe('a command that only a newer release supports', () => {
  it.each(['the leader', 'a follower'])(
    'raises the cluster version (feature level) on first use, when sent to %s',
    async (which) => {
      const { cluster } = await mixed([]);
      await lead(cluster, 1n);
      await cluster.run(cluster.member(1n).kv.put(put('k', 'v')));
      expect(levels(cluster)).toEqual([0, 0, 0]);
      expect(await use(cluster, which === 'the leader' ? 1n : 2n)).toBe('done');
      await cluster.quiet();
      expect(levels(cluster)).toEqual([1, 1, 1]);
      for (const id of cluster.ids) cluster.crash(id);
      await cluster.startAll();
      await cluster.quiet();
      expect(levels(cluster)).toEqual([1, 1, 1]);
      expect(cluster.fatals).toEqual([]);
    },
  );

  it('is rejected until every member has been seen with the newer release', async () => {
    const both = await mixed([3n]);
    const { cluster } = both;
    await lead(cluster, 1n);
    expect(await use(cluster, 1n)).toMatch(/UNIMPLEMENTED.*member 3 runs an older release/);
    expect(await use(cluster, 2n)).toMatch(/UNIMPLEMENTED.*member 3 runs an older release/);
    await cluster.stop(3n);
    expect(await use(cluster, 1n)).toMatch(/UNIMPLEMENTED.*member 3 is not connected, and last ran an older release/);
    expect(levels(cluster)).toEqual([0, 0]);
    both.releases.delete(3n);
    await cluster.start(3n);
    await cluster.quiet();
    expect(await use(cluster, 2n)).toBe('done');
  });

  it('is not sent to a leader of the older release', async () => {
    const { cluster } = await mixed([1n]);
    await lead(cluster, 1n);
    const { lastIndex } = cluster.member(1n).node.status();
    expect(await use(cluster, 2n)).toMatch(/UNIMPLEMENTED.*the leader runs an older release/);
    expect(cluster.member(1n).node.status().lastIndex).toBe(lastIndex + 1);
  });

  it('is rejected while a learner runs the older release', async () => {
    const { cluster } = await mixed([2n], 1);
    const leader = await cluster.untilLeader();
    await cluster.start(2n);
    leader.node.proposeConfChange({ kind: 'addLearner', id: 2n });
    await cluster.until(() => cluster.member(2n).node.status().conf.learners.length === 1);
    expect(await use(cluster, 1n)).toMatch(/UNIMPLEMENTED.*member 2 runs an older release/);
  });
});

describe('the first use of a feature while a member is down', () => {
  async function withoutThird(): Promise<Mixed> {
    const both = await mixed([]);
    await lead(both.cluster, 1n);
    both.cluster.crash(3n);
    return both;
  }

  async function restartAll({ cluster }: Mixed): Promise<void> {
    for (const id of [1n, 2n]) cluster.crash(id);
    for (const id of [1n, 2n]) await cluster.start(id);
    await cluster.untilLeader();
  }

  it.each([
    ['under the same leader', async () => undefined],
    ['after a leadership transfer', ({ cluster }: Mixed) => lead(cluster, 2n)],
    ['after a restart of the other members', restartAll],
  ])('succeeds %s if that member was last seen with the release', async (_, meanwhile) => {
    const both = await withoutThird();
    const { cluster } = both;
    await meanwhile(both);
    expect(await use(cluster, 2n)).toBe('done');
    await cluster.start(3n);
    await cluster.quiet();
    expect([levels(cluster), cluster.fatals]).toEqual([[1, 1, 1], []]);
  });

  it('is rejected without a request to upgrade if the leader has never seen that member', async () => {
    const both = await withoutThird();
    both.cluster.peerLevels.clear();
    await restartAll(both);
    for (const id of [1n, 2n]) {
      expect(await use(both.cluster, id)).toMatch(
        /UNIMPLEMENTED.*member 3 is not connected, and the leader does not know its release: start or remove that member$/,
      );
    }
  });

  it('is rejected if that member was last seen after its downgrade', async () => {
    const { cluster, releases } = await withoutThird();
    releases.set(3n, OLD);
    await cluster.start(3n);
    await cluster.quiet();
    cluster.crash(3n);
    await lead(cluster, 2n);
    expect(await use(cluster, 2n)).toMatch(/UNIMPLEMENTED.*last ran an older release/);
  });

  it('stops only that member if it returns with an older release', async () => {
    const { cluster, releases } = await withoutThird();
    expect(await use(cluster, 1n)).toBe('done');
    releases.set(3n, OLD);
    await cluster.start(3n);
    await cluster.until(() => cluster.fatals.length > 0);
    expect(cluster.fatals).toMatchObject([{ id: 3n, cause: 'newerRelease' }]);
    expect(await use(cluster, 2n)).toBe('done');
  });

  it('waits while a majority is down, because that majority may return with an older release', async () => {
    const { cluster, releases } = await withoutThird();
    const { kv } = cluster.member(1n);
    const { header } = await cluster.run(kv.put(put('k', 'v')));
    cluster.crash(2n);
    const outcome = kv.compact(compact(header.revision), false).catch(String);
    await cluster.clock.advance(10);
    releases.set(2n, OLD);
    await cluster.start(2n);
    expect(await cluster.run(outcome)).toMatch(/UNIMPLEMENTED.*member 2 runs an older release/);
    expect([levels(cluster), cluster.fatals]).toEqual([[0, 0], []]);
  });
});

describe('a downgraded member', () => {
  it('keeps working if no newer feature was used', async () => {
    const both = await mixed([]);
    for (const id of both.cluster.ids) await change(both, id, OLD);
    await both.cluster.untilLeader();
    await both.cluster.run(both.cluster.member(1n).kv.put(put('k', 'v')));
    expect(both.cluster.fatals).toEqual([]);
  });

  it('refuses to open its data directory once the cluster has used a feature of the newer release', async () => {
    const both = await mixed([]);
    await use(both.cluster, 1n);
    await both.cluster.quiet();
    // Wait until the state is on disk.
    await both.cluster.clock.advance(1000);
    await expect(change(both, 2n, OLD)).rejects.toMatchObject({
      code: 'FORMAT_UNKNOWN',
      message: expect.stringContaining('the data directory has feature level 1, this release reads up to level 0'),
    });
  });

  it.each([
    ['the log', 'the cluster uses feature level 1, this release knows 0'],
    ['a snapshot', "the cluster's state has feature level 1, this release supports up to 0"],
  ])(
    'stops when %s shows that the cluster uses a newer feature, and runs again after an upgrade',
    async (way, reason) => {
      const both = await mixed([]);
      const { cluster, releases } = both;
      await lead(cluster, 1n);
      // The member is connected, but the entry is lost on its way there.
      cluster.network = ({ to, message }) =>
        to === 3n && message.kind === 'raft' && message.message.type === 'appendRequest' ? [] : [1];
      expect(await use(cluster, 1n)).toBe('done');
      cluster.crash(3n);
      cluster.network = () => [1];
      if (way === 'a snapshot') {
        // The leader keeps its log for a recently active member.
        await cluster.clock.advance(5000);
        for (let i = 0; i < 30; i += 1) await use(cluster, 1n);
      }
      releases.set(3n, OLD);
      await cluster.start(3n);
      await cluster.until(() => cluster.fatals.length > 0);
      expect(cluster.fatals).toMatchObject([{ id: 3n, cause: 'newerRelease' }]);
      expect(String(cluster.fatals[0]?.error)).toContain(`${reason}: start this member with the newest release`);
      cluster.crash(3n);
      releases.set(3n, NEXT);
      await cluster.start(3n);
      await cluster.quiet();
      expect(levels(cluster)).toEqual([1, 1, 1]);
    },
  );
});

describe('the first use of a feature in a new cluster whose third member is late', () => {
  it.each([
    [1n, NEW, /^done$/],
    [2n, NEW, /^done$/],
    [1n, OLD, /member 3 runs an older release/],
  ])('waits on member %s until the release of the late member is known', async (id, third, expected) => {
    const cluster = new NodeCluster(3);
    cluster.releaseOf = (member) => (member === 3n ? third : NEW);
    for (const early of [1n, 2n]) await cluster.start(early);
    await cluster.untilLeader();
    const { kv } = cluster.member(id);
    const { header } = await cluster.run(kv.put(put('k', 'v')));
    const result = kv.compact(compact(header.revision), false).then(() => 'done', String);
    await cluster.clock.advance(3_000);
    expect(levels(cluster)).toEqual([0, 0]);
    await cluster.start(3n);
    expect(await cluster.run(result)).toMatch(expected);
  });
});

describe('a request with a short timeout that waits for a late member', () => {
  it.each([
    ['leader', 2_000],
    ['follower', 2_000],
    ['leader', 300],
    ['follower', 300],
  ])('is refused by the %s with the name of that member before %i ms have passed', async (role, timeoutMs) => {
    const cluster = new NodeCluster(3);
    cluster.releaseOf = () => NEW;
    for (const early of [1n, 2n]) await cluster.start(early);
    await cluster.untilLeader();
    const leader = cluster.leader()?.node.id;
    const follower = leader === 1n ? 2n : 1n;
    const { kv } = cluster.member(role === 'leader' ? (leader ?? 0n) : follower);
    const { header } = await cluster.run(kv.put(put('k', 'v')));
    const deadline = cluster.clock.now() + timeoutMs;
    const result = kv.compact(compact(header.revision), false, { deadline }).catch(String);
    expect(await cluster.run(result)).toMatch(/UNIMPLEMENTED.*member 3 is not connected/);
    expect(cluster.clock.now()).toBeLessThan(deadline);
    expect(cluster.clock.now()).toBeGreaterThanOrEqual(deadline - 500);
    expect(levels(cluster)).toEqual([0, 0]);
  });
});

describe('an addition while a member is late', () => {
  it.each([1n, 2n])('is refused by member %s without the wait, so that the SDK falls back in time', async (id) => {
    const cluster = new NodeCluster(3);
    cluster.releaseOf = () => ({ known: 1, levelOf: ({ kind }) => (kind === 'txn' ? 1 : 0) });
    for (const early of [1n, 2n]) await cluster.start(early);
    await cluster.untilLeader();
    const { kv } = cluster.member(id);
    await cluster.run(kv.put(put('k', 'v')));
    const add = {
      kind: 'add',
      key: 'n',
      delta: 1,
      min: undefined,
      max: undefined,
      lease: 0n,
      reportBounds: true,
    } as const;
    const sentAt = cluster.clock.now();
    const result = kv.txn(txn({ success: [add] })).catch(String);
    expect(await cluster.run(result)).toMatch(/UNIMPLEMENTED.*member 3 is not connected/);
    expect(cluster.clock.now() - sentAt).toBeLessThan(300);
  });
});
