import { QuorateError } from '../../core/quorate-error.js';
import { codeOfFailure, faultOf } from '../call-faults.js';
import type { ExchangeEnd } from './exchange.js';

/** The protocol that the cluster supports: Quorate's session stream, or only etcd's unary RPCs (`plain`). */
export type Protocol = 'session' | 'plain';

/** Interprets a failure of the first session stream: the protocol to use, a fatal error, or undefined to try again. */
export function detectProtocol(end: ExchangeEnd): Protocol | QuorateError | undefined {
  if (end.kind === 'status') {
    const { code, detail } = faultOf(end.status);
    if (code === 'UNIMPLEMENTED') return 'plain';
    const isRefused = code === 'PERMISSION_DENIED' || code === 'AUTHENTICATION_FAILED';
    return isRefused ? new QuorateError(code, { detail }) : undefined;
  }
  if (end.kind !== 'goodbye' || end.refusal.retryable || end.refusal.outcome === 'unknown') return undefined;
  const { code, detail } = codeOfFailure(end.refusal);
  return new QuorateError(code, { detail });
}
