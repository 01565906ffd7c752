import { onAbort } from '../lib/on-abort.js';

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
