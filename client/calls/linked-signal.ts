/** Several signals as one, for as long as some work takes. `AbortSignal.any` would leave an entry at each of them. */
import { onAbort } from '../lib/on-abort.js';

/** Runs `work` with a signal that is aborted with the first of `signals`. Nothing is left at them once it has ended. */
export async function linked<Result>(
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
