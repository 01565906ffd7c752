/** Inspects each HTTP/2 request before grpc-js does: some are not gRPC, and some would crash or exhaust the process. */
import { constants, type Http2Server, type IncomingHttpHeaders, type ServerHttp2Stream } from 'node:http2';
import { assert } from '../../../common/assert.ts';
import { QuorateError } from '../../lib/quorate-error.ts';
import { PartialMessage, type MemoryBudget } from '../call/partial-message.ts';
import { hasGrpcContentType, timeoutMsFrom } from '../framing/headers.ts';
import { FRAME_HEADER_BYTES } from '../framing/message-frame.ts';
import { GOAWAY_STREAM_ID } from '../http2/frames.ts';

export type StreamListener = (stream: ServerHttp2Stream, headers: IncomingHttpHeaders, ...rest: unknown[]) => void;

const LIBRARY_TIMEOUT_MS_MAX = 2 ** 31 - 1;

/** Wraps the 'stream' listener of grpc-js. Requests that are not gRPC go to `onHttpRequest`, if it is given. */
export function interceptStreams(server: Http2Server, budget: MemoryBudget, onHttpRequest?: StreamListener): void {
  const [library, ...others] = server.listeners('stream') as StreamListener[];
  assert(library !== undefined && others.length === 0, 'grpc-js does not have exactly one stream listener');
  server.removeAllListeners('stream');
  server.on('stream', (stream: ServerHttp2Stream, headers: IncomingHttpHeaders, ...rest: unknown[]) => {
    // Responding to a stream that is already reset throws, also inside grpc-js, and would end the process.
    if (stream.closed) {
      stream.on('error', () => undefined).destroy();
      return;
    }
    // `close` sends GOAWAY, and lets the open streams finish.
    if ((stream.id ?? 0) >= GOAWAY_STREAM_ID) stream.session?.close();
    // Node.js emits 'end' even on a stream that was reset or lost its connection. Remove the 'end' listeners, or
    // grpc-js would treat the request as complete and execute it.
    stream.once('aborted', () => stream.removeAllListeners('end'));
    if (onHttpRequest !== undefined && !hasGrpcContentType(headers)) {
      onHttpRequest(stream, headers, ...rest);
      return;
    }
    // Reject HEAD: grpc-js would serve it like POST, and Node.js does not report when a HEAD request is aborted.
    if (headers[':method'] === 'HEAD') {
      stream.on('error', () => undefined).respond({ ':status': 405, allow: 'POST' });
      return;
    }
    // Drop a timeout that overflows 32 bits in grpc-js and would expire at once. The client still enforces it.
    if ((timeoutMsFrom(headers['grpc-timeout']) ?? 0) > LIBRARY_TIMEOUT_MS_MAX) delete headers['grpc-timeout'];
    library.call(server, stream, headers, ...rest);
    // If grpc-js added no 'data' listener, it has rejected the call and buffers nothing that needs a limit.
    if (stream.listenerCount('data') > 0) limitPartialMessages(stream, budget);
  });
}

/**
 * Counts the incomplete message that grpc-js buffers against the memory limit. Over the limit, the stream is reset with
 * ENHANCE_YOUR_CALM, which gRPC clients report as RESOURCE_EXHAUSTED.
 */
function limitPartialMessages(stream: ServerHttp2Stream, budget: MemoryBudget): void {
  const partial = new PartialMessage(budget);
  /** The bytes of the current message that have arrived, including its prefix. */
  let received = 0;
  let length = 0;
  const count = (chunk: Buffer): void => {
    for (let at = 0; at < chunk.length;) {
      const isPrefix = received < FRAME_HEADER_BYTES;
      if (isPrefix && received > 0) length = length * 256 + chunk.readUInt8(at);
      const step = isPrefix ? 1 : Math.min(chunk.length - at, FRAME_HEADER_BYTES + length - received);
      at += step;
      received += step;
      if (received === FRAME_HEADER_BYTES + length) [received, length] = [0, 0];
    }
    try {
      partial.update(received);
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      stream.close(constants.NGHTTP2_ENHANCE_YOUR_CALM);
    }
  };
  stream.on('data', count).once('close', () => {
    stream.off('data', count);
    partial.release();
  });
}
