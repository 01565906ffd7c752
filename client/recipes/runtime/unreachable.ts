/** Recognizes the errors with which an outage, rather than a fault of the work, ends a callback. */
import type { Lease } from '../../api/lease.js';
import type { ClientState } from '../../calls/caller.js';
import { withCauses } from '../../core/lock-loss.js';
import { isInGrace } from '../../core/outage-options.js';
import { isUnavailable } from '../../core/quorate-error.js';

/** Returns whether `error` or a cause is due to an outage of this client, and not to overload or to another client. */
export function isUnreachable({ state }: { readonly state: () => ClientState }, lease: Lease, error: unknown): boolean {
  const isConnected = state() === 'connected';
  if (isConnected && !lease.isInGrace) return false;
  return withCauses(error).some(
    (cause) => isInGrace(cause) || (isUnavailable(cause) && (cause.code !== 'DEADLINE_EXCEEDED' || !isConnected)),
  );
}
