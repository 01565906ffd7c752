/**
 * Generates key-value and acquire requests for RPCs and sessions, with every flag that needs additional permissions.
 */
import {
  AddRequest,
  ClaimRequest,
  EnqueueRequest,
  type Compare,
  Compare_CompareResult as Result,
  Compare_CompareTarget as Target,
  DeleteRangeRequest,
  PutRequest,
  RangeRequest,
  type RequestOp,
  TxnRequest,
} from '@quorate/proto/etcd/kv.js';
import { GrantAcquireRequest } from '@quorate/proto/quorate/v1/coordination.js';
import { bytesFrom } from '../../../server/lib/bytes.js';
import type { Draw } from './draw.js';
import type { Span } from './key-space.js';

export function spanToWire({ key, rangeEnd }: Span): { readonly key: Buffer; readonly rangeEnd: Buffer } {
  return { key: bytesFrom(key), rangeEnd: bytesFrom(rangeEnd) };
}

export function range(draw: Draw): RangeRequest {
  const [serializable, keysOnly, countOnly] = [draw.flag(), draw.flag(), draw.flag()];
  return RangeRequest.fromPartial({ ...spanToWire(draw.span()), serializable, keysOnly, countOnly });
}

export function put(draw: Draw): PutRequest {
  const request = { key: bytesFrom(draw.key()), prevKv: draw.flag(), lease: draw.leaseOrNone() };
  return PutRequest.fromPartial({ ...request, value: Buffer.from('v') });
}

export function deletion(draw: Draw): DeleteRangeRequest {
  return DeleteRangeRequest.fromPartial({ ...spanToWire(draw.spanToDelete()), prevKv: draw.flag() });
}

export function acquire(draw: Draw): GrantAcquireRequest {
  const names = draw.flag() ? [draw.name()] : ['a', draw.name()];
  const attempt = draw.fresh('wish');
  return GrantAcquireRequest.fromPartial({ attempt, names: names.map(bytesFrom), lease: draw.lease() });
}

/** Draws a transaction with one operation or comparison, nested at a random depth in a taken or untaken branch. */
export function txn(draw: Draw): TxnRequest {
  let inner = draw.below(4) === 0 ? comparing(draw) : branch(draw, operation(draw));
  for (let depth = draw.below(3); depth > 0; depth -= 1) {
    inner = branch(draw, { request: { $case: 'requestTxn', value: inner } });
  }
  return inner;
}

function comparing(draw: Draw): TxnRequest {
  const isOfGrant = draw.below(3) === 0;
  const compare: Partial<Compare> = isOfGrant
    ? { target: Target.GRANT, key: bytesFrom(draw.name()), targetUnion: { $case: 'grantToken', value: 1n } }
    : { target: draw.pick([Target.VERSION, Target.VALUE, Target.LEASE, Target.COUNT]), ...spanToWire(draw.span()) };
  return TxnRequest.fromPartial({ compare: [{ result: Result.EQUAL, ...compare }] });
}

/** Wraps an operation in a random branch. Without comparisons, the success branch runs. */
function branch(draw: Draw, operation: RequestOp): TxnRequest {
  return TxnRequest.fromPartial(draw.flag() ? { success: [operation] } : { failure: [operation] });
}

function operation(draw: Draw): RequestOp {
  switch (draw.below(8)) {
    case 0:
      return { request: { $case: 'requestRange', value: range(draw) } };
    case 1:
      return { request: { $case: 'requestDeleteRange', value: deletion(draw) } };
    case 2:
      return { request: { $case: 'requestFence', value: { key: bytesFrom(draw.key()), token: 1n } } };
    case 3: {
      const { key, lease } = put(draw);
      return { request: { $case: 'requestAdd', value: AddRequest.create({ key, lease, delta: 1n }) } };
    }
    case 4: {
      const { key: prefix, value, lease } = put(draw);
      return { request: { $case: 'requestAppend', value: { prefix, value, lease } } };
    }
    case 5: {
      const { key: prefix, lease } = put(draw);
      return draw.flag()
        ? { request: { $case: 'requestEnqueue', value: EnqueueRequest.create({ prefix }) } }
        : { request: { $case: 'requestClaim', value: ClaimRequest.create({ prefix, lease }) } };
    }
    case 6: {
      const attempt = draw.attempt();
      const name = bytesFrom(draw.attempts.get(attempt)?.names.at(-1) ?? '');
      return { request: { $case: 'requestRelease', value: { name, attempt } } };
    }
    default:
      return { request: { $case: 'requestPut', value: put(draw) } };
  }
}
