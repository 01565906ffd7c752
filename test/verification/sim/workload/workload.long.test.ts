import { describe, expect, it } from 'vitest';
import { faultyMembers as wrappers, judgedRun, missingCounters, QuorateError } from '../bundled.ts';
import type { Plan } from '../plan/plan-types.ts';
import type { MemberWrapper } from './judged-run.ts';

const HISTORY = /^(revision order|linearizability|append cycles): /;

/** Crashes, partitions and delays, which cause failed and indeterminate calls. */
const HARD_TIMES: Plan['faults'] = {
  messageLoss: 0.1,
  messageDelay: 0.2,
  partitionSymmetric: 0.6,
  crash: 0.3,
  gracefulStop: 0.5,
  pause: 0.4,
};

/** These tests simulate whole clusters, which takes seconds on an idle machine and much longer on a busy one. */
const slow = { timeout: 180_000 };

describe('the key-value workload of the simulator', slow, () => {
  it('reports no violation without faults', async () => {
    let operations = 0;
    for (const seed of [1, 2, 3]) {
      const { findings, counts } = await judgedRun({ seed });
      expect(findings).toEqual([]);
      operations += counts['operations'] ?? 0;
    }
    expect(operations).toBeGreaterThan(150);
  });

  it('reports no violation under crashes and network partitions', async () => {
    const oks = ['put', 'txn', 'deleteRange', 'compact', 'linearizable read', 'serializable read', 'old read'];
    const codes = ['STOPPED', 'OUTCOME_UNKNOWN', 'DEADLINE_EXCEEDED', 'TIMEOUT', 'COMPACTED', 'FUTURE_REVISION'];
    const others = ['txn failed', 'txn unknown', 'put unknown', 'appends', 'transfers', 'retries', 'late answers'];
    const names = [...oks.map((kind) => `${kind} ok`), ...codes.map((code) => `code ${code}`), ...others];
    expect(await missingCounters(names, { faults: HARD_TIMES, faultyMs: 20_000 })).toEqual([]);
  });
});

describe('the lease workload of the simulator', slow, () => {
  it('covers every lease RPC and lease expiry without a violation', async () => {
    const calls = ['grant', 'keepAlive', 'timeToLive', 'leases', 'revoke'].map((kind) => `lease ${kind} ok`);
    const others = [
      'leases expired',
      'leases revoked',
      'ends of leases with keys',
      'code LEASE_EXISTS',
      'code LEASE_NOT_FOUND',
    ];
    expect(
      await missingCounters([...calls, ...others], {
        leaseClients: 2,
        faults: { pause: 0.3, leaderTransfer: 0.5 },
        faultyMs: 15_000,
      }),
    ).toEqual([]);
  });
});

describe('the SDK workload of the simulator', () => {
  it('covers reads, writes, timeouts and reconnects without a violation', slow, async () => {
    const faults = { messageLoss: 0.8, partitionSymmetric: 0.5, pause: 0.5, crash: 0.5 };
    const calls = ['put', 'txn', 'deleteRange', 'linearizable read', 'session read', 'serializable read'];
    const sessions = ['session writes', 'session writes that came again', 'sessions expired'];
    const others = ['sdk put unknown', 'sdk code DEADLINE_EXCEEDED', 'client streams broken', 'client cuts'];
    const names = [...calls.map((kind) => `sdk ${kind} ok`), ...sessions, ...others];
    expect(await missingCounters(names, { sessionClients: 2, faults, faultyMs: 20_000 })).toEqual([]);
  });
});

describe('the cron workload of the simulator', () => {
  it('covers failed runs and crashed or closed processes without a violation', slow, async () => {
    const faults = { messageLoss: 0.5, partitionSymmetric: 0.7, pause: 0.9, wallClockJump: 0.7, crash: 0.3 };
    const names = ['cron runs', 'cron runs failed', 'cron processes died', 'cron processes closed'];
    expect(await missingCounters(names, { cronClients: 3, faults, faultyMs: 15_000 })).toEqual([]);
  });
});

