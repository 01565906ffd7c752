/**
 * The timeout for a member's Welcome frame. Opening a session is a Raft write, which may have to wait for an election.
 * The timeout doubles each time that all members in turn have exceeded it, because then the whole cluster is slow.
 */
const HANDSHAKE_MS = 3_000;
const HANDSHAKE_MS_MAX = 24_000;

export class HandshakeTimeout {
  /** Returns the number of members that the client can try. */
  readonly #members: () => number;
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
