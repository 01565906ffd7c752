/** Recognizes the errors with which an outage, rather than a fault of the work, ends a callback. */
import type { ClientState } from '../../calls/caller.js';
import { withCauses } from '../../core/lock-loss.js';
import { isInGrace } from '../../core/outage-options.js';
import { isUnavailable } from '../../core/quorate-error.js';

/** Returns whether `error`, or one of its causes, shows that this client cannot reach a serving cluster. */
export function isUnreachable({ state }: { readonly state: () => ClientState }, error: unknown): boolean {
  return withCauses(error).some(
    (cause) =>
      isInGrace(cause) || (isUnavailable(cause) && (cause.code !== 'DEADLINE_EXCEEDED' || state() !== 'connected')),
  );
}
