/**
 * KV.RangeStream: sends a range in chunks of one revision, no faster than the client reads them. Each chunk is a read of
 * its own, and no revision is pinned between chunks. A stalled client therefore delays neither compaction nor a snapshot
 * installation. If its revision is compacted meanwhile, the stream fails with COMPACTED.
 */
import { status } from '@grpc/grpc-js';
import { KVDefinition, RangeRequest, RangeStreamResponse } from '../../../proto/gen/etcd/kv.ts';
import type { Member, RangeReply, RequestOptions } from '../../member/member.ts';
import type { RangeQuery } from '../../state/model/command.ts';
import { withRequest } from '../call/message-stream.ts';
import { openStream, type ResponseWriter, type StreamOptions, type StreamDeps } from '../call/open-stream.ts';
import type { RequestLimiter } from '../call/request-limiter.ts';
import { nextSlice } from '../call/time-slices.ts';
import { decodeMessage, encodeMessage } from '../framing/codec.ts';
import { rangeFrom } from './kv-request.ts';
import { keyValueToWire, rangeToWire } from './kv-response.ts';
import { RequestMemory } from '../../lib/request-memory.ts';

export interface RangeStreamDeps extends StreamDeps {
  readonly member: Pick<Member, 'range' | 'rangeChunk'>;
  readonly limiter: RequestLimiter;
}

/** The content of one response. Only the last chunk has more than keys. */
type Chunk = RangeReply | Pick<RangeReply, 'kvs'>;

/** An estimate of the encoded size of a key's revisions, version, lease and field tags. */
const KEY_OVERHEAD_BYTES = 48;

export function serveRangeStream(deps: RangeStreamDeps): void {
  const { streams, member, limiter } = deps;
  const { rangeStream } = KVDefinition.methods;
  const serve = withRequest((stream, request) =>
    openStream(stream, deps, rangeStream.name, async (writer, options) => {
      options.signal.throwIfAborted();
      const query = rangeFrom(decodeMessage(RangeRequest, request));
      const unsupported = unsupportedIn(query);
      if (unsupported !== undefined) {
        const details = `RangeStream does not support ${unsupported}`;
        stream.end({ code: status.UNIMPLEMENTED, details, quorateCode: 'UNIMPLEMENTED' });
        return;
      }
      limiter.enter(request.length);
      const memory = new RequestMemory(limiter.heap);
      try {
        // Without a sort order, a read with a limit selects only the keys that it returns.
        for await (const chunk of chunksOf(member, { ...query, sortOrder: 'none' }, { ...options, memory })) {
          await send(writer, limiter, chunk);
          memory.release();
        }
      } finally {
        memory.close();
        limiter.leave(request.length);
      }
    }),
  );
  streams.serve(KVDefinition, rangeStream, serve);
}

/** Names the option of `query` that RangeStream rejects, as in etcd's error text. */
function unsupportedIn(query: RangeQuery): string | undefined {
  if (query.sortOrder !== 'none' && (query.sortTarget !== 'key' || query.sortOrder === 'descend'))
    return 'custom sort orders';
  const filters = [query.minModRevision, query.maxModRevision, query.minCreateRevision, query.maxCreateRevision];
  return filters.some((bound) => bound !== 0) ? 'revision filters' : undefined;
}

/** Yields the chunks of a stream. The last has the header of the first read, and the count of the whole range. */
async function* chunksOf(
  member: RangeStreamDeps['member'],
  query: RangeQuery,
  options: StreamOptions & RequestOptions,
): AsyncGenerator<Chunk> {
  // Chunks follow the order of the keys, so a range with another sort target must be one chunk.
  if (query.sortTarget !== 'key') return yield await member.range(query, options);
  let chunk = await member.rangeChunk(query, options);
  const { header } = chunk;
  const revision = query.revision > 0 ? query.revision : header.revision;
  let sent = 0;
  while (chunk.nextKey !== undefined) {
    if (chunk.kvs.length > 0) yield { kvs: chunk.kvs };
    sent += chunk.kvs.length;
    await nextSlice();
    options.signal.throwIfAborted();
    const limit = query.limit > 0 ? query.limit - sent : 0;
    // This member has already applied `revision`, so the later reads need no confirmation from the leader.
    chunk = await member.rangeChunk({ ...query, key: chunk.nextKey, limit, revision, serializable: true }, options);
  }
  yield { ...chunk, header, count: sent + chunk.count };
}

/**
 * Encodes a chunk in a time slice of its own, because the reads of many streams can resolve together, and sends it. The
 * chunk counts against the memory limit of all clients from before the encoding until the stream accepts the next one.
 */
async function send(writer: ResponseWriter, limiter: RequestLimiter, chunk: Chunk): Promise<void> {
  const bytes = chunk.kvs.reduce((sum, { key, value }) => sum + key.length + value.length + KEY_OVERHEAD_BYTES, 0);
  limiter.reserve(bytes);
  try {
    await nextSlice();
    writer.signal.throwIfAborted();
    await writer.send(encoded(chunk));
  } finally {
    limiter.release(bytes);
  }
}

function encoded(chunk: Chunk): Buffer {
  const rangeResponse =
    'header' in chunk
      ? rangeToWire(chunk)
      : { header: undefined, kvs: chunk.kvs.map(keyValueToWire), more: false, count: 0n };
  return encodeMessage(RangeStreamResponse, { rangeResponse });
}
