/**
 * How long a member may take to say welcome. It registers a session through the log, which may have to find a leader first. Where one
 * member after the other is late, all of them are slow: each round gives them twice as long.
 */
const WELCOME_MS = 3_000;
const WELCOME_MS_MAX = 24_000;

export class WelcomePatience {
  /** How many members there are to turn to. */
  readonly #members: () => number;
  /** Members in a row. */
  #lates = 0;

  constructor(members: () => number = () => Infinity) {
    this.#members = members;
  }

  get ms(): number {
    return Math.min(WELCOME_MS_MAX, WELCOME_MS * 2 ** Math.floor(this.#lates / this.#members()));
  }

  late(): void {
    this.#lates += 1;
  }

  welcomed(): void {
    this.#lates = 0;
  }
}
