/** Tests the effects and results of single commands. The property test covers their combinations. */
import { describe, expect, it } from 'vitest';
import type { Command } from '../../../server/state/model/command.ts';
import type { Applied, TxnOpResult } from '../../../server/state/model/result.ts';
import { StateMachine } from '../../../server/state/state-machine.ts';
import { codeOfApplied } from '../../harness/error-codes.ts';
import { compact, del, kv, put, range, unknownCommand, txn } from './commands.ts';
import { MachineOnDisk } from './machine-on-disk.ts';

function machineAfter(...commands: Command[]): MachineOnDisk {
  const real = new MachineOnDisk();
  for (const command of commands) expect(real.apply(command).outcome).toMatchObject({ ok: true });
  return real;
}

function resultsOf({ outcome }: Applied): readonly TxnOpResult[] {
  if (!outcome.ok || outcome.result.kind !== 'txn') throw new Error(`no txn: ${JSON.stringify(outcome)}`);
  return outcome.result.results;
}

describe('StateMachine Put', () => {
  it('creates revision 2 in an empty store', () => {
    const machine = StateMachine.create({ members: [] });
    expect([machine.revision, machine.compactedRevision]).toEqual([1, -1]);
    const revision = { main: 2, sub: 0 };
    expect(machine.apply(put('a', '1'))).toEqual({
      outcome: { ok: true, result: { kind: 'put', prevKv: undefined } },
      revision: 2,
      events: [{ type: 'put', kv: kv('a', '1', 2, 2, 1), revision, prevKv: undefined }],
      writes: [{ kind: 'putRevision', revision, tombstone: false, kv: kv('a', '1', 2, 2, 1) }],
    });
  });

  it('returns prevKv only on request, but always includes it in the watch event', () => {
    const real = machineAfter(put('a', '1'));
    const withoutPrevKv = real.apply(put('a', '2'));
    expect(withoutPrevKv.outcome).toEqual({ ok: true, result: { kind: 'put', prevKv: undefined } });
    expect(withoutPrevKv.events[0]?.prevKv).toEqual(kv('a', '1', 2, 2, 1));
    const withPrevKv = real.apply(put('a', '3', { prevKv: true }));
    expect(withPrevKv.outcome).toEqual({ ok: true, result: { kind: 'put', prevKv: kv('a', '2', 2, 3, 2) } });
  });

  it('resets the version and create revision of a deleted key', () => {
    const real = machineAfter(put('a', '1'), put('a', '2'), del('a'), put('a', '3'));
    expect(real.range(range('a')).kvs).toEqual([kv('a', '3', 5, 5, 1)]);
  });

  it('keeps the old value with ignoreValue, and increments the revision with ignoreValue or ignoreLease', () => {
    const real = machineAfter(put('a', '1'), put('a', '', { ignoreValue: true }));
    expect(real.range(range('a')).kvs).toEqual([kv('a', '1', 2, 3, 2)]);
    real.apply(put('a', '2', { ignoreLease: true }));
    expect(real.range(range('a')).kvs).toEqual([kv('a', '2', 2, 4, 3)]);
  });

  it.each([
    ['without a key', put(''), 'EMPTY_KEY'],
    ['with ignoreValue on a missing key', put('b', '', { ignoreValue: true }), 'KEY_NOT_FOUND'],
    ['with ignoreLease on a missing key', put('b', '', { ignoreLease: true }), 'KEY_NOT_FOUND'],
    ['with ignoreValue on a deleted key', put('gone', '', { ignoreValue: true }), 'KEY_NOT_FOUND'],
    ['with an unknown lease', put('a', '', { lease: 7n }), 'LEASE_NOT_FOUND'],
    ['with both a missing key and an unknown lease', put('b', '', { ignoreValue: true, lease: 7n }), 'LEASE_NOT_FOUND'],
  ])('rejects an invalid request and changes nothing: a put %s', (_, command, code) => {
    const real = machineAfter(put('a', '1'), put('gone'), del('gone'));
    const applied = real.apply(command);
    expect(codeOfApplied(applied)).toBe(code);
    expect({ ...applied, outcome: undefined }).toEqual({ outcome: undefined, revision: 4, events: [], writes: [] });
    expect(real.range(range('\0', '\0')).kvs).toEqual([kv('a', '1', 2, 2, 1)]);
  });
});

