/** The gRPC service etcdserverpb.KV. Validates and converts requests, calls the member, and converts the results. */
import {
  DeleteRangeResponse,
  KVDefinition,
  type RangeRequest,
  RangeResponse,
  type TxnRequest,
  TxnResponse,
} from '../../../proto/gen/etcd/kv.ts';
import { QuorateError } from '../../lib/quorate-error.ts';
import type { Member } from '../../member/member.ts';
import { isReadOnlyTxn } from '../../state/read-only-txn.ts';
import { deleteRangeToWire, headerOnly, putToWire, rangeToWire, txnToWire } from './kv-response.ts';
import { compactFrom, deleteRangeFrom, putFrom, rangeFrom, txnFrom, txnRequestShape } from './kv-request.ts';
import {
  estimateKvBytes,
  bytesOfOps,
  encodeLargeDeleteRange,
  encodeLargeRange,
  encodeLargeTxn,
  needsSlices,
  needsSlicesOfWrite,
} from './large-response.ts';
import type { CallContext, UnaryCalls } from '../call/unary-calls.ts';
import { encodeMessage } from '../framing/codec.ts';

export interface KvLimits {
  /** The maximum encoded size of a write request. */
  readonly maxRequestBytes: number;
  /** The maximum number of compares, or of operations in one branch, in a transaction. */
  readonly maxTxnOps: number;
}

export function serveKv(calls: UnaryCalls, member: Member, limits: KvLimits): void {
  const { range, put, deleteRange, txn, compact } = KVDefinition.methods;

  const serveRange = async (request: RangeRequest, context: CallContext) => {
    const { valueBytesMax, options } = context;
    const query = rangeFrom(request);
    const result = await member.range(valueBytesMax === undefined ? query : { valueBytesMax, ...query }, options);
    const bytes = estimateKvBytes(result.kvs);
    if (!needsSlices(bytes)) return encodeMessage(RangeResponse, rangeToWire(result));
    context.reserve(bytes);
    return encodeLargeRange(result, context);
  };
  calls.serve(KVDefinition, range, serveRange, { isForLearners: ({ serializable }) => serializable });

  calls.serve(KVDefinition, put, async (request, context) => {
    const command = putFrom(request);
    assertFits(context, limits);
    return putToWire(await member.put(command, context.options));
  });

  calls.serve(KVDefinition, deleteRange, async (request, context) => {
    const command = deleteRangeFrom(request);
    assertFits(context, limits);
    const result = await member.deleteRange(command, context.options);
    const isLarge = needsSlicesOfWrite(estimateKvBytes(result.prevKvs));
    return isLarge
      ? encodeLargeDeleteRange(result, context)
      : encodeMessage(DeleteRangeResponse, deleteRangeToWire(result));
  });

  const serveTxn = async (request: TxnRequest, context: CallContext) => {
    const command = txnFrom(request, limits.maxTxnOps, member.recoveryRevision);
    const isRead = isReadOnlyTxn(command);
    if (!isRead) assertFits(context, limits);
    const result = await member.txn(command, context.options);
    const bytes = bytesOfOps(result.results);
    if (!(isRead ? needsSlices(bytes) : needsSlicesOfWrite(bytes)))
      return encodeMessage(TxnResponse, txnToWire(result));
    // Reserve response memory only for reads. A write is already applied and must not fail with TOO_MANY_REQUESTS.
    if (isRead) context.reserve(bytes);
    return encodeLargeTxn(result, context);
  };
  calls.serve(KVDefinition, txn, serveTxn, { shape: txnRequestShape });

  calls.serve(KVDefinition, compact, async (request, context) => {
    const options = request.physical ? context.abortable() : context.options;
    return headerOnly(await member.compact(compactFrom(request), request.physical, options));
  });
}

/** Throws REQUEST_TOO_LARGE for an oversized write. Reads do not enter the log, so only the transport limits them. */
export function assertFits({ requestBytes }: Pick<CallContext, 'requestBytes'>, { maxRequestBytes }: KvLimits): void {
  if (requestBytes <= maxRequestBytes) return;
  throw new QuorateError('REQUEST_TOO_LARGE', `${requestBytes} bytes, at most ${maxRequestBytes}`);
}
