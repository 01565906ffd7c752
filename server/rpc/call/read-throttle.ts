/**
 * How fast requests are read from callers that send thousands at once: no faster than this member answers them. What is not read yet costs
 * it nothing, and makes nobody wait who asks for little.
 */
import { performance } from 'node:perf_hooks';
import type { Clock } from '../../lib/clock.js';
import { nextTurn } from './time-slices.js';

/** Calls of one caller that wait for the cluster. Each one more makes a turn of a busy member longer. */
const OPEN_MAX = 64;
/** A member that had nothing to do for so long waits for a disk or for other members. It takes more, if only to refuse them in time. */
const IDLE_MS = 10;
/** A member that is never idle reads on as well. */
const PATIENCE_MS = 250;
const LOOK_MS = 1;

export class Pace {
  readonly #clock: Pick<Clock, 'now' | 'setTimer'>;
  readonly #backlog: () => number;
  readonly #idleMs: () => number;

  /** `backlog`: how many requests wait for the cluster. `idleMs`: for how long this thread had nothing to do, all in all. */
  constructor(clock: Pick<Clock, 'now' | 'setTimer'>, backlog: () => number, idleMs: () => number = idleMsOfLoop) {
    this.#clock = clock;
    this.#backlog = backlog;
    this.#idleMs = idleMs;
  }

  /** Whether many calls of a caller wait for the cluster. `open`: its calls without an answer, whatever they wait for. */
  isBehind(open: number): boolean {
    return open > OPEN_MAX && this.#backlog() > OPEN_MAX;
  }

  /** Resolves after others had their turn: when few calls of the caller wait, or this member has time for more. */
  async caughtUp(open: () => number): Promise<void> {
    const until = this.#clock.now() + PATIENCE_MS;
    const idleUntil = this.#idleMs() + IDLE_MS;
    await nextTurn();
    while (this.isBehind(open()) && this.#idleMs() < idleUntil && this.#clock.now() < until) {
      await new Promise<void>((resolve) => this.#clock.setTimer(resolve, LOOK_MS));
    }
  }
}

function idleMsOfLoop(): number {
  return performance.eventLoopUtilization().idle;
}
