/** A pause between two looks at what may take for ever, like other members: a member that is asked to stop waits no longer. */
import { setTimeout as delay } from 'node:timers/promises';
import { FatalError } from '../host/exit-codes.js';
import { orAborted } from '../lib/aborted.js';
import type { Logger } from '../lib/logger.js';

/** What every wait of a start needs. */
export interface Patience {
  /** Hears what is waited for. */
  readonly logger: Logger;
  /** Ends the wait. */
  readonly signal: AbortSignal | undefined;
}

/** For pods that wait for others which are not there, and perhaps never will be. */
export function podAdvice(joinsByItself: boolean, reasons: readonly string[]): { readonly advice?: string } {
  const isNowhere = joinsByItself && reasons.some((reason) => reason.includes('Name resolution failed'));
  return isNowhere
    ? {
        advice:
          'a StatefulSet starts the missing pods only with podManagementPolicy: Parallel, and with --founding-size replicas at least. If no such pod is to exist: --founding-start must be its ordinals.start',
      }
    : {};
}

const SAY_EVERY_MS = 10_000;

export class PatientWait {
  readonly #retryMs: number;
  readonly #signal: AbortSignal | undefined;
  #saidAt = -Infinity;

  /** `signal`: ends the wait. */
  constructor(retryMs: number, signal: AbortSignal | undefined) {
    this.#retryMs = retryMs;
    this.#signal = signal;
  }

  /** `say` tells what is waited for: at first, and then now and then. Rejects with a FatalError for the reason `stopped`. */
  async pause(say?: () => void): Promise<void> {
    if (say !== undefined && performance.now() - this.#saidAt >= SAY_EVERY_MS) {
      this.#saidAt = performance.now();
      say();
    }
    await this.orStopped(delay(this.#retryMs, undefined, { signal: this.#signal }));
  }

  /** `work`, unless the wait is ended first: then it rejects in the same way. */
  async orStopped<T>(work: Promise<T>): Promise<T> {
    try {
      return await orAborted(work, this.#signal);
    } catch (error) {
      if (this.#signal?.aborted !== true) throw error;
      throw new FatalError('stopped', 'asked to stop while it waited', { cause: error });
    }
  }
}
