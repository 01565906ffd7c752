/** Fake clusters with each problem that `doctor` detects. A case's name is also the name of its transcript. */
import { MemberRole } from '../../proto/gen/quorate/v1/diagnosis.ts';
import type { FakeMember } from './fake-members.ts';

export const MINUTE_MS = 60_000;
export const slow = { count: 600n, p50Ms: 12, p99Ms: 80, maxMs: 400 };

/** Fixtures call this in a getter, so that the time counts from each request and not from the import of this file. */
const fromNow = (minutes: number): bigint => BigInt(Date.now() + minutes * MINUTE_MS);

/** Returns three members, of which `a` is the leader. */
export function three(changes: Partial<Record<'a' | 'b' | 'c', Partial<FakeMember>>> = {}): readonly FakeMember[] {
  return [
    { id: 0xan, name: 'a', ...changes.a },
    { id: 0xbn, name: 'b', ...changes.b },
    { id: 0xcn, name: 'c', ...changes.c },
  ];
}

const noLeader = {
  leader: 0n,
  role: MemberRole.FOLLOWER as MemberRole,
  leaderSilenceMs: 40_000n,
  warnings: ['there has been no leader for 40 s: b is silent'],
};

const behind = (time: string) => ({
  name: 'state',
  problem: `this member has not applied what was committed in the last ${time}`,
});

