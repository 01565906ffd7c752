/** Tests clusters of mixed releases. In these tests, compaction is a command that only the newer release supports. */
import { describe, expect, it } from 'vitest';
import { FLOOR_LEVEL, PREVIOUS_RELEASE } from '../../../../server/lib/feature-level.ts';
import { type Features, FEATURES } from '../../../../server/node/options.ts';
import { NodeCluster, type RunningMember } from '../node-cluster.ts';
import { compact, put } from '../requests.ts';

const release = (known: number): Features => ({
  known,
  floor: 9,
  levelOf: ({ kind }) => (kind === 'compact' ? 10 : 0),
});
const OLD = release(9);
const NEW = release(10);
const NEXT = release(11);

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
      expect(levels(cluster)).toEqual([9, 9, 9]);
      expect(await use(cluster, which === 'the leader' ? 1n : 2n)).toBe('done');
      await cluster.quiet();
      expect(levels(cluster)).toEqual([10, 10, 10]);
      for (const id of cluster.ids) cluster.crash(id);
      await cluster.startAll();
      await cluster.quiet();
      expect(levels(cluster)).toEqual([10, 10, 10]);
      expect(cluster.fatals).toEqual([]);
    },
  );

  it('is rejected until every member runs the newer release', async () => {
    const both = await mixed([3n]);
    const { cluster } = both;
    await lead(cluster, 1n);
    expect(await use(cluster, 1n)).toMatch(/UNIMPLEMENTED.*member 3 runs an older release/);
    expect(await use(cluster, 2n)).toMatch(/UNIMPLEMENTED.*member 3 runs an older release/);
    await cluster.stop(3n);
    expect(await use(cluster, 1n)).toMatch(/NOT_ENOUGH_STARTED.*member 3 is not connected/);
    expect(levels(cluster)).toEqual([9, 9]);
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

describe('the floor', () => {
  it('is reached without a request, while a member has never started', async () => {
    const cluster = new NodeCluster(3);
    for (const id of [1n, 2n]) await cluster.start(id);
    await cluster.untilLeader();
    await cluster.quiet();
    expect(levels(cluster)).toEqual([FLOOR_LEVEL, FLOOR_LEVEL]);
  });

  it('is logged once, and not again by the next leader', async () => {
    const { cluster } = await mixed([]);
    await lead(cluster, 1n);
    const { lastIndex } = cluster.member(1n).node.status();
    await lead(cluster, 2n);
    expect(cluster.member(2n).node.status().lastIndex).toBe(lastIndex + 1);
  });

  it('is reached when a member takes over from a leader with a lower floor, also while a member is down', async () => {
    const cluster = new NodeCluster(3);
    const previous = { ...FEATURES, floor: FLOOR_LEVEL - 1 };
    cluster.releaseOf = () => previous;
    await cluster.startAll();
    await cluster.untilLeader();
    await lead(cluster, 1n);
    await cluster.stop(2n);
    cluster.releaseOf = (id) => (id === 2n ? FEATURES : previous);
    await cluster.start(2n);
    await cluster.quiet();
    cluster.crash(3n);
    expect(levels(cluster)).toEqual([previous.floor, previous.floor]);
    await lead(cluster, 2n);
    await cluster.start(3n);
    await cluster.quiet();
    expect(levels(cluster)).toEqual([FLOOR_LEVEL, FLOOR_LEVEL, FLOOR_LEVEL]);
    expect(cluster.fatals).toEqual([]);
  });

  it('allows a downgrade to the previous release', () => {
    expect(FLOOR_LEVEL).toBeLessThanOrEqual(PREVIOUS_RELEASE.level);
  });
});

describe('a command above the floor while a member is down', () => {
  it.each([1n, 2n])('is rejected on member %s until that member is back', async (id) => {
    const { cluster } = await mixed([]);
    await lead(cluster, 1n);
    cluster.crash(3n);
    expect(await use(cluster, id)).toMatch(
      /NOT_ENOUGH_STARTED.*member 3 is not connected: start or remove that member$/,
    );
    expect(levels(cluster)).toEqual([9, 9]);
    await cluster.start(3n);
    expect(await use(cluster, id)).toBe('done');
  });

  it('succeeds if the cluster has reached its level, also under a new leader', async () => {
    const { cluster } = await mixed([]);
    await lead(cluster, 1n);
    expect(await use(cluster, 1n)).toBe('done');
    cluster.crash(1n);
    await cluster.untilLeader();
    expect([await use(cluster, 2n), await use(cluster, 3n)]).toEqual(['done', 'done']);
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
      message: expect.stringContaining('the data directory has feature level 10, this release reads up to level 9'),
    });
  });

  it.each([
    ['the log', 'the cluster uses feature level 10, this release knows 9'],
    ['a snapshot', "the cluster's state has feature level 10, this release supports up to 9"],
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
      expect(levels(cluster)).toEqual([10, 10, 10]);
    },
  );
});
