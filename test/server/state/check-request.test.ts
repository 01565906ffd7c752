import { describe, expect, it } from 'vitest';
import {
  checkCompact,
  checkDeleteRange,
  checkPut,
  checkRange,
  checkTxn,
  TXN_DEPTH_MAX,
  TXN_OPS_MAX,
} from '../../../server/state/check-request.ts';
import type { Compare, TxnCommand, TxnOp } from '../../../server/state/model/command.ts';
import { compact, del, put, range, unknownCommand, txn } from './commands.ts';

const compare: Compare = { key: 'a', rangeEnd: '', result: 'equal', target: 'version', operand: 0 };
const times = <T>(count: number, draw: (index: number) => T): T[] => Array.from({ length: count }, (_, at) => draw(at));
const ranges = (count: number): TxnOp[] => times(count, () => range('a'));
const nested = (depth: number, inner: TxnOp): TxnOp => (depth === 0 ? inner : txn([nested(depth - 1, inner)]));

describe('KV request validation', () => {
  it.each([
    ['put without a key', checkPut(put('')), 'EMPTY_KEY'],
    ['put with ignoreValue and a value', checkPut(put('a', 'v', { ignoreValue: true })), 'VALUE_PROVIDED'],
    ['put with ignoreLease and a lease', checkPut(put('a', 'v', { ignoreLease: true, lease: 1n })), 'LEASE_PROVIDED'],
    ['put with both an empty key and an unexpected value', checkPut(put('', 'v', { ignoreValue: true })), 'EMPTY_KEY'],
    [
      'put with both an unexpected value and an unexpected lease',
      checkPut(put('a', 'v', { ignoreValue: true, ignoreLease: true, lease: 1n })),
      'VALUE_PROVIDED',
    ],
    ['put', checkPut(put('a', 'v', { lease: 1n })), undefined],
    ['put that keeps value and lease', checkPut(put('a', '', { ignoreValue: true, ignoreLease: true })), undefined],
    ['deleteRange without a key', checkDeleteRange(del('', 'z')), 'EMPTY_KEY'],
    ['deleteRange', checkDeleteRange(del('a', 'z')), undefined],
    ['range without a key', checkRange(range('', '\0')), 'EMPTY_KEY'],
    ['range at a fractional revision', checkRange(range('a', '', { revision: 1.5 })), 'INVALID_REVISION'],
    ['range at revision NaN', checkRange(range('a', '', { revision: Number.NaN })), 'INVALID_REVISION'],
    ['range at a negative revision', checkRange(range('a', '', { revision: -1 })), undefined],
    [
      'range in an unknown order',
      checkRange({ ...range('a'), ...unknownCommand({ sortOrder: 'sideways' }), kind: 'range' }),
      'INVALID_SORT_OPTION',
    ],
    [
      'range by an unknown target',
      checkRange({ ...range('a'), ...unknownCommand({ sortTarget: 'mood' }), kind: 'range' }),
      'INVALID_SORT_OPTION',
    ],
    ['compact at revision Infinity', checkCompact(compact(Number.POSITIVE_INFINITY)), 'INVALID_REVISION'],
    ['compact', checkCompact(compact(-3)), undefined],
  ])('returns an error code only for an invalid request (%s: $2)', (_, refusal, code) => {
    expect(refusal?.code).toBe(code);
  });
});

/** The default of --max-txn-ops. */
const OPS_MAX = 128;

