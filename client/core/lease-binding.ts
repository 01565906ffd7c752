/**
 * Binds a lease with `releaseOnDisconnect` to the current keepalive stream. That takes two renewals: the first fetches
 * the leader's epoch for the lease, and the second repeats it. A stream on which no member has responded therefore
 * cannot end the lease.
 */

/** `unsupported`: the cluster has renewed the lease, but will ignore a disconnect. `pending`: another renewal is needed. */
export type BindingState = 'pending' | 'bound' | 'unsupported';

/** The binding in one renewal. The published types must not import the generated type. */
export interface BindingFields {
  readonly graceMs: number;
  readonly sequence: bigint;
  readonly epoch: string;
}

export class LeaseBinding {
  readonly graceMs: number;
  #sequence = 0n;
  #epoch = '';
  /** The epochs of the renewals that have no response yet, oldest first. */
  #sentEpochs: string[] = [];

  constructor(graceMs: number) {
    this.graceMs = graceMs;
  }

  /** Whether the cluster may start the grace period if the current stream breaks. */
  get mayBeBound(): boolean {
    return this.#epoch !== '';
  }

  /** Returns the fields for the next renewal. */
  next(): BindingFields {
    this.#sequence += 1n;
    this.#sentEpochs.push(this.#epoch);
    return { graceMs: this.graceMs, sequence: this.#sequence, epoch: this.#epoch };
  }

  /** Takes the epoch from the response to the oldest pending renewal. */
  answered(epoch: string | undefined): BindingState {
    const sentEpoch = this.#sentEpochs.shift();
    this.#epoch = epoch ?? '';
    if (epoch === undefined) return 'unsupported';
    return epoch === sentEpoch ? 'bound' : 'pending';
  }

  streamLost(): void {
    this.#epoch = '';
    this.#sentEpochs = [];
  }
}
