/** Converts transactions, their comparisons and their operations to and from the messages of the log. */
import type * as wire from '../../../proto/gen/quorate/internal/command.ts';
import { InvariantError, assertNever } from '../../../common/assert.ts';
import { byteStringFrom, bytesFrom } from '../../lib/bytes.ts';
import { safeInteger } from '../../lib/integers.ts';
import type {
  Compare,
  CompareResult,
  DeleteRangeCommand,
  PutCommand,
  TxnCommand,
  TxnOp,
} from '../../state/model/command.ts';
import {
  addFromWire,
  appendFromWire,
  claimFromWire,
  deleteFromWire,
  dispatchFromWire,
  enqueueFromWire,
  putFromWire,
  releaseFromWire,
} from '../../state/model/op-messages.ts';
import { enumValueAt, queryFromWire, queryToWire } from '../../storage/codec/query-codec.ts';

export function putToWire(put: PutCommand): wire.PutCommand {
  const { lease, prevKv, ignoreValue, ignoreLease } = put;
  return { key: bytesFrom(put.key), value: bytesFrom(put.value), lease, prevKv, ignoreValue, ignoreLease };
}

export function deleteToWire({ key, rangeEnd, prevKv }: DeleteRangeCommand): wire.DeleteRangeCommand {
  return { key: bytesFrom(key), rangeEnd: bytesFrom(rangeEnd), prevKv };
}

export function txnToWire(txn: TxnCommand): wire.TxnCommand {
  return {
    compares: txn.compares.map(compareToWire),
    success: txn.success.map(opToWire),
    failure: txn.failure.map(opToWire),
  };
}

export function txnFromWire(txn: wire.TxnCommand): TxnCommand {
  return {
    kind: 'txn',
    compares: txn.compares.map(compareFromWire),
    success: txn.success.map(opFromWire),
    failure: txn.failure.map(opFromWire),
  };
}

function opToWire(op: TxnOp): wire.TxnOp {
  switch (op.kind) {
    case 'range':
      return { op: { $case: 'range', value: queryToWire(op) } };
    case 'put':
      return { op: { $case: 'put', value: putToWire(op) } };
    case 'deleteRange':
      return { op: { $case: 'deleteRange', value: deleteToWire(op) } };
    case 'txn':
      return { op: { $case: 'txn', value: txnToWire(op) } };
    case 'fence':
      return { op: { $case: 'fence', value: { key: bytesFrom(op.key), token: BigInt(op.token) } } };
    case 'add': {
      const { delta, min, max, lease, reportBounds } = op;
      const bounds = { min: min === undefined ? min : BigInt(min), max: max === undefined ? max : BigInt(max) };
      return {
        op: { $case: 'add', value: { key: bytesFrom(op.key), delta: BigInt(delta), ...bounds, lease, reportBounds } },
      };
    }
    case 'append':
      return {
        op: { $case: 'append', value: { prefix: bytesFrom(op.key), value: bytesFrom(op.value), lease: op.lease } },
      };
    case 'enqueue': {
      const texts = {
        prefix: bytesFrom(op.key),
        value: bytesFrom(op.value),
        place: bytesFrom(op.place),
        id: bytesFrom(op.id),
      };
      const { maxDepth, isRerun: rerun = false, maxGroupDepth = 0, leavesGroup = false } = op;
      return { op: { $case: 'enqueue', value: { ...texts, maxDepth, rerun, maxGroupDepth, leavesGroup } } };
    }
    case 'dispatch':
      return {
        op: { $case: 'dispatch', value: { prefix: bytesFrom(op.key), limit: op.limit, group: bytesFrom(op.group) } },
      };
    case 'claim': {
      const { slot, lease, token, isDone: done } = op;
      const texts = { prefix: bytesFrom(op.key), consumer: bytesFrom(op.consumer), id: bytesFrom(op.id) };
      return { op: { $case: 'claim', value: { ...texts, slot, lease, token: BigInt(token), done } } };
    }
    case 'release':
      return { op: { $case: 'release', value: { name: bytesFrom(op.key), attempt: op.attempt } } };
    default:
      return assertNever(op);
  }
}

function opFromWire({ op }: wire.TxnOp): TxnOp {
  switch (op?.$case) {
    case 'range':
      return queryFromWire(op.value);
    case 'put':
      return putFromWire(op.value);
    case 'deleteRange':
      return deleteFromWire(op.value);
    case 'txn':
      return txnFromWire(op.value);
    case 'fence':
      return { kind: 'fence', key: byteStringFrom(op.value.key), token: safeInteger(op.value.token) };
    case 'add':
      return addFromWire(op.value);
    case 'append':
      return appendFromWire(op.value);
    case 'enqueue':
      return enqueueFromWire(op.value);
    case 'claim':
      return claimFromWire(op.value);
    case 'dispatch':
      return dispatchFromWire(op.value);
    case 'release':
      return releaseFromWire(op.value);
    case undefined:
      throw new InvariantError('a txn op without a kind in the log');
    default:
      return assertNever(op);
  }
}

/** The array index of each result is its protobuf enum value. */
const COMPARE_RESULTS: readonly CompareResult[] = ['equal', 'greater', 'less', 'notEqual'];

function compareToWire(compare: Compare): wire.Compare {
  return {
    key: bytesFrom(compare.key),
    rangeEnd: bytesFrom(compare.rangeEnd),
    result: COMPARE_RESULTS.indexOf(compare.result) as wire.CompareResult,
    operand: operandToWire(compare),
  };
}

function operandToWire(compare: Compare): wire.Compare['operand'] {
  switch (compare.target) {
    case 'version':
      return { $case: 'version', value: BigInt(compare.operand) };
    case 'create':
      return { $case: 'createRevision', value: BigInt(compare.operand) };
    case 'mod':
      return { $case: 'modRevision', value: BigInt(compare.operand) };
    case 'value':
      return { $case: 'value', value: bytesFrom(compare.operand) };
    case 'lease':
      return { $case: 'lease', value: compare.operand };
    case 'grant':
      return { $case: 'grantToken', value: BigInt(compare.operand) };
    case 'count':
      return { $case: 'count', value: BigInt(compare.operand) };
    default:
      return assertNever(compare);
  }
}

function compareFromWire({ key, rangeEnd, result, operand }: wire.Compare): Compare {
  const common = {
    key: byteStringFrom(key),
    rangeEnd: byteStringFrom(rangeEnd),
    result: enumValueAt(COMPARE_RESULTS, result),
  };
  switch (operand?.$case) {
    case 'version':
      return { ...common, target: 'version', operand: safeInteger(operand.value) };
    case 'createRevision':
      return { ...common, target: 'create', operand: safeInteger(operand.value) };
    case 'modRevision':
      return { ...common, target: 'mod', operand: safeInteger(operand.value) };
    case 'value':
      return { ...common, target: 'value', operand: byteStringFrom(operand.value) };
    case 'lease':
      return { ...common, target: 'lease', operand: operand.value };
    case 'grantToken':
      return { ...common, target: 'grant', operand: safeInteger(operand.value) };
    case 'count':
      return { ...common, target: 'count', operand: safeInteger(operand.value) };
    case undefined:
      throw new InvariantError('a compare without an operand in the log');
    default:
      return assertNever(operand);
  }
}
