/** Helpers for waiting on a promise or a delay, with a timeout or an AbortSignal that ends the wait early. */
import { backoffMs } from '../core/backoff.ts';
import { deadlineAfter } from '../core/numbers.ts';
import { QuorateError } from '../core/quorate-error.ts';
import type { Clock } from '../lib/clock.ts';
import { onAbort } from '../lib/on-abort.ts';
import { onSettled } from '../lib/on-settled.ts';
import type { Random } from '../lib/random.ts';
import type { CallOptions } from './call-options.ts';

/**
 * Settles like `work`, but rejects with DEADLINE_EXCEEDED after `timeout`, or with CANCELED when `signal` is aborted.
 * It keeps no timer, abort listener or error afterwards, even if `work` never settles.
 */
export async function withTimeout<T>(
  clock: Clock,
  { timeout = Infinity, signal }: CallOptions,
  work: Promise<T>,
  detail?: string,
): Promise<T> {
  const ends: (() => void)[] = [];
  try {
    return await new Promise<T>((resolve, reject) => {
      // Attach the handlers first, to avoid an unhandled rejection if `onAbort` throws for an invalid signal.
      ends.push(onSettled(work, { resolve, reject }));
      if (timeout !== Infinity) {
        const timer = clock.setTimer(
          () => reject(new QuorateError('DEADLINE_EXCEEDED', { outcome: 'notApplied', detail })),
          Math.max(0, timeout),
        );
        ends.push(() => timer.cancel());
      }
      if (signal !== undefined) ends.push(onAbort(signal, () => reject(canceled(signal))));
    });
  } finally {
    for (const end of ends) end();
  }
}

/** Returns the options for the next step of a call whose steps share one deadline. */
export type TimeLeft = () => CallOptions;

/** Starts the deadline of a multi-step call. There is no default timeout. Each step gets at least `minMs`. */
export function timeLeft(clock: Clock, { timeout = Infinity, signal }: CallOptions, minMs = -Infinity): TimeLeft {
  const deadlineAt = deadlineAfter(clock.now(), timeout);
  return () => ({ timeout: Math.max(minMs, deadlineAt - clock.now()), signal });
}

/** Resolves when `work` settles, after `timeout` or when `signal` aborts, whichever is first. Never rejects. */
export function waitAtMost(
  clock: Clock,
  timeout: number,
  work: Promise<unknown>,
  signal?: AbortSignal,
): Promise<unknown> {
  return withTimeout(clock, { timeout, signal }, work).catch(() => undefined);
}

/** Settles like `work`, unless `signal` is aborted first: then it calls `abandon` and rejects with CANCELED. */
export function orAborted<T>(
  work: Promise<T>,
  signal: AbortSignal | undefined,
  abandon?: () => Promise<void>,
): Promise<T> {
  if (signal === undefined) return work;
  const ends: (() => void)[] = [];
  const waiting = new Promise<T>((resolve, reject) => {
    const abort = (): void => {
      void abandon?.();
      reject(canceled(signal));
    };
    // Attach the handlers first, to avoid an unhandled rejection if `onAbort` throws for an invalid signal.
    ends.push(onSettled(work, { resolve, reject }));
    ends.push(onAbort(signal, abort));
  });
  const cleanUp = (): void => {
    for (const end of ends) end();
  };
  waiting.then(cleanUp, cleanUp);
  return waiting;
}

export function canceled(signal: AbortSignal): QuorateError {
  return new QuorateError('CANCELED', { outcome: 'notApplied', cause: signal.reason });
}

/**
 * Runs `work` with a signal that is aborted when any of `signals` is. Unlike `AbortSignal.any`, it leaves no reference
 * on long-lived signals after the work ends.
 */
export async function withLinkedSignal<Result>(
  signals: readonly (AbortSignal | undefined)[],
  work: (signal: AbortSignal) => Promise<Result>,
): Promise<Result> {
  const own = new AbortController();
  const forgets = [...new Set(signals)].map((signal) => onAbort(signal, () => own.abort(signal?.reason)));
  try {
    return await work(own.signal);
  } finally {
    for (const forget of forgets) forget();
  }
}

/** Resolves after `ms`, or rejects with CANCELED if the signal aborts first. */
export function pause(clock: Clock, ms: number, signal: AbortSignal | undefined): Promise<void> {
  return new Promise((resolve, reject) => {
    const timer = clock.setTimer(() => {
      forget();
      resolve();
    }, ms);
    const forget = onAbort(signal, () => {
      timer.cancel();
      reject(new QuorateError('CANCELED', { outcome: 'notApplied', cause: signal?.reason }));
    });
  });
}

/** Backs off after an optimistic write lost `attempts` times. Throws DEADLINE_EXCEEDED if no time would be left. */
export async function pauseAfterConflict(
  { clock, random }: { readonly clock: Clock; readonly random: Random },
  attempts: number,
  { timeout = Infinity, signal }: CallOptions,
): Promise<void> {
  const pauseMs = backoffMs(attempts, random);
  if (Math.max(1, pauseMs) >= timeout) {
    const detail = `the update conflicted with other writes ${attempts} times`;
    throw new QuorateError('DEADLINE_EXCEEDED', { outcome: 'notApplied', retryable: true, attempts, detail });
  }
  await pause(clock, pauseMs, signal);
}
