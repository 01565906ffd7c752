import { optionalPauseMs } from '../../core/backoff.js';
import { addressOf } from '../../core/endpoints.js';
import type { MemberRotation } from '../../core/member-rotation.js';
import type { Clock, Timer } from '../../lib/clock.js';
import type { Leadership } from '../../wire/server-frames.js';
import type { CallerEvent } from '../caller.js';
import type { ConnectionManager } from '../failover/connection-manager.js';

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

/** The move is less urgent than a failover, so clients spread it over this many times as long. */
const SPREAD_FACTOR = 4;

/** Times the move of the session stream to the leader, because writes through a follower take an extra hop. */
export class LeaderMove {
  readonly #clock: Clock;
  readonly #connections: ConnectionManager;
  readonly #move: () => void;
  #timer: Timer | undefined;
  #misses = 0;
  /** The first call from this time on starts the move. */
  #dueAt = Infinity;

  constructor(clock: Clock, connections: ConnectionManager, move: () => void) {
    this.#connections = connections;
    this.#clock = clock;
    this.#move = () => (connections.isServed ? move() : this.missed());
  }

  /**
   * Moves at once, unless the members are crowded. The moves of many clients would overload a new leader just
   * when leases must be renewed, so each moves later, and only if it makes calls.
   */
  start(): void {
    this.#moveAfter(0);
  }

  called(now: number): void {
    if (now < this.#dueAt) return;
    this.#dueAt = Infinity;
    this.#move();
  }

  /** Schedules a retry, with exponential backoff. */
  missed(): void {
    this.#misses += 1;
    this.#moveAfter(optionalPauseMs(this.#misses));
  }

  /** Cancels a scheduled move and resets the backoff. */
  reset(): void {
    this.#timer?.cancel();
    this.#misses = 0;
    this.#dueAt = Infinity;
  }

  #moveAfter(pauseMs: number): void {
    const { spreadMs, isCrowded } = this.#connections.policy;
    this.#timer?.cancel();
    if (isCrowded) this.#dueAt = this.#clock.now() + pauseMs + SPREAD_FACTOR * spreadMs;
    else if (pauseMs > 0) this.#timer = this.#clock.setTimer(this.#move, pauseMs);
    else this.#move();
  }
}
