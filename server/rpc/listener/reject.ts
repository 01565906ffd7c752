/** Rejects a connection with a reason in the client's protocol (HTTP/1.1, HTTP/2 or gRPC). No request is executed. */
import { type IncomingHttpHeaders, performServerHandshake, type ServerHttp2Stream } from 'node:http2';
import type { Socket } from 'node:net';
import { status } from '@grpc/grpc-js';
import type { Clock } from '../../lib/clock.ts';
import { hasGrpcContentType } from '../framing/headers.ts';

/** A rejected connection stays open this long, so that the client can send a request and receive the reason. */
const CLOSE_AFTER_MS = 2_000;
const PREFACE = 'PRI * HTTP/2';

/** Responds to every request with `reason`. `firstBytes` are the peeked bytes, still unread in the socket. */
export function rejectConnection(socket: Socket, firstBytes: Buffer, reason: string, clock: Clock): void {
  const timer = clock.setTimer(() => socket.destroy(), CLOSE_AFTER_MS);
  socket.once('close', () => timer.cancel());
  if (!firstBytes.toString('latin1').startsWith(PREFACE)) {
    socket.end(`HTTP/1.1 400 Bad Request\r\ncontent-type: text/plain\r\nconnection: close\r\n\r\n${reason}\n`);
    return;
  }
  const session = performServerHandshake(socket, { settings: { maxConcurrentStreams: 100 } });
  session.on('error', () => socket.destroy());
  session.on('stream', (stream: ServerHttp2Stream, headers: IncomingHttpHeaders) => {
    stream.on('error', () => undefined);
    // Responding to a stream that is already reset would throw.
    if (stream.closed) return;
    if (!hasGrpcContentType(headers)) {
      stream.respond({ ':status': 403, 'content-type': 'text/plain' });
      stream.end(`${reason}\n`);
      return;
    }
    stream.respond(
      {
        ':status': 200,
        'content-type': 'application/grpc',
        'grpc-status': status.UNAUTHENTICATED,
        'grpc-message': encodeURI(reason),
      },
      { endStream: true },
    );
  });
}