describe('Txn validation', () => {
  const half = OPS_MAX / 2;
  it.each<[string, TxnCommand, string | undefined]>([
    ['an empty transaction', txn([]), undefined],
    ['a key missing in a compare', txn([], [], [{ ...compare, key: '' }]), 'EMPTY_KEY'],
    ['a key missing in an op', txn([range('')]), 'EMPTY_KEY'],
    ['a key missing in the other branch', txn([], [del('')]), 'EMPTY_KEY'],
    ['a key missing in a deeply nested op', txn([nested(5, put(''))]), 'EMPTY_KEY'],
    ['ignoreValue with a value', txn([put('a', 'v', { ignoreValue: true })]), 'VALUE_PROVIDED'],
    ['ignoreLease with a lease', txn([put('a', '', { ignoreLease: true, lease: 1n })]), 'LEASE_PROVIDED'],
    ['an unknown op', txn([unknownCommand({ kind: 'dance' })]), 'UNKNOWN_COMMAND'],
    [
      'a compare by an unknown target',
      txn([], [], [{ ...compare, ...unknownCommand({ target: 'mood' }) }]),
      'INVALID_COMPARE',
    ],
    [
      'a compare with an unknown result',
      txn([], [], [{ ...compare, ...unknownCommand({ result: 'odd' }) }]),
      'INVALID_COMPARE',
    ],
    ['the maximum number of ops', txn(ranges(OPS_MAX), ranges(OPS_MAX)), undefined],
    ['one op too many', txn(ranges(OPS_MAX + 1)), 'TOO_MANY_OPS'],
    ['one op too many in the other branch', txn([], ranges(OPS_MAX + 1)), 'TOO_MANY_OPS'],
    [
      'one compare too many',
      txn(
        [],
        [],
        times(OPS_MAX + 1, () => compare),
      ),
      'TOO_MANY_OPS',
    ],
    ['too many ops before an empty key', txn([put(''), ...ranges(OPS_MAX)]), 'TOO_MANY_OPS'],
    ['nested ops that reach the limit', txn([txn(ranges(OPS_MAX - 1))]), undefined],
    ['nested ops one above the limit', txn([txn(ranges(OPS_MAX))]), 'TOO_MANY_OPS'],
    [
      "nested ops plus the parent's longer branch above the limit",
      txn([txn(ranges(half + 1))], ranges(half)),
      'TOO_MANY_OPS',
    ],
    [
      "nested ops plus the parent's compares above the limit",
      txn(
        [txn(ranges(half + 1))],
        [],
        times(half, () => compare),
      ),
      'TOO_MANY_OPS',
    ],
    ['sibling transactions that are each within the limit', txn([txn(ranges(half)), txn(ranges(half))]), undefined],
    ['the maximum nesting depth', txn([nested(TXN_DEPTH_MAX - 1, range('a'))]), undefined],
    ['one level too deep', txn([nested(TXN_DEPTH_MAX, range('a'))]), 'TXN_TOO_DEEP'],
    ['5,000 levels', txn([nested(5_000, range('a'))]), 'TXN_TOO_DEEP'],
  ])('returns an error code only for an invalid transaction (%s: $2)', (_, command, code) => {
    expect(checkTxn(command, OPS_MAX)?.code).toBe(code);
  });

  it('allows up to TXN_OPS_MAX operations if no lower limit is given', () => {
    expect(checkTxn(txn(times(TXN_OPS_MAX, (at) => put(`k${at}`))))).toBeUndefined();
    expect(checkTxn(txn(ranges(TXN_OPS_MAX + 1)))?.code).toBe('TOO_MANY_OPS');
  });
});

describe('the duplicate key check of Txn', () => {
  it.each<[string, readonly TxnOp[], boolean]>([
    ['two puts of a key', [put('a'), put('a')], true],
    ['puts of different keys', [put('a'), put('a\0')], false],
    ['a put after its delete', [del('a'), put('a')], true],
    ['a put before its delete', [put('a'), del('a')], true],
    ['a put inside a deleted range', [del('a', 'c'), put('b')], true],
    ['a put at the start of a deleted range', [del('a', 'c'), put('a')], true],
    ['a put at the end of a deleted range', [del('a', 'c'), put('c')], false],
    ['a put beside a deleted key', [del('a'), put('a\0')], false],
    ['a put in the longer of two nested ranges', [del('a', 'z'), del('b', 'c'), put('d')], true],
    ['a put between two deleted ranges', [del('a', 'c'), del('e', 'g'), put('d')], false],
    ['a put in the second of two touching ranges', [del('a', 'c'), del('c', 'e'), put('d')], true],
    ['a put in the first of many ranges', [del('a', 'c'), del('e', 'g'), del('x', 'z'), put('b')], true],
    ['deletes that overlap', [del('a', 'c'), del('b', 'd'), del('a')], false],
    ['a put in an inverted range', [del('z', 'a'), put('b')], false],
    ['a put after an open-ended delete', [del('a', '\0'), put('b')], false],
    ['a put before an open-ended delete', [put('b'), del('a', '\0')], false],
    ['a put between reads', [range('a'), put('a'), range('a')], false],
    ['a put in a nested txn and outside', [txn([put('a')]), put('a')], true],
    ['a put outside and in a nested txn', [put('a'), txn([], [put('a')])], true],
    ['a nested put under a delete', [txn([put('a')]), del('a')], true],
    ['a nested delete over a put', [txn([del('a')]), put('a')], true],
    ['puts in both branches of a nested txn', [txn([put('a')], [put('a')])], false],
    ['a delete and a put in both branches', [txn([del('a')], [put('a')])], false],
    ['two puts in one nested branch', [txn([], [put('a'), put('a')])], true],
    ['puts in two nested txns', [txn([put('a')]), txn([], [put('a')])], true],
    ['a nested put, then a nested delete', [txn([put('a')]), txn([del('a')])], false],
    ['a nested delete, then a nested put', [txn([del('a')]), txn([put('a')])], true],
    ['a nested delete in the other branch, then a nested put', [txn([], [del('a', 'c')]), txn([put('b')])], true],
    ['deeply nested puts of one key', [nested(8, put('a')), nested(3, put('a'))], true],
    ['deeply nested puts of different keys', [nested(8, put('a')), nested(3, put('b'))], false],
  ])('detects conflicting writes to one key (%s, rejected: $2)', (_, ops, isDuplicate) => {
    const code = isDuplicate ? 'DUPLICATE_KEY' : undefined;
    expect(checkTxn(txn(ops))?.code).toBe(code);
    expect(checkTxn(txn([], ops))?.code).toBe(code);
  });

  it('allows the same key in both branches', () => {
    expect(checkTxn(txn([put('a')], [put('a')]))).toBeUndefined();
  });

  it('runs after the other validations', () => {
    expect(checkTxn(txn([put('a'), put('a')], [put('')]))?.code).toBe('EMPTY_KEY');
  });
});
