/**
 * Detects the pauses of this process while callbacks run: a blocked event loop, garbage collection or SIGSTOP. Node.js runs
 * overdue timers before it reads its sockets, so a pause can make a call to a healthy cluster time out.
 */
import type { CallTimeout } from '../../core/error-origin.ts';
import type { Clock, Timer } from '../../lib/clock.ts';

const SAMPLE_MS = 250;
/** A shorter gap between two samples is the ordinary load of a busy process. */
const PAUSE_MS_MIN = 1_000;
/** The number of recent pauses that are kept, because a callback can clean up for a while before it rethrows a timeout. */
const PAUSES_MAX = 16;

/** The times of the last sample before a pause, and of the first one after it. */
interface Pause {
  readonly startedAt: number;
  readonly endedAt: number;
}

export class PauseMonitor {
  readonly #pauses: Pause[] = [];
  #callbacks = 0;
  /** Undefined while no timer takes samples. */
  #sampledAt: number | undefined;
  #timer: Timer | undefined;
  #isClosed = false;

  /** Call `onCallbackEnded` once for each call of this method. */
  onCallbackStarted(clock: Clock): void {
    this.#callbacks += 1;
    if (this.#sampledAt !== undefined || this.#isClosed) return;
    this.#sampledAt = clock.now();
    this.#sampleLater(clock);
  }

  /** The timer stops only at its next sample, so that a series of short jobs shares it. */
  onCallbackEnded(): void {
    this.#callbacks -= 1;
  }

  /**
   * Returns whether a timeout has passed in a pause, or so soon after it that the call had no time to catch up: within the
   * length of the pause, and within half the timeout. A short pause therefore does not explain the end of a long wait.
   */
  explains({ failedAt, timeoutMs }: CallTimeout, now: number): boolean {
    // After a pause, the timer of the call can fire before that of this monitor.
    this.#sample(now);
    return this.#pauses.some(({ startedAt, endedAt }) => {
      const followsPause = failedAt >= startedAt + PAUSE_MS_MIN;
      const catchUpMs = Math.min(endedAt - startedAt, timeoutMs / 2);
      return followsPause && failedAt <= endedAt + catchUpMs;
    });
  }

  /** Stops the samples, also if a hung callback outlasts `client.close`. */
  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
    this.#sampledAt = undefined;
  }

  #sampleLater(clock: Clock): void {
    const onDue = (): void => {
      this.#sample(clock.now());
      if (this.#callbacks > 0) this.#sampleLater(clock);
      else this.#sampledAt = undefined;
    };
    this.#timer = clock.setTimer(onDue, SAMPLE_MS, { unref: true });
  }

  #sample(now: number): void {
    if (this.#sampledAt === undefined) return;
    if (now - this.#sampledAt >= PAUSE_MS_MIN) this.#pauses.push({ startedAt: this.#sampledAt, endedAt: now });
    if (this.#pauses.length > PAUSES_MAX) this.#pauses.shift();
    this.#sampledAt = now;
  }
}
