/** IPC messages between the test and a lease-holding child process. Times are monotonic milliseconds. */
import type { PolicyName } from './lease-policies.ts';

export interface HolderConfig {
  readonly endpoints: readonly string[];
  readonly renewer: 'loop' | 'worker';
}

/**
 * When the holder checks its leases: `always`, even while it blocks the event loop; `whileRunning`, except during a
 * block; or `afterwards`, only at the end of the round, so that only the client's timers can detect a loss.
 */
export type CheckMode = 'always' | 'whileRunning' | 'afterwards';

export type ToHolder =
  | { readonly kind: 'grant'; readonly leases: number; readonly ttlMs: number; readonly checkMode: CheckMode }
  /** Starts a round: block the event loop for `blockMs`, and send the report after `roundMs`. */
  | { readonly kind: 'go'; readonly blockMs: number; readonly roundMs: number }
  /** Revokes the remaining leases. */
  | { readonly kind: 'release' }
  | { readonly kind: 'end' };

export type FromHolder =
  | { readonly kind: 'ready' }
  | { readonly kind: 'granted' }
  | { readonly kind: 'told'; readonly received: RoundReport }
  | { readonly kind: 'released' };

export interface RoundReport {
  readonly leases: readonly LeaseReport[];
  /** Sampled times at which the event loop was running. */
  readonly turns: Float64Array;
}

export interface LeaseReport {
  readonly id: string;
  readonly ttlMs: number;
  /** The time just before the grant request, which is the earliest possible start of the TTL. */
  readonly requestedAt: number;
  /** For each policy, the start times of the checks that found the lease valid. */
  readonly passes: Readonly<Record<PolicyName, Float64Array>>;
  /** When the lease's signal was aborted. */
  readonly signalledAt: number | undefined;
}
