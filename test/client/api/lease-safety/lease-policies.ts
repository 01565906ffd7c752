/** Policies that decide whether a lease is still valid: the real client's, and four with common bugs as controls. */
import type { Lease } from '../../../../client/index.ts';
import { monotonicMs } from '../../../harness/monotonic.ts';

export const policyNames = ['client', 'twiceTheTtl', 'onceAndAHalf', 'sinceTheReply', 'untilNotified'] as const;
export type PolicyName = (typeof policyNames)[number];

/** The state of a lease at its latest renewal response. */
interface Renewal {
  readonly repliedAt: number;
  /** The client's own deadline, which counts from when the renewal was sent. */
  readonly lostAt: number;
}

/** The fraction of the TTL that the client subtracts for clock drift. */
const DRIFT = 0.01;

export class LeasePolicies {
  readonly lease: Lease;
  #renewal: Renewal;

  constructor(lease: Lease) {
    this.lease = lease;
    this.#renewal = this.#now();
  }

  renewed(): void {
    this.#renewal = this.#now();
  }

  isValid(name: PolicyName, now: number): boolean {
    const { repliedAt, lostAt } = this.#renewal;
    const { lease } = this;
    switch (name) {
      case 'client':
        try {
          lease.assertAlive();
          return true;
        } catch {
          return false;
        }
      // The policy of the npm package etcd3.
      case 'twiceTheTtl':
        return now < repliedAt + 2 * lease.ttlMs;
      case 'onceAndAHalf':
        return now < lostAt + (0.5 + DRIFT) * lease.ttlMs;
      case 'sinceTheReply':
        return now < repliedAt + lease.ttlMs;
      case 'untilNotified':
        return !lease.signal.aborted;
    }
  }

  #now(): Renewal {
    const now = monotonicMs();
    return { repliedAt: now, lostAt: now + this.lease.remainingMs };
  }
}
