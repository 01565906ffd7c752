import { QuorateError } from './quorate-error.ts';

/** Returns the signal's abort reason if it is a QuorateError, and a CANCELED error otherwise. */
export function abortError({ reason }: AbortSignal): QuorateError {
  return reason instanceof QuorateError ? reason : new QuorateError('CANCELED');
}

/** Waits for `work`, or rejects with `abortError` if `signal` aborts first. The abort does not stop `work`. */
export async function orAborted<T>(work: Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  if (signal === undefined) return work;
  const aborted = Promise.withResolvers<never>();
  const abort = (): void => aborted.reject(abortError(signal));
  if (signal.aborted) abort();
  else signal.addEventListener('abort', abort);
  try {
    return await Promise.race([work, aborted.promise]);
  } finally {
    signal.removeEventListener('abort', abort);
  }
}
