/** Who asks over HTTP, for the services that are asked for it. */
import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import type { InProcessTransport } from '../rpc/call/in-process.js';

export interface Caller {
  readonly door: InProcessTransport;
  readonly metadata: Readonly<Record<string, string>>;
  readonly from: Socket;
}

/** A header with this name in front is metadata of the call. */
const METADATA = 'grpc-metadata-';

export function callerOf({ headers, socket }: IncomingMessage, door: Caller['door']): Caller {
  const metadata: Record<string, string> = {};
  for (const name of ['authorization', 'traceparent']) {
    const value = headers[name];
    if (typeof value === 'string') metadata[name] = value;
  }
  for (const name of ['token', 'hasleader']) {
    const value = headers[METADATA + name];
    if (typeof value === 'string') metadata[name] = value;
  }
  return { door, metadata, from: socket };
}
