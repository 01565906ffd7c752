/**
 * How long a member may take to say welcome. It registers a session through the log, which may have to find a leader first. Where one
 * member after the other is late, all of them are slow: each round gives them twice as long.
 */
const HANDSHAKE_MS = 3_000;
const HANDSHAKE_MS_MAX = 24_000;

export class HandshakeTimeout {
  /** How many members there are to turn to. */
  readonly #members: () => number;
  /** Members in a row. */
  #consecutiveTimeouts = 0;

  constructor(members: () => number = () => Infinity) {
    this.#members = members;
  }

  get ms(): number {
    return Math.min(HANDSHAKE_MS_MAX, HANDSHAKE_MS * 2 ** Math.floor(this.#consecutiveTimeouts / this.#members()));
  }

  timedOut(): void {
    this.#consecutiveTimeouts += 1;
  }

  succeeded(): void {
    this.#consecutiveTimeouts = 0;
  }
}
