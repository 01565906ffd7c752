/** The numeric code of each gRPC status, and the HTTP status that etcd's gateway maps it to. */
import type { LocalStatus } from '../rpc/call/in-process.ts';

export type Failure = Omit<LocalStatus, 'wasSent'>;

export const statusCodes: Readonly<Record<LocalStatus['name'], { readonly code: number; readonly http: number }>> = {
  OK: { code: 0, http: 200 },
  CANCELLED: { code: 1, http: 408 },
  UNKNOWN: { code: 2, http: 500 },
  INVALID_ARGUMENT: { code: 3, http: 400 },
  DEADLINE_EXCEEDED: { code: 4, http: 504 },
  NOT_FOUND: { code: 5, http: 404 },
  ALREADY_EXISTS: { code: 6, http: 409 },
  PERMISSION_DENIED: { code: 7, http: 403 },
  RESOURCE_EXHAUSTED: { code: 8, http: 429 },
  FAILED_PRECONDITION: { code: 9, http: 412 },
  ABORTED: { code: 10, http: 409 },
  OUT_OF_RANGE: { code: 11, http: 400 },
  UNIMPLEMENTED: { code: 12, http: 501 },
  INTERNAL: { code: 13, http: 500 },
  UNAVAILABLE: { code: 14, http: 503 },
  DATA_LOSS: { code: 15, http: 500 },
  UNAUTHENTICATED: { code: 16, http: 401 },
};
