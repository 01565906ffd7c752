/** Derives the operation and target of an encoded request, for tracing. It never exposes keys. */
import { ByteReader } from './byte-reader.ts';
import { DELIMITED } from './byte-writer.ts';
import type { Request, RequestKind } from './request.ts';

/** The operation that a request trace reports, named after the client method that sends the request. */
export type RequestOperation =
  | 'get'
  | 'list'
  | 'put'
  | 'delete'
  | 'txn'
  | 'compact'
  | 'grant'
  | 'revoke'
  | 'info'
  | 'acquire'
  | 'release'
  | 'proclaim'
  | 'await';

export interface RequestSubject {
  readonly operation: RequestOperation;
  readonly target: 'key' | 'keys' | 'history' | 'lease' | 'lock';
  /** The number of operations in a transaction's success branch, or 1 for other requests. */
  readonly operations: number;
}

/** The traced operation and target of each request kind that can be described without decoding the request. */
const subjects: Readonly<Record<Exclude<RequestKind, 'range' | 'deleteRange' | 'txn'>, RequestSubject>> = {
  put: { operation: 'put', target: 'key', operations: 1 },
  compact: { operation: 'compact', target: 'history', operations: 1 },
  leaseGrant: { operation: 'grant', target: 'lease', operations: 1 },
  leaseRevoke: { operation: 'revoke', target: 'lease', operations: 1 },
  leaseTimeToLive: { operation: 'info', target: 'lease', operations: 1 },
  grantAcquire: { operation: 'acquire', target: 'lock', operations: 1 },
  grantRelease: { operation: 'release', target: 'lock', operations: 1 },
  grantProclaim: { operation: 'proclaim', target: 'lock', operations: 1 },
  grantAwait: { operation: 'await', target: 'lock', operations: 1 },
};

/** The tag of field 2, which is `range_end` in range and delete requests, and `success` in a TxnRequest. */
const SECOND_FIELD = 2 * 8 + DELIMITED;

export function subjectOf({ kind, body }: Pick<Request<unknown>, 'kind' | 'body'>): RequestSubject {
  switch (kind) {
    case 'range':
      if (secondFields(body) > 0) return { operation: 'list', target: 'keys', operations: 1 };
      return { operation: 'get', target: 'key', operations: 1 };
    case 'deleteRange':
      return { operation: 'delete', target: secondFields(body) > 0 ? 'keys' : 'key', operations: 1 };
    case 'txn':
      return { operation: 'txn', target: 'keys', operations: secondFields(body) };
    default:
      return subjects[kind];
  }
}

function secondFields(body: Buffer): number {
  const reader = new ByteReader(body);
  let count = 0;
  while (!reader.isAtEnd) {
    const tag = reader.tag();
    if (tag === SECOND_FIELD) count += 1;
    reader.skip(tag);
  }
  return count;
}
