/**
 * Binds a lease with `releaseOnDisconnect` to one keepalive stream, or to a pair of them. That takes two renewals: the
 * first fetches the leader's epoch for the lease, and the second repeats it. A stream on which no member has responded
 * therefore cannot end the lease.
 *
 * The leader starts the grace period when all streams of its newest renewal have broken. Any renewal since the last
 * acknowledged one may be that renewal, so the client tracks them all.
 */
import { PAIR_MARK, WITNESS_MARK } from '../../common/binding-epoch.ts';

/** `unsupported`: the cluster has renewed the lease, but will ignore a disconnect. `pending`: another renewal is needed. */
export type BindingState = 'pending' | 'bound' | 'unsupported';

/** The binding in one renewal. The published types must not import the generated type. */
export interface BindingFields {
  readonly graceMs: number;
  readonly sequence: bigint;
  readonly epoch: string;
}

/** A renewal that binds the lease. */
interface Bond<Stream> {
  readonly sequence: bigint;
  readonly epoch: string;
  readonly streams: readonly Stream[];
}

export class LeaseBinding<Stream extends object> {
  readonly reconnectMs: number;
  readonly #needsWitness: boolean;
  #sequence = 0n;
  #acknowledged = 0n;
  /** The epoch in the response to the newest acknowledged renewal, or '' if it had none. */
  #epoch = '';
  /** Whether the last response on a stream had an epoch. */
  readonly #bindable = new WeakMap<Stream, boolean>();
  readonly #broken = new WeakSet<Stream>();
  /** The renewals that can still start the grace period, oldest first. Each acknowledgment removes the older ones. */
  #bonds: readonly Bond<Stream>[] = [];

  /** `needsWitness` is set for a lease with `outageGrace`. */
  constructor(reconnectMs: number, needsWitness = false) {
    this.#needsWitness = needsWitness;
    this.reconnectMs = reconnectMs;
  }

  /** Whether the leader can bind the lease to a pair of streams. */
  get allowsPair(): boolean {
    return this.#epoch.endsWith(PAIR_MARK);
  }

  /** Whether the leader may have started the grace period. */
  get isBroken(): boolean {
    return this.#bonds.some(({ streams }) => streams.every((stream) => this.#broken.has(stream)));
  }

  /** Returns whether a break of `stream` could contribute to a grace period. */
  dependsOn(stream: Stream): boolean {
    return this.#bonds.some(({ streams }) => streams.includes(stream));
  }

  /** Returns whether the lease needs a renewal now to be bound to `current`, the main and the spare stream. */
  isOutdated(current: readonly Stream[]): boolean {
    // Each renewal through a member that cannot bind the lease changes the epoch, so renewing at once would never end.
    if (!this.isBroken && current.some((stream) => this.#bindable.get(stream) === false)) return false;
    const streams = this.#choose(current);
    const last = this.#bonds.at(-1);
    // Without a stream to bind to, a renewal fetches the first epoch or releases the previous streams.
    if (streams.length === 0) return this.#sequence === (last?.sequence ?? 0n);
    if (last?.sequence !== this.#sequence || last.epoch !== this.#epoch) return true;
    return last.streams.length !== streams.length || streams.some((stream, at) => stream !== last.streams[at]);
  }

  /** Starts a renewal that binds the lease to `current`. Returns a function that gives its fields for each stream. */
  next(current: readonly Stream[]): (stream: Stream) => BindingFields {
    this.#sequence += 1n;
    const bond = { sequence: this.#sequence, epoch: this.#epoch, streams: this.#choose(current) };
    if (bond.streams.length > 0) this.#bonds = [...this.#bonds, bond];
    return (stream) => {
      const number = bond.streams.indexOf(stream) + 1;
      const epoch = bond.streams.length > 1 ? `${bond.epoch}${number}` : bond.epoch;
      return { graceMs: this.reconnectMs, sequence: bond.sequence, epoch: number === 0 ? '' : epoch };
    };
  }

  /** Handles the response on `stream` to the renewal `sequence`. */
  answered(stream: Stream, sequence: bigint, offered: string | undefined): BindingState {
    const isUsable = !this.#needsWitness || offered?.includes(WITNESS_MARK) === true;
    const epoch = isUsable ? offered : undefined;
    this.#bindable.set(stream, epoch !== undefined);
    if (sequence < this.#acknowledged) return 'pending';
    this.#acknowledged = sequence;
    this.#epoch = epoch ?? '';
    this.#bonds = this.#bonds.filter((bond) => bond.sequence >= sequence);
    if (epoch === undefined) return 'unsupported';
    return this.#bonds.some((bond) => bond.sequence === sequence && bond.epoch === epoch) ? 'bound' : 'pending';
  }

  /** Records that the member behind `stream` may have seen a disconnect. */
  broke(stream: Stream): void {
    this.#broken.add(stream);
  }

  #choose(current: readonly Stream[]): readonly Stream[] {
    if (this.#epoch === '') return [];
    return current.filter((stream) => this.#bindable.get(stream)).slice(0, this.allowsPair ? 2 : 1);
  }
}