export const cases: Readonly<Record<string, readonly FakeMember[]>> = {
  'one member is down': three({ b: { isDown: true } }),
  'a new member has not started yet': [
    ...three({
      a: {
        look: {
          peers: [
            { id: 0xbn, name: 'b', isConnected: true },
            { id: 0xcn, name: 'c', isConnected: true },
            { id: 0xdn, isLearner: true },
          ],
        },
      },
    }),
    { id: 0xdn, name: '', isDown: true },
  ],
  'the leader does not answer here, though the others follow it': three({
    a: {
      look: {
        leader: 0xbn,
        role: MemberRole.FOLLOWER,
        peers: [{ id: 0xbn, name: 'b', isConnected: true, silenceMs: 20n }],
      },
      status: { leader: 0xbn },
    },
    b: { isDown: true },
    c: { look: { leader: 0xbn }, status: { leader: 0xbn } },
  }),
  'two members are down': three({
    a: { look: noLeader, status: { leader: 0n } },
    b: { isDown: true },
    c: { isDown: true },
  }),
  'three of five members are down, and one that is left has more than the other': [
    ...three({
      a: { look: { ...noLeader, lastIndex: 950n, lastTerm: 2n }, status: { leader: 0n } },
      b: { look: { ...noLeader, lastIndex: 920n }, status: { leader: 0n } },
      c: { isDown: true },
    }),
    { id: 0xdn, name: 'd', isDown: true },
    { id: 0xen, name: 'e', isDown: true },
  ],
  'a member without a vote has more than the only voter that is left': [
    ...three({
      a: { look: noLeader, status: { leader: 0n } },
      b: { isDown: true },
      c: { isDown: true },
    }),
    {
      id: 0xdn,
      name: 'd',
      isLearner: true,
      status: { leader: 0n },
      look: { ...noLeader, role: MemberRole.LEARNER, lastIndex: 920n },
    },
  ],
  'no leader though all answer': three({
    a: { look: noLeader, status: { leader: 0n } },
    b: { look: noLeader, status: { leader: 0n } },
    c: { look: noLeader, status: { leader: 0n } },
  }),
  'one member is cut off from the others': three({
    b: {
      look: {
        ...noLeader,
        peers: [
          { id: 0xan, name: 'a', silenceMs: 40_000n, problem: 'connect ETIMEDOUT' },
          { id: 0xcn, name: 'c', silenceMs: 40_000n },
        ],
      },
    },
  }),
  'members are not ready': [
    ...three({
      b: { look: { failedChecks: [behind('9 s: its disk has not responded for 9 s')], diskWaitMs: 9_000n } },
      c: { look: { failedChecks: [behind('6 s'), { name: 'shutdown', problem: 'this member is stopping' }] } },
    }),
    {
      id: 0xdn,
      name: 'd',
      isLearner: true,
      look: { role: MemberRole.LEARNER, failedChecks: [{ name: 'voter', problem: 'this member does not vote' }] },
    },
  ],
  'a slow disk': three({ a: { look: { syncs: slow } } }),
  'a disk that stands still': three({ a: { look: { syncs: { count: 60n, p50Ms: 900, p99Ms: 3_000, maxMs: 9_000 } } } }),
  'a process with too little CPU, which makes its disk look slow': three({
    a: { look: { syncs: { ...slow, p99Ms: 300 }, loopDelays: slow } },
  }),
  'a slow disk of a member that is busy, too': three({
    a: { look: { syncs: { count: 600n, p50Ms: 600, p99Ms: 900, maxMs: 950 }, loopDelays: { ...slow, p99Ms: 240 } } },
  }),
  'a blocked process': three({ c: { look: { loopDelays: slow } } }),
  'a slow link, and a follower that is far behind': three({
    a: {
      look: {
        lastIndex: 90_000n,
        peers: [
          { id: 0xbn, name: 'b', isConnected: true, matchIndex: 90_000n, roundTrips: slow },
          { id: 0xcn, name: 'c', isConnected: true, matchIndex: 900n },
        ],
      },
    },
  }),
  'a certificate that ends, and one that has ended': three({
    a: {
      look: {
        get certificateEndsMs() {
          return fromNow(5 * 24 * 60 + 30);
        },
      },
    },
    b: {
      look: {
        get certificateEndsMs() {
          return fromNow(-120.5);
        },
      },
    },
  }),
  'no space': three({
    a: {
      look: {
        diskFreeBytes: 1_000_000_000n,
        quotaBytes: 1_000_000n,
        quotaUsedBytes: 990_000n,
        space: [{ resource: 'quota', usedRatio: 0.99, reclaimableRatio: 0 }],
        historyMs: 600_000n,
        warnings: ['keys and history take 99 % of 1000000 bytes'],
      },
    },
    b: { status: { errors: ['memberID:11 alarm:NOSPACE '] } },
  }),
  'the quota of the member is full that has no space': three({
    b: {
      look: {
        quotaBytes: 1_000_000n,
        quotaUsedBytes: 1_000_000n,
        space: [{ resource: 'quota', usedRatio: 1, reclaimableRatio: 0 }],
        historyMs: 600_000n,
      },
      status: { errors: ['memberID:11 alarm:NOSPACE '] },
    },
  }),
  'a full memory, one that fills, and a disk that does': three({
    a: {
      look: {
        space: [
          { resource: 'disk', usedRatio: 0.833, reclaimableRatio: 0 },
          { resource: 'memory', usedRatio: 0.794, reclaimableRatio: 0 },
        ],
        warnings: [
          '80000000 bytes of memory are taken, the limit is 125829120: see --max-old-space-size of Node.js',
          'the disk has 300000000 bytes left, and at 250000000 puts are refused',
        ],
      },
    },
    b: {
      look: {
        space: [{ resource: 'memory', usedRatio: 1.002, reclaimableRatio: 0 }],
        historyMs: 600_000n,
        warnings: ['100841688 bytes of memory are taken, the limit is 125829120: see --max-old-space-size of Node.js'],
      },
      status: { errors: ['memberID:11 alarm:NOSPACE '] },
    },
    c: {
      look: {
        space: [{ resource: 'disk', usedRatio: 1, reclaimableRatio: 0 }],
        warnings: ['the disk takes only 7 more files, and puts are refused'],
      },
    },
  }),
  'history is compacted under pressure, keys fill one heap, and sessions pile up': three({
    a: {
      look: {
        space: [{ resource: 'memory', usedRatio: 0.88, reclaimableRatio: 0.6 }],
        historyMs: 7_200_000n,
        retentionMs: 86_400_000n,
        pressureCompactions: 12n,
        sessionsUsedRatio: 0.8,
      },
      events: [30, 20, 10].map((minutes) => ({
        agoMs: minutes * MINUTE_MS,
        kind: 'history-compacted',
        text: `the history before revision ${100 - minutes} was compacted, because the memory of this member was 90 % full`,
      })),
    },
    b: {
      look: {
        space: [{ resource: 'memory', usedRatio: 0.93, reclaimableRatio: 0.01 }],
        warnings: ['70000000 bytes of memory are taken, the limit is 125829120: see --max-old-space-size of Node.js'],
      },
    },
  }),
  'a member was removed': three({
    a: { events: [{ agoMs: 3 * MINUTE_MS, kind: 'member-changed', text: 'd was removed from the cluster' }] },
    b: { events: [{ agoMs: 3 * MINUTE_MS, kind: 'member-changed', text: 'd was removed from the cluster' }] },
    c: { events: [{ agoMs: 90 * MINUTE_MS, kind: 'member-changed', text: 'e was removed from the cluster' }] },
  }),
  'a member was replaced': three({
    a: {
      events: [
        { agoMs: 3 * MINUTE_MS, kind: 'member-changed', text: 'c was removed from the cluster' },
        { agoMs: 2 * MINUTE_MS, kind: 'member-changed', text: 'member dd has joined the cluster, without a vote' },
      ],
    },
  }),
  'a leader that was too slow': three({
    b: {
      events: [
        {
          agoMs: 5 * MINUTE_MS,
          kind: 'leader-slow',
          text: 'b started a leadership transfer to a, because its disk syncs took 600 ms',
        },
      ],
    },
  }),
  'leaders that come and go': three({
    b: {
      events: [50, 40, 30].map((minutes) => ({
        agoMs: minutes * MINUTE_MS,
        kind: 'leader-lost',
        text: 'a leads no more: it has been silent for 1200 ms',
      })),
    },
  }),
  'two voters, two releases, two clocks, and a warning of their own': three({
    a: { look: { warnings: ['others reach this member without TLS'] } },
    b: {
      look: {
        version: '0.2.0',
        get wallTimeMs() {
          return fromNow(59.5);
        },
        watchersBehind: 2,
      },
    },
  }).slice(0, 2),
  'a backlog of new clients': three({
    a: { look: { handshakeWaits: { count: 3_000n, p50Ms: 1_500, p99Ms: 2_900, maxMs: 3_000 } } },
    b: { look: { loginWaits: { count: 100n, p50Ms: 1_500, p99Ms: 2_900, maxMs: 3_000 } } },
    c: { look: { handshakeWaits: { count: 500n, p50Ms: 250, p99Ms: 490, maxMs: 500 } } },
  }),
  'members of etcd': three({ a: { isEtcd: true }, b: { isEtcd: true }, c: { isEtcd: true } }),
};
