/** Tells a caller that is not let in why, in words that it understands, and hangs up. Nothing that it asks is looked at. */
import { type IncomingHttpHeaders, performServerHandshake, type ServerHttp2Stream } from 'node:http2';
import type { Socket } from 'node:net';
import { status } from '@grpc/grpc-js';
import type { Clock } from '../../lib/clock.js';
import { hasGrpcContentType } from '../framing/headers.js';

/** Until then it must have asked something to hear the answer. */
const HANG_UP_MS = 2_000;
const PREFACE = 'PRI * HTTP/2';

/** `firstBytes`: what it has said, which is still to be read. */
export function turnAway(socket: Socket, firstBytes: Buffer, reason: string, clock: Clock): void {
  const timer = clock.setTimer(() => socket.destroy(), HANG_UP_MS);
  socket.once('close', () => timer.cancel());
  if (!firstBytes.toString('latin1').startsWith(PREFACE)) {
    socket.end(`HTTP/1.1 400 Bad Request\r\ncontent-type: text/plain\r\nconnection: close\r\n\r\n${reason}\n`);
    return;
  }
  const session = performServerHandshake(socket, { settings: { maxConcurrentStreams: 100 } });
  session.on('error', () => socket.destroy());
  session.on('stream', (stream: ServerHttp2Stream, headers: IncomingHttpHeaders) => {
    stream.on('error', () => undefined);
    // To answer a call that was taken back already would throw.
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
