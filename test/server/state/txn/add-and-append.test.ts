import { describe, expect, it } from 'vitest';
import { decodeCommand, encodeCommand } from '../../../../server/node/codec/command-codec.ts';
import { batchLengths, canShareEntry } from '../../../../server/node/codec/entry-batch.ts';
import { levelOf } from '../../../../server/state/command-level.ts';
import type { AddOp, AppendOp, Command, Compare, CompareResult } from '../../../../server/state/model/command.ts';
import { prefixKeyRange } from '../../../../server/state/model/key-range.ts';
import { del, grant, put, range, sessionOpen, txn } from '../commands.ts';
import { MachineOnDisk } from '../machine-on-disk.ts';

const MAX = Number.MAX_SAFE_INTEGER;

function add(key: string, delta: number, rest: Partial<AddOp> = {}): AddOp {
  return { kind: 'add', key, delta, min: undefined, max: undefined, lease: 0n, reportBounds: false, ...rest };
}
const append = (key: string, value = '', lease = 0n): AppendOp => ({ kind: 'append', key, value, lease });
const count = (result: CompareResult, operand: number): Compare => ({
  ...prefixKeyRange('p/'),
  result,
  target: 'count',
  operand,
});

function storeWith(...commands: readonly Command[]): MachineOnDisk {
  const store = new MachineOnDisk();
  for (const command of commands) expect(store.apply(command).outcome).toMatchObject({ ok: true });
  return store;
}
const contents = (store: MachineOnDisk): string[] =>
  store.range(range('\0', '\0'), 100).kvs.map(({ key, value }) => `${key}=${value}`);

describe('the Txn operation add (atomic counter)', () => {
  it('counts a missing key as 0, and stores decimal text', () => {
    const store = storeWith(txn([add('n', 5)]));
    expect(store.apply(txn([add('n', -7)])).outcome).toMatchObject({
      result: { results: [{ value: -2, applied: true, revision: 3 }] },
    });
    expect(contents(store)).toEqual(['n=-2']);
  });

  it.each([
    ...['', 'x', '1.5', '01', '-0', '+1', ' 1', '1\n', '1e3', '1'.repeat(18)].map(
      (value) => [value, add('n', 1), 'NOT_AN_INTEGER'] as const,
    ),
    [String(MAX), add('n', 1), 'INTEGER_OVERFLOW'],
    [String(-MAX), add('n', -1), 'INTEGER_OVERFLOW'],
    ['9007199254740993', add('n', -9), 'INTEGER_OVERFLOW'],
    ['1', add('n', 2 ** 53), 'INTEGER_OVERFLOW'],
    ['1', add('n', 1, { max: 1 }), 'OUT_OF_BOUNDS'],
    ['1', add('n', -2, { min: 0 }), 'OUT_OF_BOUNDS'],
    ['1', add('', 1), 'EMPTY_KEY'],
    ['1', add('other', 1), 'DUPLICATE_KEY'],
    ['1', add('new', 1, { lease: 9n }), 'LEASE_NOT_FOUND'],
  ] as const)(
    'fails the whole transaction on a non-integer, overflow or other error (stored value %j, case %#)',
    (value, op, code) => {
      const store = storeWith(put('n', value));
      expect(store.apply(txn([put('other'), op])).outcome).toMatchObject({ ok: false, code });
      expect(contents(store)).toEqual([`n=${value}`]);
    },
  );

  it('with the reportBounds option skips an addition beyond the maximum instead of failing', () => {
    const op = add('n', 1, { max: 1, reportBounds: true });
    const applied = storeWith(txn([op])).apply(txn([op]));
    expect(applied).toMatchObject({ revision: 2, outcome: { result: { results: [{ value: 1, applied: false }] } } });
  });

  it('attaches the given lease only if it creates the key', () => {
    const store = storeWith(
      grant(1n),
      put('old', '0'),
      txn([add('new', 1, { lease: 1n }), add('old', 1, { lease: 1n })]),
    );
    store.apply(txn([add('new', 1, { lease: 9n })]));
    expect([store.machine.leases.keysOf(1n), contents(store)]).toEqual([['new'], ['new=2', 'old=1']]);
  });

  it('starts from 0 if an open-ended range delete earlier in the transaction removed the key', () => {
    expect(contents(storeWith(put('n', 'text'), txn([del('a', '\0'), add('n', 1)])))).toEqual(['n=1']);
  });
});