describe('StateMachine DeleteRange', () => {
  it('creates no revision if no key matches', () => {
    const real = machineAfter(put('a', '1'));
    for (const command of [del('b'), del('b', '\0'), del('z', 'a'), del('a', 'a')]) {
      expect(real.apply(command)).toEqual({
        outcome: { ok: true, result: { kind: 'deleteRange', deleted: 0, prevKvs: [] } },
        revision: 2,
        events: [],
        writes: [],
      });
    }
  });

  it('deletes in key order, all in one revision', () => {
    const real = machineAfter(put('b', '1'), put('a', '2'), put('c', '3'));
    const applied = real.apply(del('a', 'c', { prevKv: true }));
    expect(applied.outcome).toEqual({
      ok: true,
      result: { kind: 'deleteRange', deleted: 2, prevKvs: [kv('a', '2', 3, 3, 1), kv('b', '1', 2, 2, 1)] },
    });
    expect(
      applied.events.map(({ type, kv: { key, modRevision }, revision }) => [type, key, modRevision, revision]),
    ).toEqual([
      ['delete', 'a', 5, { main: 5, sub: 0 }],
      ['delete', 'b', 5, { main: 5, sub: 1 }],
    ]);
    expect(real.range(range('\0', '\0')).kvs).toEqual([kv('c', '3', 4, 4, 1)]);
  });

  it.each([
    ['a', '', ['a']],
    ['a', '\0', ['a', 'a\0', 'b', '\xff', '\xff\xff']],
    ['a', 'b', ['a', 'a\0']],
    ['\xff', '\0', ['\xff', '\xff\xff']],
    ['\0', '\0', ['\0', 'a', 'a\0', 'b', '\xff', '\xff\xff']],
  ])('deletes exactly the keys in the range: key %j with range end %j deletes %j', (key, rangeEnd, taken) => {
    const real = machineAfter(...['\0', 'a', 'a\0', 'b', '\xff', '\xff\xff'].map((one) => put(one)));
    expect(real.apply(del(key, rangeEnd)).events.map((event) => event.kv.key)).toEqual(taken);
  });
});

