/** Retry pauses for startup steps that can wait indefinitely, such as for peers. A stop request aborts them. */
import { setTimeout as delay } from 'node:timers/promises';
import { FatalError } from '../host/exit-codes.ts';
import { orAborted } from '../lib/aborted.ts';
import type { Logger } from '../lib/logger.ts';

export interface WaitOptions {
  readonly logger: Logger;
  /** Aborts any wait during the member's startup. */
  readonly signal: AbortSignal | undefined;
}

/** Returns a log hint for a pod that waits for peers whose DNS names do not exist. */
export function podAdvice(joinsByItself: boolean, reasons: readonly string[]): { readonly advice?: string } {
  const isNowhere = joinsByItself && reasons.some((reason) => reason.includes('Name resolution failed'));
  return isNowhere
    ? {
        advice:
          'a StatefulSet starts the missing pods only with podManagementPolicy: Parallel and at least --bootstrap-size replicas. If these pods should not exist, set --bootstrap-start to its ordinals.start',
      }
    : {};
}

const LOG_INTERVAL_MS = 10_000;

export class StartupWait {
  readonly #retryMs: number;
  readonly #signal: AbortSignal | undefined;
  #loggedAt = -Infinity;

  constructor(retryMs: number, signal: AbortSignal | undefined) {
    this.#retryMs = retryMs;
    this.#signal = signal;
  }

  /**
   * Sleeps for the retry interval, calling `log` at most every 10 s. Rejects with FatalError `stopped` when aborted.
   */
  async pause(log?: () => void): Promise<void> {
    if (log !== undefined && performance.now() - this.#loggedAt >= LOG_INTERVAL_MS) {
      this.#loggedAt = performance.now();
      log();
    }
    await this.orStopped(delay(this.#retryMs, undefined, { signal: this.#signal }));
  }

  /** Awaits `work`, but rejects with FatalError `stopped` if the signal aborts first. */
  async orStopped<T>(work: Promise<T>): Promise<T> {
    try {
      return await orAborted(work, this.#signal);
    } catch (error) {
      if (this.#signal?.aborted !== true) throw error;
      throw new FatalError('stopped', 'stopped while waiting to start', { cause: error });
    }
  }
}
