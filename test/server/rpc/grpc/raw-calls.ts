/** Builds gRPC and HTTP requests as raw HTTP/2 frames. */
import { gzipSync } from 'node:zlib';
import { encodeHeaders } from '../../../../server/rpc/http2/hpack-encoder.ts';
import { headersFrame, number32 } from '../http2/loopback.ts';

export type Fields = Readonly<Record<string, string>>;

export const GRPC: Fields = { 'content-type': 'application/grpc', te: 'trailers' };
export const GZIP: Fields = { ...GRPC, 'grpc-encoding': 'gzip' };

/** `line` is a method and a path, such as `GET /kv/a`. */
export function requestFrame(id: number, line: string, fields: Fields = {}, flags = 0): Buffer {
  const [method, path] = line.split(' ');
  const pseudo = { ':method': method, ':scheme': 'http', ':authority': 'localhost', ':path': path };
  return headersFrame(id, flags, encodeHeaders({ ...pseudo, ...fields }));
}

/** Adds gRPC's length prefix, and compresses the message if `fields` is GZIP. */
export function grpcMessage(message: Uint8Array, fields: Fields): Buffer {
  const bytes = fields === GZIP ? gzipSync(message) : message;
  return Buffer.concat([Buffer.of(fields === GZIP ? 1 : 0), number32(bytes.length), bytes]);
}
