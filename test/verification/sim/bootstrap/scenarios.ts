/**
 * The scenarios of the bootstrap enumeration: the initial disks of three members, and the invariants to check for them.
 * Every scenario also checks that at most one cluster keeps accepting writes.
 */
import type { Check, Scenario } from './enumerate.ts';
import { type Disk, ORIGINAL, servingClusters, type Setup } from './world.ts';

const FAULTS = { crashes: true, partitions: true, stopped: 'refused' } as const;
const MAJORITY = 'restored for a majority';

/** Returns every assignment of `kinds` to the three members. */
function anyOf(...kinds: readonly Disk[]): readonly Setup[] {
  return kinds.flatMap((a) => kinds.flatMap((b) => kinds.map((c) => ({ ...FAULTS, disks: [a, b, c] }))));
}

/** Returns every order of the three disks. */
function ordersOf(...three: readonly Disk[]): readonly Setup[] {
  return anyOf(...new Set(three)).filter(({ disks }) => disks.toSorted().join() === three.toSorted().join());
}

const allOf = (disk: Disk, faults: Partial<Setup> = {}): Setup => ({ ...FAULTS, disks: [disk, disk, disk], ...faults });

const oneHistory: Check = ({ histories }) => histories.length > 1 && 'a second history accepts writes';
const noHistory: Check = ({ histories }) => histories.length > 0 && 'a cluster accepts writes';
const serves: Check = (world) => servingClusters(world).length === 0 && 'no cluster serves';

const allJoined: Check = (world, setup) => {
  const present = world.members.filter((_, at) => setup.disks[at] !== 'gone');
  const [cluster] = servingClusters(world);
  if (present.some(({ process, stored }) => process !== 'running' || `${stored.clusterId}` !== cluster))
    return 'a member is not in the serving cluster';
  return present.some(({ stored }) => stored.guard !== undefined) && 'the cluster stays provisional';
};

export const SCENARIOS = {
  'any disks end in at most one cluster': { setups: anyOf('empty', 'intact', 'restored', 'imported') },
  'restores with different options end in at most one cluster': {
    setups: [
      ...ordersOf('restored', MAJORITY, MAJORITY),
      ...ordersOf('restored', MAJORITY, 'empty'),
      ...ordersOf('restored alone', 'restored alone', 'empty'),
      ...ordersOf('restored from another backup', MAJORITY, MAJORITY),
      allOf('restored alone'),
    ],
  },
  'by default, only one history ever accepts writes': {
    setups: [
      ...anyOf('empty', 'intact', MAJORITY),
      ...ordersOf('restored alone for a majority', 'intact', 'intact'),
      ...ordersOf('imported for a majority', 'intact', 'intact'),
    ],
    always: oneHistory,
  },
  'the documented procedures end with all members in one cluster': {
    setups: [
      ...anyOf('empty', MAJORITY),
      ...ordersOf(MAJORITY, MAJORITY, 'gone').map((setup): Setup => ({ ...setup, stopped: 'silent' })),
      ...ordersOf('intact', 'intact', 'empty'),
      ...ordersOf('restored', 'empty', 'empty'),
      ...ordersOf('restored alone', 'empty', 'empty'),
      ...ordersOf('restored alone for a majority', 'empty', 'empty'),
      allOf('restored alone for a majority'),
      allOf('imported for a majority'),
      allOf('intact'),
    ],
    always: oneHistory,
    finished: allJoined,
  },
  "etcd's procedure forms one cluster in every start order": {
    setups: [
      ...(['restored', 'restored alone', 'imported'] as const).map((disk) =>
        allOf(disk, { crashes: false, partitions: false }),
      ),
      allOf('restored', { stopped: 'silent' }),
    ],
    always: oneHistory,
    finished: allJoined,
  },
  'a restored member serves alone if the others refuse connections': {
    setups: [...ordersOf('restored', 'gone', 'gone'), ...ordersOf('imported', 'gone', 'gone')],
    finished: serves,
  },
  'a member that was restored alone serves although the others are silent': {
    setups: ordersOf('restored alone', 'gone', 'gone').map((setup): Setup => ({ ...setup, stopped: 'silent' })),
    finished: serves,
  },
  'a restored member gives way to an intact majority': {
    setups: (['restored', 'restored alone', 'restored and started alone'] as const).flatMap((disk) =>
      ordersOf(disk, 'intact', 'intact'),
    ),
    finished: (world) => servingClusters(world).join() !== `${ORIGINAL}` && 'the intact members do not serve',
  },
  'one stale member stops no restored cluster': {
    setups: [
      ...ordersOf('restored', 'gone', 'intact'),
      ...ordersOf('restored', 'empty', 'intact'),
      ...ordersOf(MAJORITY, MAJORITY, 'intact'),
    ],
    always: ({ members }) =>
      members.some(({ stored }) => stored.guard?.conflict !== undefined) && 'a member has stopped',
    finished: serves,
  },
  'an import whose members contradict the flags never serves': {
    setups: [allOf('imported alone')],
    always: noHistory,
  },
  'the only initial member gives way to any member of its earlier cluster': {
    setups: [
      ...ordersOf('empty and started alone', 'intact', 'intact'),
      ...ordersOf('added again and started alone', 'intact', 'intact'),
    ],
    settled: ({ members }) =>
      new Set(members.filter(({ process }) => process === 'running').map(({ stored }) => stored.clusterId)).size > 1 &&
      'the new cluster runs beside a member of the earlier one',
  },
} satisfies Record<string, Scenario>;
