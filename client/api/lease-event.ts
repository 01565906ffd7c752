/** The lifecycle events of a client's leases, and the warnings that the client logs for them. */
import type { LeaseId } from '../core/ids.ts';

export type LeaseEvent =
  /** `ttlMs` is the TTL that the cluster granted, and `requestedMs` is the TTL that the caller passed. */
  | {
      readonly kind: 'leaseGranted';
      readonly lease: LeaseId;
      readonly ttlMs: number;
      readonly requestedMs: number;
    }
  | { readonly kind: 'leaseRenewed'; readonly lease: LeaseId; readonly remainingMs: number }
  /** `isDisconnected` is set if the grace period of `releaseOnDisconnect` has started. */
  | {
      readonly kind: 'leaseAtRisk';
      readonly lease: LeaseId;
      readonly remainingMs: number;
      readonly isDisconnected?: true;
      /** The lease's `outageGrace`, which starts after `remainingMs`. */
      readonly outageGraceMs?: number;
    }
  | { readonly kind: 'leaseLost'; readonly lease: LeaseId };

/** Returns the warning to log for a lease event, or undefined if the event needs none. */
export function leaseWarning(event: LeaseEvent): string | undefined {
  switch (event.kind) {
    case 'leaseGranted':
    case 'leaseRenewed':
      return undefined;
    case 'leaseAtRisk': {
      const cause = event.isDisconnected ? 'its connection broke' : 'its keepalive is overdue';
      const end = event.isDisconnected ? 'the grace period of releaseOnDisconnect ends' : 'it expires';
      const when = `in ${Math.round(event.remainingMs)} ms`;
      const grace = `its outageGrace of ${event.outageGraceMs} ms ${event.remainingMs > 0 ? `starts ${when}` : 'has started'}`;
      return `lease ${event.lease} is at risk: ${cause}, and ${event.outageGraceMs ? grace : `${end} ${when}`}`;
    }
    case 'leaseLost':
      return `lease ${event.lease} is lost: it expired in an outage or behind a blocked event loop, was revoked elsewhere, or the cluster was replaced. Its keys are deleted with it`;
  }
}
