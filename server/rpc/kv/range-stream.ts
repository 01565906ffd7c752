/**
 * KV.RangeStream: sends a range in chunks of one revision, no faster than the client reads them. Each chunk is a read of
 * its own, and no revision is pinned between chunks. A stalled client therefore delays neither compaction nor a snapshot
 * installation. If its revision is compacted meanwhile, the stream fails with COMPACTED.
 */
import { status } from '@grpc/grpc-js';
import { KVDefinition, RangeRequest, type RangeResponse, RangeStreamResponse } from '@quorate/proto/etcd/kv.js';
import type { Member } from '../../member/member.js';
import type { RangeQuery } from '../../state/model/command.js';
import { withRequest } from '../call/message-stream.js';
import { openStream, type ResponseWriter, type StreamOptions, type StreamPorts } from '../call/open-stream.js';
import type { RequestLimiter } from '../call/request-limiter.js';
import { nextSlice } from '../call/time-slices.js';
import { decodeMessage, encodeMessage } from '../framing/codec.js';
import { rangeFrom } from './kv-request.js';
import { keyValueToWire, rangeToWire } from './kv-response.js';

export interface RangeStreamPorts extends StreamPorts {
  readonly member: Pick<Member, 'rangeChunk'>;
  readonly limiter: RequestLimiter;
}

export function serveRangeStream(ports: RangeStreamPorts): void {
  const { streams, member, limiter } = ports;
  const { rangeStream } = KVDefinition.methods;
  const serve = withRequest((stream, request) =>
    openStream(stream, ports, rangeStream.name, async (writer, options) => {
      options.signal.throwIfAborted();
      const query = rangeFrom(decodeMessage(RangeRequest, request));
      const unsupported = unsupportedIn(query);
      if (unsupported !== undefined) {
        const details = `RangeStream does not support ${unsupported}`;
        stream.end({ code: status.UNIMPLEMENTED, details, quorateCode: 'UNIMPLEMENTED' });
        return;
      }
      limiter.enter(request.length);
      try {
        // Without a sort order, a read with a limit selects only the keys that it returns.
        for await (const chunk of chunksOf(member, { ...query, sortOrder: 'none' }, options)) {
          await send(writer, limiter, chunk);
        }
      } finally {
        limiter.leave(request.length);
      }
    }),
  );
  streams.serve(KVDefinition, rangeStream, serve);
}

/** Names the option of `query` that RangeStream rejects, as in etcd's error text. */
function unsupportedIn(query: RangeQuery): string | undefined {
  if (query.sortTarget !== 'key' || query.sortOrder === 'descend') return 'custom sort orders';
  const filters = [query.minModRevision, query.maxModRevision, query.minCreateRevision, query.maxCreateRevision];
  return filters.some((bound) => bound !== 0) ? 'revision filters' : undefined;
}

/** Yields the encoded responses of a stream. The last has the header of the first read, and the count of the whole range. */
async function* chunksOf(
  member: RangeStreamPorts['member'],
  query: RangeQuery,
  options: StreamOptions,
): AsyncGenerator<Buffer> {
  let chunk = await member.rangeChunk(query, options);
  const { header } = chunk;
  const revision = query.revision > 0 ? query.revision : header.revision;
  let sent = 0;
  while (chunk.nextKey !== undefined) {
    if (chunk.kvs.length > 0)
      yield encoded({ header: undefined, kvs: chunk.kvs.map(keyValueToWire), more: false, count: 0n });
    sent += chunk.kvs.length;
    await nextSlice();
    options.signal.throwIfAborted();
    const limit = query.limit > 0 ? query.limit - sent : 0;
    // This member has already applied `revision`, so the later reads need no confirmation from the leader.
    chunk = await member.rangeChunk({ ...query, key: chunk.nextKey, limit, revision, serializable: true }, options);
  }
  yield encoded(rangeToWire({ ...chunk, header, count: sent + chunk.count }));
}

function encoded(rangeResponse: RangeResponse): Buffer {
  return encodeMessage(RangeStreamResponse, { rangeResponse });
}

/** Sends a chunk, and counts it against the memory limit of all clients until the stream accepts the next one. */
async function send(writer: ResponseWriter, limiter: RequestLimiter, message: Buffer): Promise<void> {
  limiter.reserve(message.length);
  try {
    await writer.send(message);
  } finally {
    limiter.release(message.length);
  }
}
