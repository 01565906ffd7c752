/** Tests the exactly-once checker itself, with one correct history and one for each kind of violation. */
import { describe, expect, it } from 'vitest';
import { type Evidence, checkHistory, type ViolationKind } from './exactly-once/checker.ts';
import type { Ending, LoggedPut, WriteCall } from './exactly-once/write-call.ts';

const total = 20;

function put(revision: number, key: string, value: string, version: number): LoggedPut {
  return { revision, key, value, version };
}

function call(id: string, keys: readonly string[], ending: Ending, client = 0): WriteCall {
  return { id, client, keys, ending };
}

const ok = (revision: number, key: string, prev?: string | null): Ending => ({
  outcome: 'ok',
  revision,
  key,
  ...(prev === undefined ? {} : { prev }),
});
const failed = (outcome: 'notApplied' | 'applied' | 'unknown'): Ending => ({ outcome, code: 'X' });
const marked = ['moved/0', 'refused/0'];

const log: readonly LoggedPut[] = [
  put(2, 'accounts/0', '10', 1),
  put(3, 'accounts/1', '10', 1),
  put(4, 'hot/1', 'a', 1),
  put(5, 'hot/1', 'b', 2),
  put(6, 'accounts/0', '7', 2),
  put(6, 'accounts/1', '13', 2),
  put(6, 'moved/0', 'c', 1),
  put(7, 'hot/1', 'd', 3),
  put(8, 'large', 'e', 1),
];
const calls: readonly WriteCall[] = [
  call('a', ['hot/1'], ok(4, 'hot/1', null)),
  call('b', ['hot/1'], ok(5, 'hot/1', 'a')),
  call('c', marked, ok(6, 'moved/0')),
  call('d', ['hot/1'], failed('unknown')),
  call('e', ['large'], failed('applied')),
  call('f', ['hot/2'], failed('notApplied')),
  call('g', ['hot/2'], failed('unknown')),
];
const versions = new Map([
  ['accounts/0', 2],
  ['accounts/1', 2],
  ['hot/1', 3],
  ['moved/0', 1],
  ['large', 1],
]);
const history: Evidence = { calls, log, lastRevision: 8, versions, total };

function kindsIn(evidence: Evidence): readonly ViolationKind[] {
  return [...new Set(checkHistory(evidence).violations.map(({ kind }) => kind))].sort();
}

function withCall(changed: WriteCall): Evidence {
  return { ...history, calls: calls.map((each) => (each.id === changed.id ? changed : each)) };
}

function withPut(place: number, changed: Partial<LoggedPut>): Evidence {
  return { ...history, log: log.map((each, index) => (index === place ? { ...each, ...changed } : each)) };
}

describe('the checker that verifies exactly-once writes in a test history', () => {
  it('accepts a correct history, and counts the outcomes', () => {
    expect(checkHistory(history)).toEqual({
      violations: [],
      endings: { ok: 3, notApplied: 1, applied: 1, unknown: 2, proven: 1 },
      moved: 1,
    });
  });

  it.each<[string, Evidence, readonly ViolationKind[]]>([
    ['a write that was applied twice', withPut(7, { value: 'a' }), ['miscounted', 'twice']],
    [
      'a write with an unknown outcome that was applied twice',
      {
        ...history,
        log: [...log, put(9, 'hot/1', 'd', 4)],
        lastRevision: 9,
        versions: new Map(versions).set('hot/1', 4),
      },
      ['miscounted', 'twice'],
    ],
    [
      'a lost acknowledged write',
      { ...history, calls: [...calls, call('h', ['hot/2'], ok(9, 'hot/2'))] },
      ['lost', 'miscounted'],
    ],
    [
      'a lost write with the outcome `applied`',
      withCall(call('g', ['hot/2'], failed('applied'))),
      ['lost', 'miscounted'],
    ],
    [
      'an applied write with the outcome `notApplied`',
      withCall(call('d', ['hot/1'], failed('notApplied'))),
      ['denied', 'miscounted'],
    ],
    ['a response with the wrong revision', withCall(call('b', ['hot/1'], ok(6, 'hot/1'))), ['misplaced']],
    [
      'a response with the wrong transaction branch',
      withCall(call('c', marked, ok(6, 'refused/0'))),
      ['miscounted', 'misplaced'],
    ],
    ['a write to the wrong key', withCall(call('d', ['hot/9'], failed('unknown'))), ['misplaced']],
    ['a wrong previous value', withCall(call('b', ['hot/1'], ok(5, 'hot/1', null))), ['wrongPrev']],
    ['reordered writes', { ...history, calls: [calls[1], calls[0], ...calls.slice(2)] as WriteCall[] }, ['disordered']],
    [
      'a write that no client sent',
      { ...history, calls: calls.slice(0, -3).concat(calls.slice(-2)) },
      ['foreign', 'miscounted'],
    ],
    ['a version too high', { ...history, versions: new Map(versions).set('hot/1', 4) }, ['miscounted']],
    ['a changed total balance', withPut(5, { value: '14' }), ['unbalanced']],
    ['a revision that is missing', withPut(7, { revision: 8 }), ['incomplete']],
    ['a version that is missing', withPut(7, { version: 4 }), ['incomplete']],
    ['a log that ends too early', { ...history, lastRevision: 9 }, ['incomplete']],
  ])('reports a violation for %s', (_, evidence, kinds) => {
    expect(kindsIn(evidence)).toEqual(kinds);
  });
});
