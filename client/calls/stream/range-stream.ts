/**
 * Reads a range with `KV.RangeStream`. It makes one attempt and throws no errors: the caller reads whatever is left in
 * pages, which have the retries, the failover and the login.
 */
import { messageOf } from '../../core/quorate-error.ts';
import type { Timer } from '../../lib/clock.ts';
import type { Logger } from '../../lib/logger.ts';
import { onAbort } from '../../lib/on-abort.ts';
import type { KeyValue } from '../../wire/key-value.ts';
import { readRangeChunk } from '../../wire/kv-responses.ts';
import { ResponseReader } from '../../wire/response-reader.ts';
import type { CallerOptions, CallOptions } from '../caller.ts';
import { StreamReader } from './stream-reader.ts';

export interface RangeStreamDeps
  extends Pick<CallerOptions, 'rotation' | 'connectionTo' | 'tokens' | 'namespaceLength' | 'timeoutMs' | 'clock'> {
  readonly logger: Logger;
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
  deps: RangeStreamDeps,
  request: Uint8Array,
  { signal, timeout = deps.timeoutMs }: CallOptions,
): AsyncGenerator<RangeChunk, void, undefined> {
  const isStopped = (): boolean => deps.closed.aborted || signal?.aborted === true;
  if (isStopped()) return;
  let chunk: RangeChunk | undefined;
  let stall: Timer | undefined;
  const member = deps.rotation.current;
  const reader = new StreamReader(
    (handler) => deps.connectionTo(member).stream(METHOD, deps.tokens.metadata(), handler),
    BUFFERED_MAX,
    () => stall?.cancel(),
  );
  const { stream } = reader;
  const cancelAfter = (ms: number): void => {
    stall?.cancel();
    if (reader.status === undefined) stall = deps.clock.setTimer(() => stream.cancel(), ms);
  };
  const forget = onAbort(signal, () => stream.cancel());
  try {
    stream.send(request);
    stream.finish?.();
    while (!isStopped()) {
      cancelAfter(Math.min(timeout, IDLE_MS_MAX));
      const bytes = await reader.read();
      if (bytes === undefined || isStopped()) return;
      chunk = decode(deps, bytes, member);
      if (chunk === undefined) return;
      cancelAfter(CONSUMER_MS_MAX);
      yield chunk;
    }
  } finally {
    forget();
    stall?.cancel();
    // The status follows the last chunk. Waiting for it avoids a stream reset, which servers limit.
    if (chunk?.isLast === true) cancelAfter(IDLE_MS_MAX);
    else stream.cancel();
  }
}

/** Logs a warning and returns undefined if the chunk is malformed. */
function decode(
  { namespaceLength, logger }: RangeStreamDeps,
  bytes: Uint8Array,
  member: string,
): RangeChunk | undefined {
  try {
    const { entries, revision } = readRangeChunk(new ResponseReader(bytes, namespaceLength));
    // Only the last chunk has a header.
    return { entries, isLast: revision > 0 };
  } catch (error) {
    logger.warn(`cannot decode a RangeStream response from ${member}, so the scan reads pages: ${messageOf(error)}`);
    return undefined;
  }
}
