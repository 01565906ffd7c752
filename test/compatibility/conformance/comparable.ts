/**
 * Reduces a response to the parts in which Quorate and etcd must agree. It drops the IDs and term in the header, a
 * lease's remaining TTL, and the order of keys that sort equally, which etcd leaves unspecified.
 */
import { isDeepStrictEqual } from 'node:util';
import type {
  RangeRequest,
  RangeResponse,
  RequestOp,
  ResponseOp,
  TxnRequest,
  TxnResponse,
} from '../../../proto/gen/etcd/kv.ts';
import type { LeaseTimeToLiveResponse } from '../../../proto/gen/etcd/lease.ts';
import type { Answer, Call, Response } from './call.ts';

/** Go's sort is stable only up to this many elements, for which it uses insertion sort. */
const stableSortMax = 12n;

type KeyValue = RangeResponse['kvs'][number];

export function areEqual(call: Call, expected: Answer, actual: Answer): boolean {
  return isDeepStrictEqual(comparable(call, expected), comparable(call, actual));
}

export function comparable(call: Call, answer: Answer): unknown {
  if (!answer.ok) return { ...answer, text: comparableText(answer.text) };
  const { response } = answer;
  return { ...comparableBody(call, response), header: comparableHeader(response) };
}

/**
 * Normalizes the error for an oversized message. The two gRPC libraries word it differently, but the sizes must agree.
 */
function comparableText(text: string): string {
  const sizes = /^(?:grpc: r|R)eceived message larger than max \((\d+) vs\.? (\d+)\)$/.exec(text);
  return sizes === null ? text : `message larger than max: ${sizes[1]} of ${sizes[2]}`;
}

function comparableHeader({ message: { header } }: Response): unknown {
  return header === undefined ? 'no header' : { revision: header.revision };
}

function comparableBody(call: Call, response: Response): object {
  if (call.kind === 'range' && response.kind === 'range') return comparableRange(call.request, response.message);
  if (call.kind === 'txn' && response.kind === 'txn') return comparableTxn(call.request, response.message);
  if (response.kind === 'leaseTimeToLive') return comparableTimeToLive(response.message);
  return response.message;
}

/** Normalizes a TimeToLive response. The remaining TTL depends on timing and restarts, and the keys are unordered. */
function comparableTimeToLive(response: LeaseTimeToLiveResponse): object {
  const keys = response.keys.map((key) => key.toString('latin1')).toSorted();
  return { ...response, TTL: response.TTL < 0n ? 'none' : response.TTL <= response.grantedTTL, keys };
}

function comparableTxn(request: TxnRequest, response: TxnResponse): object {
  const ops = response.succeeded ? request.success : request.failure;
  return { ...response, responses: response.responses.map((result, index) => comparableOp(ops[index], result)) };
}

function comparableOp(op: RequestOp | undefined, result: ResponseOp): unknown {
  const request = op?.request;
  const response = result.response;
  if (request?.$case === 'requestRange' && response?.$case === 'responseRange') {
    return { range: comparableRange(request.value, response.value) };
  }
  if (request?.$case === 'requestTxn' && response?.$case === 'responseTxn') {
    return { txn: comparableTxn(request.value, response.value) };
  }
  return result;
}

function comparableRange(request: RangeRequest, response: RangeResponse): object {
  if (request.sortTarget === 0 || response.count <= stableSortMax) return response;
  return { ...response, kvs: tieGroups(request, response) };
}

/**
 * Groups keys that sort equally, each group in key order. A group that the limit may have cut is reduced to its length.
 */
function tieGroups(request: RangeRequest, response: RangeResponse): readonly unknown[] {
  const groups: { readonly sortKey: unknown; readonly kvs: KeyValue[] }[] = [];
  for (const kv of response.kvs) {
    const sortKey = sortKeyOf(request, kv);
    const last = groups.at(-1);
    if (last !== undefined && isDeepStrictEqual(last.sortKey, sortKey)) last.kvs.push(kv);
    else groups.push({ sortKey, kvs: [kv] });
  }
  return groups.map(({ sortKey, kvs }, index) => {
    const isCut = response.more && index === groups.length - 1;
    return { sortKey, kvs: isCut ? kvs.length : kvs.toSorted((a, b) => Buffer.compare(a.key, b.key)) };
  });
}

function sortKeyOf(request: RangeRequest, kv: KeyValue): unknown {
  switch (request.sortTarget) {
    case 1:
      return kv.version;
    case 2:
      return kv.createRevision;
    case 3:
      return kv.modRevision;
    default:
      return request.keysOnly ? 'not in the answer' : kv.value;
  }
}
