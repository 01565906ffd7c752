/**
 * Connections of clients and of other members, and who answers what is asked on them: what is asked often is served where it comes in, other
 * streams of clients by the services as well, and what is left (compressed calls, health, plain HTTP) by an HTTP/2 server of Node.js.
 */
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import type { Clock } from '../../lib/clock.js';
import type { Logger } from '../../lib/logger.js';
import type { MethodStats } from '../../stats/call-stats.js';
import type { Credentials } from '../../member/auth/auth-member.js';
import { Http2Connection } from '../http2/server-connection.js';
import type { RequestHeaders } from '../http2/hpack-decoder.js';
import type { DataReader, Http2Stream } from '../http2/stream.js';
import type { RequestRoom } from '../call/partial-message.js';
import { addressOn, credentialsIn } from '../call/credentials.js';
import type { MessageStream, StreamReader } from '../call/message-stream.js';
import type { LocalDoor } from '../call/in-process.js';
import { CloseLog } from '../listener/close-log.js';
import type { Pace } from '../call/read-throttle.js';
import { isUncompressedGrpc } from '../framing/headers.js';
import { timeoutMsFrom } from '../framing/timeout-header.js';
import type { ServeUnary } from '../call/unary-call.js';
import { Http2MessageStream } from './message-stream.js';
import { Relay } from '../grpc-js/relay.js';
import { ServiceStream } from './service-stream.js';
import { UnaryStream } from './unary-stream.js';

type OpenStream = (stream: MessageStream) => StreamReader;

export interface ConnectionsParts {
  readonly clock: Clock;
  /** Receives a warning when a connection is closed for a limit or a protocol error. Default: nothing is logged. */
  readonly logger?: Logger;
  /** Of a message; a larger one is refused with RESOURCE_EXHAUSTED. */
  readonly receiveBytesMax: number;
  /** For what is there of requests that are not whole yet. */
  readonly room: RequestRoom;
  /** How much may be on its way to this member before it says that it has read some. */
  readonly windowBytes: number;
  /** See ConnectionOptions of HTTP/2. */
  readonly pace?: Pace | undefined;
  /** Where the other streams are served. Default: behind the relay. */
  readonly door?: LocalDoor;
  /** Takes a connection within this process, for what `caller` asks. */
  readonly relay: (connection: Duplex, caller: Socket) => void;
}

/** On one connection. Watches are streams too, and some clients open one for each: far above what they need. */
export const streamsPerConnectionMax = 16_384;
/**
 * A connection on which nobody has ever asked anything ends: whoever keeps many of them takes the room of others. gRPC's clients connect when
 * they have something to ask; one that comes later connects again by itself.
 */
export const unusedMs = 300_000;
/** For a first call that is on its way when the client is told to ask elsewhere. */
export const noticeMs = 5_000;
/** A connection that answers no ping for so long is dead: its streams and memory are freed. */
const KEEPALIVE_MS = { interval: 30_000, timeout: 20_000 } as const;

export class GrpcConnections {
  readonly #parts: ConnectionsParts;
  readonly #unary = new Map<string, ServeUnary>();
  readonly #streams = new Map<string, { readonly open: OpenStream; readonly measure: MethodStats }>();
  readonly #open = new Set<Http2Connection>();
  readonly #log: CloseLog;
  #isDraining = false;

  constructor(parts: ConnectionsParts) {
    this.#parts = parts;
    this.#log = new CloseLog(parts.clock, parts.logger);
  }

  /** `path`: /package.Service/Method. */
  serve(path: string, serve: ServeUnary): void {
    this.#unary.set(path, serve);
  }

  /** The same for a method that streams both ways. */
  serveStream(path: string, open: OpenStream, measure: MethodStats): void {
    this.#streams.set(path, { open, measure });
  }

  take(socket: Socket): void {
    const { clock, windowBytes, pace, relay } = this.#parts;
    const address = addressOn(socket);
    const relayed = new Relay((connection) => relay(connection, socket));
    const connection: Http2Connection = new Http2Connection(socket, {
      clock,
      streamsMax: streamsPerConnectionMax,
      windowBytes,
      pace,
      keepaliveMs: KEEPALIVE_MS,
      unusedMs: { timeout: unusedMs, grace: noticeMs },
      accept: (stream, headers) =>
        this.#served(stream, headers, credentialsIn(headers, socket, address)) ??
        relayed.take(stream, headers, connection.roundTrips),
      onError: ({ code, message }) => this.#log.warn(socket, code, message),
    });
    this.#open.add(connection);
    socket.once('close', () => {
      this.#open.delete(connection);
      relayed.close();
    });
    // It was about to speak when the others were told.
    if (this.#isDraining) connection.drain();
  }

  /** Tells every client to ask elsewhere. A connection ends when its last call has ended. */
  drain(): void {
    this.#isDraining = true;
    for (const connection of this.#open) connection.drain();
  }

  #served(stream: Http2Stream, headers: RequestHeaders, credentials: Credentials): DataReader | undefined {
    const timeoutMs = timeoutMsFrom(headers['grpc-timeout']);
    if (!isUncompressedGrpc(headers) || timeoutMs === undefined) return undefined;
    const { clock, receiveBytesMax, room, door } = this.#parts;
    const path = headers[':path'] ?? '';
    const serve = this.#unary.get(path);
    if (serve !== undefined) {
      const deadline = timeoutMs === Infinity ? undefined : clock.now() + timeoutMs;
      const requiresLeader = headers['hasleader'] === 'true';
      return new UnaryStream(stream, { credentials, deadline, requiresLeader, receiveBytesMax, room, serve });
    }
    const streaming = this.#streams.get(path);
    if (streaming !== undefined && timeoutMs === Infinity)
      return new Http2MessageStream(stream, { credentials, receiveBytesMax, room, ...streaming });
    if (door?.hasStream(path) !== true) return undefined;
    return new ServiceStream(stream, { path, headers, credentials, timeoutMs, receiveBytesMax, room, door, clock });
  }
}
