/** The options of a lease, parsed once. */
import { type DisconnectOptions, reconnectMsOf } from './disconnect-options.ts';
import { checkTtl } from './durations.ts';
import { outageGraceOf, type OutageOptions } from './outage-options.ts';

export interface LeaseTerms {
  readonly ttl: number;
  /** With `releaseOnDisconnect`, the time within which a client must renew after its connection has closed. */
  readonly reconnectMs?: number | undefined;
  readonly outageGraceMs?: number | undefined;
}

/** The default TTL of a recipe's lease. */
export const TTL_MS = 10_000;

/** Throws INVALID_ARGUMENT. */
export function leaseTermsOf(
  options: DisconnectOptions & OutageOptions & { readonly ttl?: number | undefined },
): LeaseTerms {
  const { ttl = TTL_MS } = options;
  checkTtl('ttl', ttl);
  return { ttl, reconnectMs: reconnectMsOf(options), outageGraceMs: outageGraceOf(options) };
}

/** Returns the options of `lease.grant` that have these terms. */
export function grantOptionsOf(terms: LeaseTerms): DisconnectOptions & OutageOptions & { readonly ttl: number } {
  const { ttl, reconnectMs: grace, outageGraceMs } = terms;
  return { ttl, outageGrace: outageGraceMs, ...(grace !== undefined && { releaseOnDisconnect: { grace } }) };
}
