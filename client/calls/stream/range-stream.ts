/**
 * Reads a range with `KV.RangeStream`. It makes one attempt and reports no errors: the caller reads whatever is left in
 * pages, which have the retries, the failover and the login.
 */
import { onAbort } from '../../lib/on-abort.js';
import type { KeyValue } from '../../wire/key-value.js';
import { readRangeChunk } from '../../wire/kv-responses.js';
import { ResponseReader } from '../../wire/response-reader.js';
import type { CallerOptions, CallOptions } from '../caller.js';

export interface RangeStreamParts
  extends Pick<CallerOptions, 'rotation' | 'connectionTo' | 'tokens' | 'namespaceLength' | 'timeoutMs' | 'clock'> {
  /** Aborted when the client is closed. */
  readonly closed: AbortSignal;
}

/** The keys of one response. `isLast` is true if they complete the range. */
export interface RangeChunk {
  readonly entries: readonly KeyValue[];
  readonly isLast: boolean;
}

const METHOD = '/etcdserverpb.KV/RangeStream';
/** The stream is paused while this many chunks are unread. */
const BUFFERED_MAX = 2;
/** The stream is canceled if no chunk arrives for this long, because the member or the consumer has stalled. */
const IDLE_MS_MAX = 2_000;

/** Yields the chunks for an encoded RangeRequest. Ends before the last chunk if the stream fails or stalls. */
export async function* streamRange(
  parts: RangeStreamParts,
  request: Uint8Array,
  { signal, timeout = parts.timeoutMs }: CallOptions,
): AsyncGenerator<RangeChunk, void, undefined> {
  const isStopped = (): boolean => parts.closed.aborted || signal?.aborted === true;
  if (isStopped()) return;
  const buffered: Uint8Array[] = [];
  let isEnded = false;
  let wake = (): void => undefined;
  const startTimer = () => parts.clock.setTimer(() => stream.cancel(), Math.min(timeout, IDLE_MS_MAX));
  const stream = parts.connectionTo(parts.rotation.current).stream(METHOD, parts.tokens.metadata(), {
    onMessage(bytes) {
      idle.cancel();
      idle = startTimer();
      if (buffered.push(bytes) >= BUFFERED_MAX) stream.pause();
      wake();
    },
    onEnd() {
      idle.cancel();
      isEnded = true;
      wake();
    },
  });
  let idle = startTimer();
  const forget = onAbort(signal, () => stream.cancel());
  try {
    stream.send(request);
    stream.finish?.();
    while (!isStopped() && (buffered.length > 0 || !isEnded)) {
      const woken = new Promise<void>((resolve) => (wake = resolve));
      const bytes = buffered.shift();
      if (buffered.length === 0) stream.resume();
      if (bytes === undefined) await woken;
      else yield decode(bytes, parts.namespaceLength);
    }
  } catch {
    // A chunk could not be decoded. The caller reads its keys again.
  } finally {
    forget();
    idle.cancel();
    stream.cancel();
  }
}

function decode(bytes: Uint8Array, namespaceLength: number): RangeChunk {
  const { entries, revision } = readRangeChunk(new ResponseReader(bytes, namespaceLength));
  // Only the last chunk has a header.
  return { entries, isLast: revision > 0 };
}
