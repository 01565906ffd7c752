/**
 * Classifies gRPC errors for the history. A call is `failed` only if it definitely did not and will not take effect,
 * and `unknown` (indeterminate) otherwise. A wrong `failed` causes false alarms in the checkers, and too many `unknown`
 * outcomes weaken them.
 */
import { type ServiceError, status } from '@grpc/grpc-js';

export class CallError extends Error {
  override readonly name = 'CallError';
  readonly outcome: 'failed' | 'unknown';
  readonly code: number;
  readonly text: string;

  constructor(outcome: 'failed' | 'unknown', code: number, text: string) {
    super(`${status[code] ?? code}: ${text}`);
    this.outcome = outcome;
    this.code = code;
    this.text = text;
  }
}

/** The trailer in which Quorate sends its own error code. Every code except OUTCOME_UNKNOWN is a definite failure. */
const codeTrailer = 'quorate-code';
const unknownCode = 'OUTCOME_UNKNOWN';

/** etcd's errors that occur before a request is proposed, apart from validation errors. */
const refusals = ['etcdserver: too many requests', 'etcdserver: no leader', 'raft proposal dropped'];
const badInput: readonly number[] = [status.INVALID_ARGUMENT, status.FAILED_PRECONDITION, status.OUT_OF_RANGE];

export type CallFault = Pick<ServiceError, 'code' | 'details' | 'metadata'>;

export function outcomeOf({ code, details, metadata }: CallFault): 'failed' | 'unknown' {
  const [named] = metadata.get(codeTrailer);
  if (named !== undefined) return named === unknownCode ? 'unknown' : 'failed';
  if (wasNeverSent(code, details) || refusals.includes(details)) return 'failed';
  return badInput.includes(code) && details.startsWith('etcdserver: ') ? 'failed' : 'unknown';
}

/** Recognizes the errors that grpc-js returns when it never had a connection to send the call on. */
function wasNeverSent(code: number, details: string): boolean {
  if (code === status.UNAVAILABLE) return details.startsWith('No connection established');
  return code === status.DEADLINE_EXCEEDED && details.includes('Waiting for LB pick');
}
