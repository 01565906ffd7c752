/** Extracts an HTTP request's gRPC metadata and socket, for the in-process calls made on its behalf. */
import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import type { Clock } from '../lib/clock.ts';
import type { HeapAccount } from '../lib/heap-account.ts';
import type { InProcessTransport } from '../rpc/call/in-process.ts';

/** The dependencies that the JSON gateway and the REST API share. */
export interface ApiDeps {
  readonly inProcess: InProcessTransport;
  readonly clock: Clock;
  readonly heap: HeapAccount;
  /** The maximum size of a request as a protobuf message, the same as for gRPC clients. */
  readonly messageBytesMax: number;
}

export interface Caller {
  readonly inProcess: InProcessTransport;
  readonly metadata: Readonly<Record<string, string>>;
  readonly from: Socket;
}

/** As in etcd's gateway, an HTTP header with this prefix carries gRPC metadata. */
const METADATA = 'grpc-metadata-';

export function callerOf({ headers, socket }: IncomingMessage, inProcess: InProcessTransport): Caller {
  const metadata: Record<string, string> = {};
  for (const name of ['authorization', 'traceparent']) {
    const value = headers[name];
    if (typeof value === 'string') metadata[name] = value;
  }
  for (const name of ['token', 'hasleader']) {
    const value = headers[METADATA + name];
    if (typeof value === 'string') metadata[name] = value;
  }
  return { inProcess, metadata, from: socket };
}
