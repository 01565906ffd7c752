/**
 * Validates the requests of the KV service and converts them to commands that are safe to propose. Both happen in one
 * pass, so that a request with two faults fails with the error that etcd finds first. Throws QuorateError.
 */
import type {
  CompactionRequest,
  DeleteRangeRequest,
  PutRequest,
  RangeRequest,
  RequestOp,
  TxnRequest,
  Compare as WireCompare,
} from '../../../proto/gen/etcd/kv.ts';
import { byteStringFrom } from '../../lib/bytes.ts';
import { clampedInteger } from '../../lib/integers.ts';
import { QuorateError } from '../../lib/quorate-error.ts';
import {
  checkCompact,
  checkDeleteRange,
  checkPut,
  checkRange,
  checkTxn,
  TXN_DEPTH_MAX,
} from '../../state/check-request.ts';
import type {
  CompactCommand,
  Compare,
  CompareResult,
  DeleteRangeCommand,
  PutCommand,
  RangeQuery,
  SortOrder,
  SortTarget,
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
import { throwIfRefused } from '../call/errors.ts';
import { FLAT, type MessageShape } from '../framing/wire-check.ts';

const sortOrders: readonly (SortOrder | undefined)[] = ['none', 'ascend', 'descend'];
const sortTargets: readonly (SortTarget | undefined)[] = ['key', 'version', 'create', 'mod', 'value'];
const compareResults: readonly (CompareResult | undefined)[] = ['equal', 'greater', 'less', 'notEqual'];

const requestOpShape: Record<number, MessageShape> = Object.fromEntries(
  [1, 2, 3, 1001, 1002, 1003, 1004, 1005].map((field) => [field, FLAT]),
);
export const txnRequestShape: MessageShape = { 1: FLAT, 2: requestOpShape, 3: requestOpShape };
// An operation can be a transaction again.
requestOpShape[4] = txnRequestShape;

export function putFrom(request: PutRequest): PutCommand {
  const command = putFromWire(request);
  throwIfRefused(checkPut(command));
  return command;
}

export function deleteRangeFrom(request: DeleteRangeRequest): DeleteRangeCommand {
  const command = deleteFromWire(request);
  throwIfRefused(checkDeleteRange(command));
  return command;
}

export function rangeFrom(request: RangeRequest): RangeQuery {
  if (request.key.length === 0) throw new QuorateError('EMPTY_KEY', 'range without a key');
  const sortOrder = sortOrders[request.sortOrder];
  const sortTarget = sortTargets[request.sortTarget];
  if (sortOrder === undefined || sortTarget === undefined) {
    throw new QuorateError('INVALID_SORT_OPTION', `order ${request.sortOrder}, target ${request.sortTarget}`);
  }
  const query: RangeQuery = {
    kind: 'range',
    key: byteStringFrom(request.key),
    rangeEnd: byteStringFrom(request.rangeEnd),
    limit: clampedInteger(request.limit),
    revision: clampedInteger(request.revision),
    sortOrder,
    sortTarget,
    serializable: request.serializable,
    keysOnly: request.keysOnly,
    countOnly: request.countOnly,
    minModRevision: clampedInteger(request.minModRevision),
    maxModRevision: clampedInteger(request.maxModRevision),
    minCreateRevision: clampedInteger(request.minCreateRevision),
    maxCreateRevision: clampedInteger(request.maxCreateRevision),
  };
  throwIfRefused(checkRange(query));
  return query;
}

export function compactFrom(request: CompactionRequest): CompactCommand {
  const command: CompactCommand = { kind: 'compact', revision: clampedInteger(request.revision) };
  throwIfRefused(checkCompact(command));
  return command;
}

/**
 * Converts a transaction. `opsMax` limits the length of its compare, success and failure lists. As in etcd, the limit
 * for a nested transaction is reduced by the length of its parent's longest list. `recoveryRevision` replaces the operand of
 * that name, so the log holds an ordinary comparison.
 */
export function txnFrom(request: TxnRequest, opsMax: number, recoveryRevision: number): TxnCommand {
  const command = txnAt(request, opsMax, 1, recoveryRevision);
  throwIfRefused(checkTxn(command, opsMax));
  return command;
}

function txnAt(request: TxnRequest, opsMax: number, depth: number, recoveryRevision: number): TxnCommand {
  if (depth > TXN_DEPTH_MAX) throw new QuorateError('TXN_TOO_DEEP', `deeper than ${TXN_DEPTH_MAX} levels`);
  const { compare, success, failure } = request;
  const ops = Math.max(compare.length, success.length, failure.length);
  if (ops > opsMax) throw new QuorateError('TOO_MANY_OPS', `${ops} in one list, at most ${opsMax} at depth ${depth}`);
  return {
    kind: 'txn',
    compares: compare.map((one) => compareFrom(one, recoveryRevision)),
    success: success.map((op) => opFrom(op, opsMax - ops, depth, recoveryRevision)),
    failure: failure.map((op) => opFrom(op, opsMax - ops, depth, recoveryRevision)),
  };
}

function opFrom({ request }: RequestOp, opsMax: number, depth: number, recoveryRevision: number): TxnOp {
  switch (request?.$case) {
    case 'requestRange':
      return rangeFrom(request.value);
    case 'requestPut':
      return putFrom(request.value);
    case 'requestDeleteRange':
      return deleteRangeFrom(request.value);
    case 'requestTxn':
      return txnAt(request.value, opsMax, depth + 1, recoveryRevision);
    case 'requestFence':
      return {
        kind: 'fence',
        key: byteStringFrom(request.value.key),
        token: clampedInteger(request.value.token),
      };
    case 'requestAdd':
      return addFromWire(request.value);
    case 'requestAppend':
      return appendFromWire(request.value);
    case 'requestEnqueue':
    case 'requestGroupEnqueue':
      return enqueueFromWire(request.value);
    case 'requestRerun':
      return enqueueFromWire({ ...request.value, rerun: true });
    case 'requestClaim':
      return claimFromWire(request.value);
    case 'requestDispatch':
      return dispatchFromWire(request.value);
    case 'requestRelease':
      return releaseFromWire(request.value);
    case undefined:
      // The operation is empty or of a kind that this release does not know. etcd uses this error code for it.
      throw new QuorateError('KEY_NOT_FOUND', 'an operation of the transaction holds no known request');
  }
}

function compareFrom(request: WireCompare, recoveryRevision: number): Compare {
  if (request.key.length === 0) throw new QuorateError('EMPTY_KEY', 'compare without a key');
  const result = compareResults[request.result];
  if (result === undefined) throw new QuorateError('INVALID_COMPARE', `result ${request.result}`);
  const common = { key: byteStringFrom(request.key), rangeEnd: byteStringFrom(request.rangeEnd), result };
  return { ...common, ...operandOf(request, recoveryRevision) };
}

/** Returns the target and operand of a compare. As in etcd, a missing or mismatched operand counts as zero or empty. */
function operandOf({ target, targetUnion: given }: WireCompare, recoveryRevision: number) {
  switch (target) {
    case 0:
      return { target: 'version', operand: given?.$case === 'version' ? clampedInteger(given.value) : 0 } as const;
    case 1:
      return {
        target: 'create',
        operand: given?.$case === 'createRevision' ? clampedInteger(given.value) : 0,
      } as const;
    case 2:
      if (given?.$case === 'recoveryRevision' && given.value)
        return { target: 'mod', operand: recoveryRevision } as const;
      return { target: 'mod', operand: given?.$case === 'modRevision' ? clampedInteger(given.value) : 0 } as const;
    case 3:
      return { target: 'value', operand: given?.$case === 'value' ? byteStringFrom(given.value) : '' } as const;
    case 4:
      return { target: 'lease', operand: given?.$case === 'lease' ? given.value : 0n } as const;
    case 1000:
      return { target: 'grant', operand: given?.$case === 'grantToken' ? clampedInteger(given.value) : 0 } as const;
    case 1001:
      return { target: 'count', operand: given?.$case === 'count' ? clampedInteger(given.value) : 0 } as const;
    default:
      throw new QuorateError('INVALID_COMPARE', `target ${target}`);
  }
}
