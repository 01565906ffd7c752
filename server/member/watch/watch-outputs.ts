/** Adapts a watch stream to `for await`, for the lock and election services that run inside the member. */
import { abortError } from '../../lib/aborted.ts';
import type { ByteString } from '../../lib/bytes.ts';
import { QuorateError } from '../../lib/quorate-error.ts';
import type { RequestOptions, WatchOutput, WatchRefusal, WatchSource, WatchSpec } from '../member.ts';
import { isWatchFault } from '../member.ts';

/**
 * Yields the output of the watchers in `specs` until the consumer stops. Throws the abort error, an auth error, STOPPED
 * if this member ends the stream, or TOO_MANY_REQUESTS if it has reached its watcher limit.
 */
export async function* watchOutputs(
  watches: Pick<WatchSource, 'watch'>,
  specs: readonly WatchSpec[],
  { signal, caller }: RequestOptions = {},
): AsyncGenerator<WatchOutput, never> {
  let wake = Promise.withResolvers<void>();
  let failure: QuorateError | undefined;
  const fail = (error: QuorateError): void => {
    failure = error;
    wake.resolve();
  };
  const aborted = (): void => {
    if (signal !== undefined) fail(abortError(signal));
  };
  if (signal?.aborted === true) throw abortError(signal);
  signal?.addEventListener('abort', aborted);
  let isWaiting = false;
  const reader = {
    readable: () => wake.resolve(),
    ended: () => fail(new QuorateError('STOPPED')),
    isBlocked: () => !isWaiting,
  };
  const stream = watches.watch(reader, caller);
  try {
    for (const spec of specs) stream.create(spec);
    for (;;) {
      wake = Promise.withResolvers();
      if (failure !== undefined) throw failure;
      const output = stream.take();
      isWaiting = output === undefined;
      if (output === undefined) await wake.promise;
      else if ('reason' in output && output.reason !== undefined) throw toWatchError(output.reason);
      else yield output;
    }
  } finally {
    stream.close();
    signal?.removeEventListener('abort', aborted);
  }
}

/**
 * Converts the rejection of a watch that the member itself created to an error. Such a watch has valid parameters, so
 * any reason other than an auth error means that the watcher limit was reached.
 */
function toWatchError(reason: WatchRefusal): QuorateError {
  return isWatchFault(reason) ? new QuorateError('TOO_MANY_REQUESTS', 'too many watchers') : new QuorateError(reason);
}

export function toWatchSpec(key: ByteString, rangeEnd: ByteString, startRevision: number): WatchSpec {
  const options = { noPut: false, noDelete: false, prevKv: false, progressNotify: false, fragment: false };
  return { ...options, key, rangeEnd, startRevision };
}
