/** Statistics for the connection to each peer. */
import type { Clock } from '../lib/clock.ts';
import { exponentialBounds } from './histogram.ts';
import { Timings } from './timings.ts';

const ROUND_TRIP_SECONDS = exponentialBounds(0.0001, 2, 16);

export class PeerStats {
  /** Round-trip times of pings, which involve no disk I/O. */
  readonly roundTrips: Timings;
  /** The `clock.now()` of the last message from this peer, or undefined if there was none. */
  lastContactAt: number | undefined;
  sentBytes = 0;
  receivedBytes = 0;
  /** Number of times that a send failed or the peer was unreachable. */
  sendFailures = 0;
  /** Number of times that an established connection was lost. */
  disconnects = 0;
  /** Number of times that a message from the peer was rejected as invalid. */
  receiveFailures = 0;
  /** Counts of snapshot transfers to and from this peer. */
  readonly snapshots = { sent: 0, sendFailures: 0, received: 0, receiveFailures: 0 };

  constructor(clock: Pick<Clock, 'now'>) {
    this.roundTrips = new Timings(clock, ROUND_TRIP_SECONDS);
  }
}

export class PeerStatsTable {
  readonly #clock: Pick<Clock, 'now'>;
  readonly #peers = new Map<bigint, PeerStats>();

  constructor(clock: Pick<Clock, 'now'>) {
    this.#clock = clock;
  }

  /** Returns the stats of `peer`, creating them on first use. */
  of(peer: bigint): PeerStats {
    const known = this.#peers.get(peer);
    if (known !== undefined) return known;
    const stats = new PeerStats(this.#clock);
    this.#peers.set(peer, stats);
    return stats;
  }

  all(): ReadonlyMap<bigint, PeerStats> {
    return this.#peers;
  }

  /** Drops the stats of a removed member, so that it is not reported as disconnected. */
  forget(peer: bigint): void {
    this.#peers.delete(peer);
  }
}
