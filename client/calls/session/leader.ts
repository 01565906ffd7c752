import { HEARTBEAT_MS } from '#common/heartbeats.js';
import { addressOf } from '../../core/endpoints.js';
import type { MemberRotation } from '../../core/member-rotation.js';
import type { Clock, Timer } from '../../lib/clock.js';
import type { Random } from '../../lib/random.js';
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
/** The clients of a member with many streams spread their moves from this many to thrice as many heartbeat intervals. */
const SPREAD_INTERVALS = 4;

/** Times the move of the session stream to the leader, because writes through a follower take an extra hop. */
export class LeaderMove {
  readonly #clock: Clock;
  readonly #random: Random;
  readonly #move: () => void;
  #timer: Timer | undefined;
  #misses = 0;

  constructor(clock: Clock, random: Random, move: () => void) {
    this.#random = random;
    this.#clock = clock;
    this.#move = move;
  }

  /**
   * Moves at once, unless the heartbeat interval shows that the member has many clients. Their moves would overload a new
   * leader just when leases must be renewed.
   */
  start(intervalMs = HEARTBEAT_MS): void {
    const earliestMs = Math.min(MISSED_MS_MAX, SPREAD_INTERVALS * (intervalMs - HEARTBEAT_MS));
    if (earliestMs <= 0) return this.#move();
    this.#timer?.cancel();
    this.#timer = this.#clock.setTimer(this.#move, earliestMs + this.#random.below(2 * earliestMs));
  }

  /** Schedules a retry, with exponential backoff. */
  missed(): void {
    this.#timer?.cancel();
    this.#timer = this.#clock.setTimer(this.#move, Math.min(MISSED_MS_MAX, MISSED_MS * 2 ** this.#misses));
    this.#misses += 1;
  }

  /** Cancels a scheduled move and resets the backoff. */
  reset(): void {
    this.#timer?.cancel();
    this.#misses = 0;
  }
}
