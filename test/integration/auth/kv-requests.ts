/**
 * Generates key-value and acquire requests for RPCs and sessions, with every flag that needs additional permissions.
 */
import {
  AddRequest,
  ClaimRequest,
  DispatchRequest,
  EnqueueRequest,
  GroupEnqueueRequest,
  type Compare,
  Compare_CompareResult as Result,
  Compare_CompareTarget as Target,
  DeleteRangeRequest,
  PutRequest,
  RangeRequest,
  type RequestOp,
  TxnRequest,
} from '../../../proto/gen/etcd/kv.ts';
import { GrantAcquireRequest } from '../../../proto/gen/quorate/v1/coordination.ts';
import { bytesFrom } from '../../../server/lib/bytes.ts';
import type { ArgumentGenerator } from './argument-generator.ts';
import type { Span } from './key-space.ts';

export function spanToWire({ key, rangeEnd }: Span): { readonly key: Buffer; readonly rangeEnd: Buffer } {
  return { key: bytesFrom(key), rangeEnd: bytesFrom(rangeEnd) };
}

export function range(generator: ArgumentGenerator): RangeRequest {
  const [serializable, keysOnly, countOnly] = [generator.flag(), generator.flag(), generator.flag()];
  return RangeRequest.fromPartial({ ...spanToWire(generator.span()), serializable, keysOnly, countOnly });
}

export function put(generator: ArgumentGenerator): PutRequest {
  const request = { key: bytesFrom(generator.key()), prevKv: generator.flag(), lease: generator.leaseOrNone() };
  return PutRequest.fromPartial({ ...request, value: Buffer.from('v') });
}

export function deletion(generator: ArgumentGenerator): DeleteRangeRequest {
  return DeleteRangeRequest.fromPartial({ ...spanToWire(generator.spanToDelete()), prevKv: generator.flag() });
}

export function acquire(generator: ArgumentGenerator): GrantAcquireRequest {
  const names = generator.flag() ? [generator.name()] : ['a', generator.name()];
  const attempt = generator.fresh('wish');
  return GrantAcquireRequest.fromPartial({ attempt, names: names.map(bytesFrom), lease: generator.lease() });
}

/** Draws a transaction with one operation or comparison, nested at a random depth in a taken or untaken branch. */
export function txn(generator: ArgumentGenerator): TxnRequest {
  let inner = generator.below(4) === 0 ? comparing(generator) : branch(generator, operation(generator));
  for (let depth = generator.below(3); depth > 0; depth -= 1) {
    inner = branch(generator, { request: { $case: 'requestTxn', value: inner } });
  }
  return inner;
}

function comparing(generator: ArgumentGenerator): TxnRequest {
  const isOfGrant = generator.below(3) === 0;
  const compare: Partial<Compare> = isOfGrant
    ? { target: Target.GRANT, key: bytesFrom(generator.name()), targetUnion: { $case: 'grantToken', value: 1n } }
    : {
        target: generator.pick([Target.VERSION, Target.VALUE, Target.LEASE, Target.COUNT]),
        ...spanToWire(generator.span()),
      };
  return TxnRequest.fromPartial({ compare: [{ result: Result.EQUAL, ...compare }] });
}

/** Wraps an operation in a random branch. Without comparisons, the success branch runs. */
function branch(generator: ArgumentGenerator, operation: RequestOp): TxnRequest {
  return TxnRequest.fromPartial(generator.flag() ? { success: [operation] } : { failure: [operation] });
}

function operation(generator: ArgumentGenerator): RequestOp {
  switch (generator.below(8)) {
    case 0:
      return { request: { $case: 'requestRange', value: range(generator) } };
    case 1:
      return { request: { $case: 'requestDeleteRange', value: deletion(generator) } };
    case 2:
      return { request: { $case: 'requestFence', value: { key: bytesFrom(generator.key()), token: 1n } } };
    case 3: {
      const { key, lease } = put(generator);
      return { request: { $case: 'requestAdd', value: AddRequest.create({ key, lease, delta: 1n }) } };
    }
    case 4: {
      const { key: prefix, value, lease } = put(generator);
      return { request: { $case: 'requestAppend', value: { prefix, value, lease } } };
    }
    case 5: {
      const { key: prefix, lease } = put(generator);
      const request = generator.pick<RequestOp['request']>([
        { $case: 'requestEnqueue', value: EnqueueRequest.create({ prefix }) },
        { $case: 'requestGroupEnqueue', value: GroupEnqueueRequest.create({ prefix, maxGroupDepth: 1 }) },
        { $case: 'requestDispatch', value: DispatchRequest.create({ prefix }) },
        { $case: 'requestClaim', value: ClaimRequest.create({ prefix, lease }) },
      ]);
      return { request };
    }
    case 6: {
      const attempt = generator.attempt();
      const name = bytesFrom(generator.attempts.get(attempt)?.names.at(-1) ?? '');
      return { request: { $case: 'requestRelease', value: { name, attempt } } };
    }
    default:
      return { request: { $case: 'requestPut', value: put(generator) } };
  }
}
