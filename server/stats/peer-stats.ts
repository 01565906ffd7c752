/** What is measured of the links to the other members, one by one. */
import type { Clock } from '../lib/clock.js';
import { growingBounds } from './histogram.js';
import { Timings } from './timings.js';

const ROUND_TRIP_SECONDS = growingBounds(0.0001, 2, 16);

export class PeerMeasure {
  /** A word and its echo, which waits for no disk. */
  readonly roundTrips: Timings;
  /** When this member last heard anything from it, by the clock of this process; undefined: never. */
  heardAt: number | undefined;
  sentBytes = 0;
  receivedBytes = 0;
  /** How often what was sent did not arrive, or the peer was not there. */
  sendFailures = 0;
  /** How often there was a connection and then there was none. */
  disconnects = 0;
  /** How often it was refused for what it said. */
  receiveFailures = 0;
  /** Whole states, for a member that is far behind. */
  readonly snapshots = { sent: 0, sendFailures: 0, received: 0, receiveFailures: 0 };

  constructor(clock: Pick<Clock, 'now'>) {
    this.roundTrips = new Timings(clock, ROUND_TRIP_SECONDS);
  }
}

export class PeerMeasures {
  readonly #clock: Pick<Clock, 'now'>;
  readonly #peers = new Map<bigint, PeerMeasure>();

  constructor(clock: Pick<Clock, 'now'>) {
    this.#clock = clock;
  }

  /** From the first question on, whether anything was measured or not. */
  of(peer: bigint): PeerMeasure {
    const known = this.#peers.get(peer);
    if (known !== undefined) return known;
    const measure = new PeerMeasure(this.#clock);
    this.#peers.set(peer, measure);
    return measure;
  }

  all(): ReadonlyMap<bigint, PeerMeasure> {
    return this.#peers;
  }

  /** Whoever is no member any more is not to be missed. */
  forget(peer: bigint): void {
    this.#peers.delete(peer);
  }
}
