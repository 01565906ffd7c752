/** Shows the progress of a batch of runs on stderr. On a terminal it rewrites one line; otherwise it appends lines. */
import type { Totals } from './report-totals.ts';

const TERMINAL_MS = 1_000;
/** Update interval when stderr is not a terminal. */
const LOG_MS = 10_000;
const CLEAR = '\r\u001B[K';

export class Progress {
  readonly #totals: Totals;
  readonly #startedAt = performance.now();
  readonly #timer: NodeJS.Timeout;
  readonly #isTerminal = process.stderr.isTTY;

  constructor(totals: Totals) {
    this.#totals = totals;
    this.#timer = setInterval(() => this.#show(), this.#isTerminal ? TERMINAL_MS : LOG_MS);
  }

  /** Real time since this object was created. */
  get realMs(): number {
    return performance.now() - this.#startedAt;
  }

  /** Clears the progress line and prints `line` to stdout. */
  print(line: string): void {
    this.#clear();
    console.log(line);
  }

  /** Clears the progress line and prints `line` to stderr. */
  printError(line: string): void {
    this.#clear();
    console.error(line);
  }

  end(): void {
    clearInterval(this.#timer);
    this.#clear();
  }

  #show(): void {
    const line = this.#totals.progress(this.realMs);
    process.stderr.write(this.#isTerminal ? `${CLEAR}${line}` : `${line}\n`);
  }

  #clear(): void {
    if (this.#isTerminal) process.stderr.write(CLEAR);
  }
}