describe('StateMachine Txn', () => {
  it('gives each operation the revision and data left by the preceding operations', () => {
    const real = machineAfter(put('a', '1'));
    const applied = real.apply(
      txn([del('nope'), range('a'), put('b', '1'), range('b'), range('b', '', { revision: 2 }), txn([range('b')])]),
    );
    const results = resultsOf(applied);
    expect(results.map((one) => (one.kind === 'txn' ? 'txn' : one.revision))).toEqual([2, 2, 3, 3, 3, 'txn']);
    const counts = results.map((one) => {
      if (one.kind !== 'range') return undefined;
      const opened = real.machine.openRange(one.query, one.at);
      return opened.ok ? real.finish(opened.cursor).count : undefined;
    });
    expect(counts).toEqual([undefined, 1, undefined, 1, 0, undefined]);
    expect(applied.revision).toBe(3);
  });

  it('assigns consecutive sub-revisions to its writes', () => {
    const real = machineAfter(put('a'), put('b'));
    const applied = real.apply(txn([put('c'), del('a', 'c'), txn([put('d')])]));
    expect(applied.events.map(({ kv: { key }, revision: { main, sub } }) => [key, main, sub])).toEqual([
      ['c', 4, 0],
      ['a', 4, 1],
      ['b', 4, 2],
      ['d', 4, 3],
    ]);
  });

  it('evaluates nested compares against the state before the transaction', () => {
    const hasA = { key: 'a', rangeEnd: '', result: 'greater', target: 'version', operand: 0 } as const;
    const real = machineAfter();
    const applied = real.apply(txn([put('a'), txn([put('yes')], [put('no')], [hasA])]));
    expect(applied.events.map((event) => event.kv.key)).toEqual(['a', 'no']);
    expect(resultsOf(applied)[1]).toMatchObject({ kind: 'txn', succeeded: false });
  });

  it('applies an open-ended delete and a put in one revision', () => {
    const real = machineAfter(put('a', '1'), put('b', '1'));
    const applied = real.apply(txn([del('a', '\0'), put('b', '2', { prevKv: true }), range('a', '\0')]));
    expect(resultsOf(applied)).toMatchObject([{ deleted: 2 }, { prevKv: undefined }, { kind: 'range' }]);
    expect(real.range(range('a', '\0')).kvs).toEqual([kv('b', '2', 4, 4, 1)]);
    expect(real.range(range('a', '\0', { revision: 3 })).count).toBe(2);
  });

  it.each<[string, Command, string]>([
    [
      'a missing key, reported before an unknown lease',
      txn([put('b', '', { ignoreValue: true, lease: 7n })]),
      'KEY_NOT_FOUND',
    ],
    [
      'an invalid put, reported before an invalid range',
      txn([range('a', '', { revision: 99 }), put('b', '', { lease: 7n })]),
      'LEASE_NOT_FOUND',
    ],
    [
      'the first of two invalid puts',
      txn([txn([put('b', '', { lease: 7n })]), put('c', '', { ignoreValue: true })]),
      'LEASE_NOT_FOUND',
    ],
    ['a range at a future revision', txn([put('b'), range('a', '', { revision: 4 })]), 'FUTURE_REVISION'],
    ['a range of its own revision', txn([put('b'), range('b', '', { revision: 5 })]), 'FUTURE_REVISION'],
    ['a range before the compacted revision', txn([put('b'), range('a', '', { revision: 2 })]), 'COMPACTED'],
    ['a nested range of a negative revision', txn([put('b'), txn([range('a', '', { revision: -1 })])]), 'COMPACTED'],
    [
      'ignoreValue on a key that it has deleted',
      txn([del('a', '\0'), put('a', '', { ignoreValue: true })]),
      'KEY_NOT_FOUND',
    ],
    [
      'ignoreLease on a key that its first delete covers',
      txn([del('a', '\0'), del('x', '\0'), put('m', '', { ignoreLease: true })]),
      'KEY_NOT_FOUND',
    ],
    [
      'ignoreLease on a key that its second delete covers',
      txn([del('x', '\0'), del('a', '\0'), put('m', '', { ignoreLease: true })]),
      'KEY_NOT_FOUND',
    ],
    ['a key written twice', txn([put('b'), put('b')]), 'DUPLICATE_KEY'],
  ])('fails atomically for %s', (_, command, code) => {
    const real = machineAfter(put('a', '1'), put('m', '2'), compact(3));
    const before = real.hash();
    const applied = real.apply(command);
    expect(codeOfApplied(applied)).toBe(code);
    expect({ ...applied, outcome: undefined }).toEqual({ outcome: undefined, revision: 3, events: [], writes: [] });
    expect(real.hash()).toBe(before);
  });

  it.each<[string, Command]>([
    ['a range at the compacted revision', txn([range('a', '', { revision: 3 })])],
    [
      'failing operations in the branch that is not taken',
      txn([put('b')], [put('c', '', { lease: 7n }), range('a', '', { revision: 99 })]),
    ],
    ['ignoreValue on a key that it deletes later', txn([put('a', '', { ignoreValue: true }), del('a', '\0')])],
    ['ignoreValue on a key outside the deleted range', txn([del('b', '\0'), put('a', '', { ignoreValue: true })])],
  ])('passes validation and succeeds with %s', (_, command) => {
    const real = machineAfter(put('a', '1'), put('m', '2'), compact(3));
    expect(codeOfApplied(real.apply(command))).toBe('ok');
  });

  it('treats a Range at revision -1 as valid in a never-compacted store, and as COMPACTED after a compaction', () => {
    const real = machineAfter(put('a'));
    expect(codeOfApplied(real.apply(txn([range('a', '', { revision: -1 })])))).toBe('ok');
    expect(codeOfApplied(real.apply(txn([range('a', '', { revision: -2 })])))).toBe('COMPACTED');
    real.apply(compact(0));
    expect(codeOfApplied(real.apply(txn([range('a', '', { revision: -1 })])))).toBe('COMPACTED');
  });

  it('serves a read-only transaction outside the Raft log, with the same validation', () => {
    const real = machineAfter(put('a'));
    const before = real.machine.revision;
    const query = range('a');
    expect(real.machine.readTxn(txn([query]))).toEqual({
      outcome: {
        ok: true,
        result: {
          kind: 'txn',
          succeeded: true,
          results: [{ kind: 'range', query, at: { main: 2, sub: Number.MAX_SAFE_INTEGER }, revision: 2 }],
        },
      },
      revision: before,
      events: [],
      writes: [],
    });
    expect(codeOfApplied(real.machine.readTxn(txn([range('a', '', { revision: 3 })])))).toBe('FUTURE_REVISION');
    expect(codeOfApplied(real.machine.readTxn(txn([range('')])))).toBe('EMPTY_KEY');
    expect(() => real.machine.readTxn(txn([put('a')]))).toThrow(/writes/);
  });
});

