/** What the HTTP/2 server within grpc-js is asked, looked at before grpc-js sees it: not all of it speaks gRPC, and some would harm the process. */
import type { Http2Server, IncomingHttpHeaders, ServerHttp2Stream } from 'node:http2';
import type { Server } from '@grpc/grpc-js';
import { assert } from '../../lib/assert.js';
import { http2ServersOf } from './http2-servers.js';
import { hasGrpcContentType } from '../framing/headers.js';
import { timeoutMsFrom } from '../framing/timeout-header.js';

export type StreamListener = (stream: ServerHttp2Stream, headers: IncomingHttpHeaders, ...rest: unknown[]) => void;

const LIBRARY_TIMEOUT_MS_MAX = 2 ** 31 - 1;

/** `onOther`: takes the requests that do not speak gRPC. Default: grpc-js refuses them. */
export function lookAtRequests(server: Server, onOther?: StreamListener): void {
  for (const http2Server of http2ServersOf(server)) lookAtRequestsOf(http2Server, onOther);
}

function lookAtRequestsOf(http2Server: Http2Server, onOther?: StreamListener): void {
  const [library, ...others] = http2Server.listeners('stream');
  assert(isStreamListener(library) && others.length === 0, 'grpc-js serves streams in another way than it used to');
  http2Server.removeAllListeners('stream');
  http2Server.on('stream', (stream: ServerHttp2Stream, headers: IncomingHttpHeaders, ...rest: unknown[]) => {
    // Taken back already: to answer it would throw, also within grpc-js, and end the process.
    if (stream.closed) {
      stream.on('error', () => undefined).destroy();
      return;
    }
    if (onOther !== undefined && !hasGrpcContentType(headers)) {
      onOther(stream, headers, ...rest);
      return;
    }
    // grpc-js ignores the method, and Node.js does not report that a HEAD request was aborted.
    if (headers[':method'] === 'HEAD') {
      stream.on('error', () => undefined).respond({ ':status': 405, allow: 'POST' });
      return;
    }
    // grpc-js counts in 32 bits, and would end such a call at once. Its client ends it in time.
    if ((timeoutMsFrom(headers['grpc-timeout']) ?? 0) > LIBRARY_TIMEOUT_MS_MAX) delete headers['grpc-timeout'];
    library.call(http2Server, stream, headers, ...rest);
  });
}

function isStreamListener(listener: unknown): listener is StreamListener {
  return typeof listener === 'function';
}
