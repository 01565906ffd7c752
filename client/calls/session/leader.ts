import { addressOf } from '../../core/endpoints.js';
import type { MemberRotation } from '../../core/member-rotation.js';
import type { Clock, Timer } from '../../lib/clock.js';
import type { Leadership } from '../../wire/server-frames.js';
import type { CallerEvent } from '../caller.js';

/** Tracks the leader that the members last reported, and emits `leaderChanged` events. */
export class KnownLeader {
  readonly #rotation: Pick<MemberRotation, 'learn' | 'prefer'>;
  readonly #onEvent: (event: CallerEvent) => void;
  #term = 0;
  #id = 0n;
  #address: string | undefined;

  constructor(rotation: Pick<MemberRotation, 'learn' | 'prefer'>, onEvent: (event: CallerEvent) => void) {
    this.#rotation = rotation;
    this.#onEvent = onEvent;
  }

  /** The leader's client address. Undefined without a leader, or if the client does not use it, as behind a proxy. */
  get address(): string | undefined {
    return this.#address;
  }

  update({ leaderId, term, clientUrls, memberUrls }: Leadership): void {
    this.#rotation.learn(memberUrls.map(addressOf));
    this.#address = this.#rotation.prefer(clientUrls.map(addressOf));
    if (term < this.#term || (term === this.#term && leaderId === this.#id)) return;
    this.#term = term;
    this.#id = leaderId;
    this.#onEvent({ kind: 'leaderChanged', leader: this.#address ?? clientUrls[0], term });
  }
}

/** How long the client stays with a member that has no leader: three default election timeouts. */
const LEADERLESS_MS = 3_000;
/** The delay before the client retries connecting to the leader. It doubles after each failure. */
const MISSED_MS = 1_000;
const MISSED_MS_MAX = 60_000;

/**
 * Decides when a client that is not connected to the leader tries another member. The client leaves a member that has
 * no leader, because that member may be partitioned or removed. It also keeps retrying a leader that it could not
 * reach, because writes through a follower take an extra hop.
 */
export class LeaderTimeout {
  readonly #clock: Clock;
  readonly #onTimeout: () => void;
  #timer: Timer | undefined;
  #hasLeader = true;
  #misses = 0;

  /** `onTimeout` is called when it is time to try another member, repeatedly while the current member has no leader. */
  constructor(clock: Clock, onTimeout: () => void) {
    this.#clock = clock;
    this.#onTimeout = onTimeout;
  }

  /** Whether the connected member last reported a leader. */
  get hasLeader(): boolean {
    return this.#hasLeader;
  }

  /** Records whether the connected member has a leader. If not, starts the timer for trying another member. */
  update(hasLeader: boolean): void {
    this.stop();
    this.#hasLeader = hasLeader;
    this.#misses = 0;
    if (!hasLeader) this.#wait(LEADERLESS_MS);
  }

  /** Schedules a retry, with exponential backoff, after the client failed to move its session stream to the leader. */
  missed(): void {
    if (!this.#hasLeader) return;
    this.#wait(Math.min(MISSED_MS_MAX, MISSED_MS * 2 ** this.#misses));
    this.#misses += 1;
  }

  stop(): void {
    this.#timer?.cancel();
  }

  #wait(ms: number): void {
    this.stop();
    this.#timer = this.#clock.setTimer(() => {
      if (!this.#hasLeader) this.#wait(LEADERLESS_MS);
      this.#onTimeout();
    }, ms);
  }
}