describe('the lock and election workload of the simulator', () => {
  it('covers acquired, released and lost locks and paused holders without a violation', slow, async () => {
    const faults = { messageLoss: 0.5, partitionSymmetric: 0.7, pause: 0.9, clockRate: 1, wallClockJump: 0.7 };
    const grants = ['acquired', 'released', 'lost', 'not free', 'not acquired'].map((what) => `sdk grants ${what}`);
    const looks = ['sdk looks at a holding in jeopardy', 'sdk holdings looked at after a pause'];
    const others = ['sdk terms', 'sdk observations', 'sdk runs', 'sdk guarded writes', 'sdk proclamations'];
    expect(
      await missingCounters([...grants, ...looks, ...others], { sdkGrantClients: 2, faults, faultyMs: 20_000 }),
    ).toEqual([]);
  });
});

describe('the checkers detect a member that', slow, () => {
  const lies: readonly (readonly [string, MemberWrapper, RegExp])[] = [
    ['returns a wrong member ID', wrappers.saysOtherMember, /^client: .* member 2 in the header/],
    ['returns a wrong cluster ID', wrappers.saysOtherCluster, /^client: .* cluster \d+ in the header, not \d+/],
    ['returns a decreasing term', wrappers.goesBackInTerms, /^client: .* term \d+ after term \d+/],
    ['returns a decreasing revision', wrappers.goesBackInTime, /^client: .* revision 1 after revision \d+/],
    ['throws a TypeError', wrappers.rejectsWith(new TypeError('x')), /^client: .* rejected with TypeError: x/],
    [
      'misses a key',
      wrappers.rejectsWith(new QuorateError('KEY_NOT_FOUND')),
      /^client: .* rejected with KEY_NOT_FOUND/,
    ],
    [
      'cancels a call that the client did not cancel',
      wrappers.rejectsWith(new QuorateError('CANCELED')),
      /^client: .* the client did not cancel it/,
    ],
    [
      'fails a write with the timeout error of a read',
      wrappers.rejectsWith(new QuorateError('TIMEOUT')),
      /^client: .* rejected with TIMEOUT/,
    ],
    ['throws', wrappers.throws, /^client: .* threw Error: thrown instead of rejecting/],
    ['responds twice', wrappers.settlesTwice, /^client: .* settled twice/],
    ['returns the result of another operation', wrappers.answersOtherOps, /^client: .* a deleteRange answers a put/],
    ['loses writes', wrappers.losesWrites, HISTORY],
    ['serves stale reads', wrappers.readsStale, HISTORY],
    ['applies half a transaction', wrappers.appliesHalfTxns, HISTORY],
    ['applies half a transfer', wrappers.appliesHalfTxns, /^bank: c\d saw \d of \d accounts/],
    ['writes twice', wrappers.writesTwice, HISTORY],
    ['writes without a request', wrappers.writesUnasked, HISTORY],
    ['takes the wrong branch', wrappers.takesTheWrongBranch, HISTORY],
    ['ignores the compares of a transaction', wrappers.ignoresGuards, HISTORY],
    ['reports applied writes as failed', wrappers.deniesWrites, HISTORY],
    ['miscounts', wrappers.miscounts, HISTORY],
    ['miscounts what it deletes', wrappers.miscountsDeletes, HISTORY],
    ['returns wrong data for past revisions', wrappers.changesThePast, HISTORY],
    ['loses data at the end of the run', wrappers.forgets, HISTORY],
    ['mixes values up', wrappers.mixesValuesUp, HISTORY],
  ];
  for (const [name, wrap, expected] of lies) {
    it(name, async () => {
      expect(await firstFinding(expected, wrap)).toMatch(expected);
    });
  }
});

/** Returns the first violation that matches `expected`. It tries several seeds, since not all trigger the fault. */
async function firstFinding(expected: RegExp, wrap: MemberWrapper): Promise<string> {
  for (let seed = 1; seed < 10; seed += 1) {
    const { findings } = await judgedRun({ seed, wrap });
    const found = findings.map(({ checker, message }) => `${checker}: ${message}`).find((said) => expected.test(said));
    if (found !== undefined) return found;
  }
  return 'nothing of the kind in any seed';
}
