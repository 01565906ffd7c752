/**
 * Confirms a lease with `outageGrace` after a lapse: a TTL or a disconnect's grace period without a renewal. The next
 * renewal proves only the lease. A steal or a forced release leaves the lease alive, so the cluster must also check each
 * token on it.
 */
import type { CallOptions } from '../calls/caller.ts';
import { retryLoop } from '../calls/retry-loop.ts';
import type { HeldLease } from '../calls/stream/kept-lease.ts';
import { isQuorateError, isUnavailable, messageOf, QuorateError } from '../core/quorate-error.ts';
import { type AwaitFields, grantAwait } from '../wire/grant-wire.ts';
import type { Guard } from '../wire/txn-wire.ts';
import type { RevokerDeps } from './lease-revoker.ts';

/** Identifies a lock by its acquire request, or a job or partition by its keys. */
export type Held =
  Required<Pick<AwaitFields, 'attempt' | 'name' | 'change' | 'token'>> | { readonly guards: readonly Guard[] };

/** A lock, job or partition on a lease. */
export type Holding = Held & {
  /** Called if the cluster no longer has the holding, or with the `failure` that has prevented the check. */
  onLost(failure: string | undefined): void;
};

/** Returns whether the cluster still has `held`. Rejects for a lock whose request remains without its token. */
export async function isStillHeld(
  { caller, requests }: Pick<RevokerDeps, 'caller' | 'requests'>,
  held: Held,
  options: CallOptions,
): Promise<boolean> {
  const passes = async (guards: readonly Guard[]): Promise<boolean> =>
    (await caller.call(requests.guardedTxn(guards, [], [], []), options)) !== undefined;
  if ('guards' in held) return passes(held.guards);
  // A holder may lack the read permission for the guard. An empty transaction also brings the member up to date.
  const isCurrent = await passes([held]).catch((error: unknown) => {
    if (isQuorateError(error, 'PERMISSION_DENIED')) return passes([]);
    throw error;
  });
  try {
    // After a rollback, the token can belong to another request.
    const { isRolledBack, token } = await caller.call(grantAwait({ ...held, until: 'granted' }), options);
    if (isRolledBack === true || token === 0)
      throw new QuorateError('GRANT_LOST', { detail: `the lock's request no longer has the token ${held.token}` });
    return isCurrent;
  } catch (error) {
    if (isQuorateError(error, 'GRANT_NOT_FOUND')) return false;
    throw error;
  }
}

export type GraceTerms = Pick<OutageGrace, 'ms' | 'isStored'>;

export class OutageGrace {
  readonly ms: number;
  /** Whether the cluster has stored the grace, so that its leader waits for this client. */
  readonly isStored: boolean;
  readonly #deps: RevokerDeps;
  readonly #kept: HeldLease;
  readonly #signal: AbortSignal;
  /** Each holding, with the number of lapses after which it was last checked. */
  readonly #holdings = new Map<Holding, number>();
  #confirmedLapses = 0;
  #isConfirming = false;

  /** `signal` aborts when the lease ends. */
  constructor(deps: RevokerDeps, kept: HeldLease, { ms, isStored }: GraceTerms, signal: AbortSignal) {
    this.isStored = isStored;
    this.ms = ms;
    this.#deps = deps;
    this.#kept = kept;
    this.#signal = signal;
  }

  /** Whether all holdings have been checked since the last lapse. */
  get isConfirmed(): boolean {
    return this.#confirmedLapses === this.#kept.lapses;
  }

  /** The longest time until the lease is either renewed or lost. */
  get waitMs(): number {
    return this.#kept.ttlMs + this.ms;
  }

  /** Has `holding` checked after each lapse, until the returned function is called. */
  add(holding: Holding): () => void {
    this.#holdings.set(holding, 0);
    return () => void this.#holdings.delete(holding);
  }

  /** Checks the holdings if a lapse requires that, and then calls `onConfirmed`. Never rejects. */
  async confirm(onConfirmed: () => void): Promise<void> {
    if (this.#isConfirming || this.isConfirmed) return;
    this.#isConfirming = true;
    while (!this.isConfirmed) {
      const { lapses } = this.#kept;
      const due = [...this.#holdings].filter(([, checked]) => checked < lapses);
      if (due.length === 0) this.#confirmedLapses = lapses;
      else await Promise.all(due.map(([holding]) => this.#check(holding, lapses)));
    }
    this.#isConfirming = false;
    onConfirmed();
  }

  async #check(holding: Holding, lapses: number): Promise<void> {
    this.#holdings.set(holding, lapses);
    const options = { signal: this.#signal, timeout: this.waitMs };
    const retryIf = (error: QuorateError): boolean => error.retryable || isUnavailable(error);
    let failure: string | undefined;
    try {
      if (await retryLoop(this.#deps, { ...options, retryIf }, () => isStillHeld(this.#deps, holding, options))) return;
    } catch (error) {
      failure = `the cluster has not confirmed the token after an outage: ${messageOf(error)}`;
    }
    if (this.#holdings.delete(holding) && !this.#signal.aborted) holding.onLost(failure);
  }
}
