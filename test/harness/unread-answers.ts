/** A slow-consumer client, which sends requests and never reads the responses. */
import type { ClientHttp2Session, ClientHttp2Stream } from 'node:http2';

/**
 * Sends a Range request without reading the response body. The gRPC status of a rejection is appended to `statuses`.
 */
export function askWithoutReading(
  session: ClientHttp2Session,
  message: Uint8Array,
  statuses: string[] = [],
): ClientHttp2Stream {
  const stream = session.request({
    ':method': 'POST',
    ':path': '/etcdserverpb.KV/Range',
    'content-type': 'application/grpc',
    te: 'trailers',
  });
  stream.on('error', () => undefined);
  stream.on('response', (headers) => {
    if (headers['grpc-status'] !== undefined) statuses.push(String(headers['grpc-status']));
  });
  const prefix = Buffer.alloc(5);
  prefix.writeUInt32BE(message.length, 1);
  stream.end(Buffer.concat([prefix, message]));
  return stream;
}
