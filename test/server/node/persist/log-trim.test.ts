import { describe, expect, it } from 'vitest';
import { USUAL_BUDGET } from '../../../../server/lib/memory-budget.ts';
import {
  type LogView,
  type NeededLog,
  type TrimOptions,
  trimTarget,
} from '../../../../server/node/persist/log-trim.ts';

const OPTIONS = { snapshotCount: 100, snapshotCatchUpEntries: 50 };
const SMALL: LogView & NeededLog = {
  startIndex: 1000,
  lastIndex: 1210,
  logBytes: 10_000,
  writtenIndex: 1200,
  neededIndex: Infinity,
  peers: [],
};
const peer = (match: number, parts: Partial<LogView['peers'][number]> = {}): LogView['peers'][number] => ({
  match,
  mode: 'replicate',
  recentActive: true,
  wasActive: true,
  ...parts,
});

interface Case {
  readonly name: string;
  readonly log: Partial<LogView & NeededLog>;
  readonly options?: Partial<TrimOptions>;
  readonly target: number | undefined;
}

const CASES: readonly Case[] = [
  { name: 'keeps the catch-up entries before the written applied index', log: {}, target: 1150 },
  { name: 'waits until snapshotCount is exceeded', log: { writtenIndex: 1100 }, target: undefined },
  { name: 'starts when snapshotCount is exceeded by one', log: { writtenIndex: 1101 }, target: 1051 },
  { name: 'keeps a log that has only the catch-up entries', log: { startIndex: 1150 }, target: undefined },
  { name: 'uses the written applied index, not the last index', log: { lastIndex: 90_000 }, target: 1150 },
  { name: 'keeps what an active follower still needs', log: { peers: [peer(1210), peer(1042)] }, target: 1042 },
  {
    name: 'keeps the catch-up entries even if no follower needs them',
    log: { peers: [peer(1210), peer(1199)] },
    target: 1150,
  },
  {
    name: 'keeps what an active follower needs while it is probed',
    log: { peers: [peer(1042, { mode: 'probe' })] },
    target: 1042,
  },
  {
    name: 'keeps everything while the match index of an active follower is unknown',
    log: { peers: [peer(0, { mode: 'probe' })] },
    target: undefined,
  },
  {
    name: 'keeps what an active follower needs right after a check of the quorum',
    log: { peers: [peer(1042, { recentActive: false })] },
    target: 1042,
  },
  {
    name: 'ignores an inactive follower',
    log: { peers: [peer(1042, { recentActive: false, wasActive: false })] },
    target: 1150,
  },
  {
    name: 'ignores a follower that is receiving a snapshot',
    log: { peers: [peer(3, { mode: 'snapshot' })] },
    target: 1150,
  },
  { name: 'keeps the entries after an in-flight snapshot', log: { neededIndex: 1020 }, target: 1020 },
  {
    name: 'keeps everything if an in-flight snapshot ends at the log start',
    log: { neededIndex: 1000 },
    target: undefined,
  },
  {
    name: 'drops the older half above the byte limit, even if a follower needs it',
    log: { logBytes: USUAL_BUDGET.logBytesMax + 1, peers: [peer(1010)] },
    target: 1100,
  },
  {
    name: 'keeps entries for a follower at exactly the byte limit',
    log: { logBytes: USUAL_BUDGET.logBytesMax, peers: [peer(1010)] },
    target: 1010,
  },
  {
    name: 'honors a lower byte limit',
    log: { logBytes: 1_001, peers: [peer(1010)] },
    options: { logBytesMax: 1_000 },
    target: 1100,
  },
  {
    name: 'drops the older half above the entry limit',
    log: { lastIndex: 1001 + USUAL_BUDGET.logEntriesMax, peers: [peer(1010)] },
    target: 1100,
  },
  {
    name: 'keeps the newer half for a follower above the byte limit',
    log: { logBytes: USUAL_BUDGET.logBytesMax + 1, peers: [peer(1120)] },
    target: 1120,
  },
  {
    name: 'does not wait for snapshotCount above the byte limit',
    log: { logBytes: USUAL_BUDGET.logBytesMax + 1, writtenIndex: 1020 },
    target: 1010,
  },
  {
    name: 'keeps the entries after an in-flight snapshot above the byte limit',
    log: { logBytes: USUAL_BUDGET.logBytesMax + 1, neededIndex: 1015 },
    target: 1015,
  },
  {
    name: 'keeps entries whose state is not written yet, even above the byte limit',
    log: { logBytes: USUAL_BUDGET.logBytesMax + 1, writtenIndex: 1000 },
    target: undefined,
  },
];

describe('Raft log trimming', () => {
  for (const { name, log, options, target } of CASES) {
    it(name, () =>
      expect(trimTarget({ ...SMALL, ...log }, { ...SMALL, ...log }, { ...OPTIONS, ...options })).toBe(target),
    );
  }

  it('never removes entries whose applied state is not written yet', () => {
    for (let writtenIndex = 1000; writtenIndex < 1400; writtenIndex += 7) {
      for (const logBytes of [0, USUAL_BUDGET.logBytesMax + 1]) {
        for (const catchUp of [0, 50]) {
          const log = { ...SMALL, lastIndex: 1500, writtenIndex, logBytes };
          const target = trimTarget(log, log, { ...OPTIONS, snapshotCatchUpEntries: catchUp });
          expect(target ?? 0).toBeLessThanOrEqual(writtenIndex);
        }
      }
    }
  });
});
