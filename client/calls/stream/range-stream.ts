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
/** The stream is canceled if the consumer waits this long for a chunk, because the member has stalled. */
const IDLE_MS_MAX = 2_000;
/** The stream is canceled if the consumer spends this long on one chunk, so that an abandoned scan frees its stream. */
const CONSUMER_MS_MAX = 60_000;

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
  let chunk: RangeChunk | undefined;
  let wake = (): void => undefined;
  let stall: ReturnType<typeof parts.clock.setTimer> | undefined;
  const stream = parts.connectionTo(parts.rotation.current).stream(METHOD, parts.tokens.metadata(), {
    onMessage(bytes) {
      if (buffered.push(bytes) >= BUFFERED_MAX) stream.pause();
      wake();
    },
    onEnd() {
      stall?.cancel();
      isEnded = true;
      wake();
    },
  });
  const forget = onAbort(signal, () => stream.cancel());
  try {
    stream.send(request);
    stream.finish?.();
    while (!isStopped() && (buffered.length > 0 || !isEnded)) {
      const woken = new Promise<void>((resolve) => (wake = resolve));
      const bytes = buffered.shift();
      if (buffered.length === 0) stream.resume();
      const limitMs = bytes === undefined ? Math.min(timeout, IDLE_MS_MAX) : CONSUMER_MS_MAX;
      if (!isEnded) stall = parts.clock.setTimer(() => stream.cancel(), limitMs);
      if (bytes === undefined) await woken;
      else {
        chunk = decode(bytes, parts.namespaceLength);
        yield chunk;
      }
      stall?.cancel();
    }
  } catch {
    // A chunk could not be decoded. The caller reads its keys again.
  } finally {
    forget();
    stall?.cancel();
    // The status follows the last chunk. Waiting for it avoids a stream reset, which servers limit.
    if (chunk?.isLast === true && !isEnded) stall = parts.clock.setTimer(() => stream.cancel(), IDLE_MS_MAX);
    else stream.cancel();
  }
}

function decode(bytes: Uint8Array, namespaceLength: number): RangeChunk {
  const { entries, revision } = readRangeChunk(new ResponseReader(bytes, namespaceLength));
  // Only the last chunk has a header.
  return { entries, isLast: revision > 0 };
}
