import { addressOf } from '../../../common/endpoints.ts';
import { optionalPauseMs } from '../../core/backoff.ts';
import type { Timer } from '../../lib/clock.ts';
import type { Leadership } from '../../wire/server-frames.ts';
import type { CallerOptions } from '../caller.ts';
import type { ConnectionManager } from '../failover/connection-manager.ts';

interface LeaderMoveOptions extends Pick<CallerOptions, 'rotation' | 'load' | 'clock' | 'onEvent'> {
  readonly connections: ConnectionManager;
}

/** The move is less urgent than a failover, so clients spread it over this many times as long. */
const SPREAD_FACTOR = 4;

/** Times the move of the session stream to the leader, because writes through a follower take an extra hop. */
export class LeaderMove {
  readonly #options: LeaderMoveOptions;
  readonly #move: () => void;
  #term = 0;
  #leaderId = 0n;
  /** The leader's client address. Undefined without a leader, or if the client does not use it, as behind a proxy. */
  #address: string | undefined;
  #timer: Timer | undefined;
  #misses = 0;
  /** The first call from this time on starts the move. */
  #dueAt = Infinity;

  constructor(options: LeaderMoveOptions, moveTo: (address: string | undefined) => void) {
    this.#options = options;
    this.#move = () => (options.connections.isServed ? moveTo(this.#address) : this.missed());
  }

  /** Starts the move to a reported leader, and emits `leaderChanged`. `suspect` is a member that the session has left. */
  update({ leaderId, term, clientUrls, memberUrls }: Leadership, suspect?: string): void {
    const { rotation, load, clock, onEvent } = this.#options;
    rotation.learn(memberUrls.map(addressOf));
    this.#address = rotation.prefer(clientUrls.map(addressOf));
    if (term > this.#term || (term === this.#term && leaderId !== this.#leaderId)) {
      this.#term = term;
      this.#leaderId = leaderId;
      onEvent({ kind: 'leaderChanged', leader: this.#address ?? clientUrls[0], term });
      this.reset();
      load.reset(clock.now());
    }
    // Returning at once to a leader that the client has just left could move the session back and forth.
    if (suspect !== undefined && suspect === this.#address) this.missed();
    else this.#moveAfter(0);
  }

  /** Called when another cluster has replaced the client's, because its terms may be lower. */
  forgetTerm(): void {
    this.#term = 0;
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

  /**
   * Moves after `pauseMs`, unless the members are crowded. The moves of many clients would overload a new leader just
   * when leases must be renewed, so each moves later, and only if it makes calls.
   */
  #moveAfter(pauseMs: number): void {
    const { spreadMs, isCrowded } = this.#options.connections.policy;
    this.#timer?.cancel();
    if (isCrowded) this.#dueAt = this.#options.clock.now() + pauseMs + SPREAD_FACTOR * spreadMs;
    else if (pauseMs > 0) this.#timer = this.#options.clock.setTimer(this.#move, pauseMs);
    else this.#move();
  }
}