describe('StateMachine Compact', () => {
  it.each([
    [[], -1, 'COMPACTED'],
    [[], -2, 'COMPACTED'],
    [[], 0, 'ok'],
    [[0], 0, 'COMPACTED'],
    [[], 3, 'ok'],
    [[], 4, 'FUTURE_REVISION'],
    [[2], 2, 'COMPACTED'],
    [[2], 1, 'COMPACTED'],
    [[2], 3, 'ok'],
  ])(
    'rejects compacted and future revisions ($2 for revision $1 of 3, earlier compactions: $0)',
    (earlier, revision, code) => {
      const real = machineAfter(put('a'), put('a'), ...earlier.map(compact));
      const applied = real.apply(compact(revision));
      expect([codeOfApplied(applied), applied.revision]).toEqual([code, 3]);
      expect(applied.writes).toEqual(code === 'ok' ? [{ kind: 'compacted', revision }] : []);
      expect(real.machine.compactedRevision).toBe(code === 'ok' ? revision : (earlier[0] ?? -1));
    },
  );

  it('makes reads of older revisions fail immediately', () => {
    const real = machineAfter(put('a', '1'), put('a', '2'), put('a', '3'), compact(3));
    const codeAt = (revision: number) => {
      const answer = real.machine.openRange(range('a', '', { revision }));
      return answer.ok ? real.finish(answer.cursor).kvs[0]?.value : answer.code;
    };
    expect([-5, 0, 1, 2, 3, 4, 5].map(codeAt)).toEqual([
      '3',
      '3',
      'COMPACTED',
      'COMPACTED',
      '2',
      '3',
      'FUTURE_REVISION',
    ]);
  });
});

describe('StateMachine.apply', () => {
  it.each<[string, Command, string]>([
    ['an unknown kind', unknownCommand({ kind: 'dance' }), 'UNKNOWN_COMMAND'],
    ['an unknown op inside a txn', txn([unknownCommand({ kind: 'compact', revision: 1 })]), 'UNKNOWN_COMMAND'],
    ['a deleteRange without a key', del('', '\0'), 'EMPTY_KEY'],
    ['a compaction at revision NaN', compact(Number.NaN), 'INVALID_REVISION'],
    ['a range at revision NaN', txn([range('a', '', { revision: Number.NaN })]), 'INVALID_REVISION'],
    ['a negative limit', txn([range('a', '', { limit: -7 })]), 'ok'],
    ['10,000 ops', txn(Array.from({ length: 10_000 }, (_, at) => put(`k${at}`))), 'ok'],
    ['a hundred thousand ops', txn(Array.from({ length: 100_000 }, (_, at) => put(`k${at}`))), 'TOO_MANY_OPS'],
  ])('returns a deterministic result and does not throw for %s', (_, command, code) => {
    const real = machineAfter(put('a'));
    const twin = machineAfter(put('a'));
    const applied = real.apply(command);
    expect(codeOfApplied(applied)).toBe(code);
    expect(twin.apply(command)).toEqual(applied);
  });
});
