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

  /** Returns whether the leader or the term has changed. */
  update({ leaderId, term, clientUrls, memberUrls }: Leadership): boolean {
    this.#rotation.learn(memberUrls.map(addressOf));
    this.#address = this.#rotation.prefer(clientUrls.map(addressOf));
    if (term < this.#term || (term === this.#term && leaderId === this.#id)) return false;
    this.#term = term;
    this.#id = leaderId;
    this.#onEvent({ kind: 'leaderChanged', leader: this.#address ?? clientUrls[0], term });
    return true;
  }
}

/** The delay before the client retries connecting to the leader. It doubles after each failure. */
const MISSED_MS = 1_000;
const MISSED_MS_MAX = 60_000;

/** Retries the move to a leader that the client could not use, because writes through a follower take an extra hop. */
export class LeaderRetry {
  readonly #clock: Clock;
  readonly #retry: () => void;
  #timer: Timer | undefined;
  #misses = 0;

  constructor(clock: Clock, retry: () => void) {
    this.#clock = clock;
    this.#retry = retry;
  }

  /** Schedules a retry, with exponential backoff. */
  missed(): void {
    this.#timer?.cancel();
    this.#timer = this.#clock.setTimer(this.#retry, Math.min(MISSED_MS_MAX, MISSED_MS * 2 ** this.#misses));
    this.#misses += 1;
  }

  /** Cancels the retry and resets the backoff. */
  reset(): void {
    this.#timer?.cancel();
    this.#misses = 0;
  }
}