describe('the Txn operation append (sequential keys)', () => {
  it('names each new key after the revision and its position in the transaction', () => {
    const store = storeWith(txn([append('p/', 'a'), append('p/', 'b')]), txn([append('p/', 'c')]));
    expect(contents(store)).toEqual([
      'p/0000000000000002-000000=a',
      'p/0000000000000002-000001=b',
      'p/0000000000000003-000000=c',
    ]);
  });

  it('fails with DUPLICATE_KEY if the generated key exists or the transaction also writes it', () => {
    const taken = 'p/0000000000000003-000000';
    expect(storeWith(put(taken)).apply(txn([append('p/')])).outcome).toMatchObject({ code: 'DUPLICATE_KEY' });
    expect(storeWith(put('k')).apply(txn([append('p/', 'text'), add(taken, 1)])).outcome).toMatchObject({
      code: 'DUPLICATE_KEY',
    });
  });

  it('computes the correct range end for a prefix that ends in 0xff', () => {
    expect([prefixKeyRange('a\xff').rangeEnd, prefixKeyRange('\xff').rangeEnd]).toEqual(['b', '\0']);
  });
});

describe('a Txn compare on the key count', () => {
  it('compares its operand with the number of keys in the range, excluding deleted keys', () => {
    const store = storeWith(put('p/1'), put('p/2'), put('p/3'), del('p/1'), put('q'));
    const holds = (compare: Compare): unknown => store.machine.readTxn(txn([], [], [compare])).outcome;
    for (const operand of [0, 1, 2, 3]) {
      const expected = { equal: operand === 2, notEqual: operand !== 2, greater: operand < 2, less: operand > 2 };
      for (const [result, succeeded] of Object.entries(expected)) {
        expect(holds(count(result as CompareResult, operand))).toMatchObject({ result: { succeeded } });
      }
    }
    for (const operand of [-1, 100_001])
      expect(holds(count('less', operand))).toMatchObject({ code: 'INVALID_COMPARE' });
  });
});

describe('the Txn extensions (atomic add, sequential append, key count compare)', () => {
  const all = txn(
    [add('n', -MAX, { min: -MAX, max: 0 }), txn([append('p/', '\xff')])],
    [add('m', 0, { lease: -1n })],
    [count('less', 3)],
  );

  it('round-trip through the Raft log encoding', () => {
    expect(decodeCommand(encodeCommand({ member: 1n, boot: 1, seq: 1 }, all)).command).toEqual(all);
  });

  it('require data format version 5, in any branch and at any nesting depth', () => {
    const nested = [txn([], [add('n', 1)]), txn([append('p/')]), txn([], [], [count('less', 1)]), txn([put('k')])];
    expect(nested.map((inner) => levelOf(txn([put('x')], [inner])))).toEqual([5, 5, 5, 0]);
  });

  it('are not applied twice if retried after a restart: the retry gets the cached reply', () => {
    const store = storeWith(sessionOpen());
    const stamp = { session: 1, sequence: 1, settled: 0 };
    const { outcome } = store.apply(all, 0, stamp);
    expect(outcome).toMatchObject({ ok: true });
    store.restart();
    expect(store.apply(all, 0, stamp)).toMatchObject({ outcome, isReplay: true, events: [] });
  });

  it.each([add('n', 1), append('p/')])('cannot write during a NOSPACE alarm: $kind', (op) => {
    const store = storeWith({
      kind: 'changeAlarm',
      change: 'raise',
      alarm: { member: 1n, type: 'noSpace', isOwn: true },
    });
    expect(store.apply(txn([op])).outcome).toMatchObject({ code: 'NO_SPACE' });
  });

  it('are batched into one Raft log entry only if each Txn consists of a single atomic add', () => {
    const commands = [txn([add('n', 1)]), txn([add('n', 1)]), put('k'), put('k'), all, all];
    const batched = commands.map((command) => ({
      data: Buffer.alloc(1),
      isBatchable: canShareEntry(command),
      level: levelOf(command),
    }));
    expect(batchLengths(batched)).toEqual([2, 2, 1, 1]);
  });
});
