/** The option `outageGrace`, which leases, locks and workers share. */
import { nextSerial, withOrigin } from './error-origin.ts';
import { checkInteger } from './numbers.ts';
import { QuorateError } from './quorate-error.ts';

/** The option that lets fenced work continue while the cluster is unreachable. */
export interface OutageOptions {
  /**
   * For how many milliseconds after its TTL an unrenewed lease is at risk instead of lost, up to a day. Meanwhile, no
   * signal aborts and fenced writes continue, but `assertHeld` throws, because another process may have taken over. Use
   * it only for fenced or idempotent work. With `releaseOnDisconnect`, it starts at the earliest takeover instead, about
   * 1 s after the last renewal. Default: 0.
   */
  readonly outageGrace?: number | undefined;
}

const OUTAGE_GRACE_MS_MAX = 86_400_000;
/** A global symbol, because a fence can come from another copy of this package. */
const IN_GRACE = Symbol.for('@quorate/client/in-outage-grace');

/** Returns the outage grace in milliseconds, or undefined if the option is off. Throws INVALID_ARGUMENT. */
export function outageGraceOf({ outageGrace }: OutageOptions): number | undefined {
  if (outageGrace === undefined || outageGrace === 0) return undefined;
  checkInteger('outageGrace, in milliseconds,', outageGrace, 0, OUTAGE_GRACE_MS_MAX);
  return outageGrace;
}

/** Returns the LEASE_AT_RISK error of a lease in its outage grace. */
export function inGrace(lease: string): QuorateError {
  return withOrigin(atRisk(lease, 'is in its outageGrace'), { kind: 'unavailable', serial: nextSerial(), lease });
}

/** Like `inGrace`, for a lease with `releaseOnDisconnect` that is at risk only because its renewal is late. */
export function renewedLate(lease: string): QuorateError {
  const error = atRisk(lease, 'has releaseOnDisconnect and no recent renewal');
  return withOrigin(error, { kind: 'lateRenewal', serial: nextSerial() });
}

function atRisk(lease: string, cause: string): QuorateError {
  const detail = `lease ${lease} ${cause}, so another process may have taken over; whenHeld(lock) waits for the cluster`;
  return Object.defineProperty(new QuorateError('LEASE_AT_RISK', { detail }), IN_GRACE, {});
}

/** Returns whether `error` comes from `inGrace` or `renewedLate`. */
export function isInGrace(error: unknown): boolean {
  return IN_GRACE in Object(error);
}

/** Like `owner.assertHeld()`, but passes during the outage grace. It suits writes whose receiver checks the token. */
export function assertNotLost(owner: { assertHeld(): void }): void {
  try {
    owner.assertHeld();
  } catch (error) {
    if (!isInGrace(error)) throw error;
  }
}
