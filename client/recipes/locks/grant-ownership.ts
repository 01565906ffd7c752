import type { Owned, SupervisorDeps } from '../supervision/owned.ts';
import type { Grant } from './grant.ts';

/** Describes `grant` to `supervise`. A recipe that builds on a lock replaces the fields in which it differs. */
export function ownedGrant(deps: SupervisorDeps, grant: Grant): Owned {
  return {
    deps,
    lease: grant.heldOn,
    handle: grant,
    lock: grant,
    describe: () => `the lock ${grant.label}`,
    identify: () => ({ kind: 'lock-stalled', name: grant.firstName, token: grant.token }),
    observe: (listener) => grant.observe(listener),
    hasUsedStop: () => grant.hasUsedStop,
    canStall: () => grant.canForfeit,
    requestStop: (reason) => grant.requestStop(reason),
    forfeit: (detail) => grant.forfeit(detail),
    abortSignals: () => grant.abortAfterFailure(),
  };
}
