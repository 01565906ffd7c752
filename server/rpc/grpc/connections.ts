/**
 * The built-in gRPC server. It serves uncompressed calls of registered methods on our own HTTP/2, and relays every other
 * request (compressed calls, reflection, unknown methods, plain HTTP/2) to a grpc-js server in this process.
 */
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import type { Credentials } from '../../member/auth/auth-member.ts';
import { addressOn, credentialsIn, requiresLeader } from '../call/credentials.ts';
import type { ReadThrottle } from '../call/read-throttle.ts';
import { isUncompressedGrpc, timeoutMsFrom } from '../framing/headers.ts';
import { Relay } from '../grpc-js/relay.ts';
import { type CommonServerOptions, GrpcJsServer } from '../grpc-js/server.ts';
import type { RequestHeaders } from '../http2/hpack-decoder.ts';
import { Http2Connection } from '../http2/server-connection.ts';
import type { DataReader, Http2Stream } from '../http2/stream.ts';
import { CloseLog } from '../listener/close-log.ts';
import { Http2MessageStream } from './message-stream.ts';
import { ARRIVING_BYTES, UnaryStream } from './unary-stream.ts';
import { HeapAccount } from '../../lib/heap-account.ts';
import { admitRelayed } from './relay-admission.ts';
import { trackSocket } from '../call/track-clients.ts';

/** The values of `--grpc-server`. */
export type GrpcServerKind = 'builtin' | 'grpc-js';

/** Serves gRPC on sockets that Listeners has accepted. */
export interface GrpcServer {
  accept(socket: Socket): void;
  /** Sends GOAWAY on every connection. Each connection closes when its last call has ended. */
  drain(): void;
  /** Frees the gRPC server's resources. The caller destroys the sockets. */
  close(): void;
}

export interface GrpcServerOptions extends CommonServerOptions {
  /** The HTTP/2 flow-control window for receiving, per stream and per connection. */
  readonly windowBytes: number;
  /** Maximum concurrent streams on one connection. Default, also for 0 and for larger values: 16,384. */
  readonly streamsMax?: number | undefined;
  /** Slows down reading from a client that floods the member. Only the built-in server uses it. Default: no throttle. */
  readonly throttle?: ReadThrottle | undefined;
  /** Counts the requests that are arriving or relayed to grpc-js. Default: a large heap for each connection. */
  readonly heap?: HeapAccount;
}

/** Maximum concurrent streams on one connection. It is generous because some clients open a stream for each watch. */
export const streamsPerConnectionMax = 16_384;
/**
 * A connection that has not made any request after this long is closed, so that unused connections cannot exhaust the
 * connection limit. gRPC clients reconnect by themselves when they have a call to make.
 */
export const unusedMs = 300_000;
/** Grace period after the GOAWAY on an unused connection, for a first call that is already in transit. */
export const unusedGraceMs = 5_000;
/** A silent client is pinged after `interval`, and its connection is closed if it stays silent for `timeout`. */
const KEEPALIVE_MS = { interval: 30_000, timeout: 20_000 } as const;

/** Creates the server that `--grpc-server` selects. Default: the built-in server. */
export function createGrpcServer(kind: GrpcServerKind | undefined, options: GrpcServerOptions): GrpcServer {
  if (kind === 'grpc-js') {
    const connectionLimits = { windowBytes: options.windowBytes, keepaliveMs: KEEPALIVE_MS, unusedMs };
    return new GrpcJsServer({ ...options, streamsMax: streamsMaxOf(options), connectionLimits });
  }
  const fallback = new GrpcJsServer({ ...options, streamsMax: streamsPerConnectionMax });
  const connections = new GrpcConnections(options, (connection, client) => fallback.acceptRelayed(connection, client));
  return {
    accept: (socket) => connections.accept(socket),
    drain: () => connections.drain(),
    close: () => fallback.close(),
  };
}

function streamsMaxOf({ streamsMax }: GrpcServerOptions): number {
  return Math.min(streamsMax || Infinity, streamsPerConnectionMax);
}

export class GrpcConnections {
  readonly #options: GrpcServerOptions;
  readonly #relay: (connection: Duplex, client: Socket) => void;
  readonly #open = new Set<Http2Connection>();
  readonly #log: CloseLog;
  #isDraining = false;

  /**
   * Requests of `client` that this server cannot serve are forwarded over an in-memory connection. `relay` hands that
   * connection to grpc-js.
   */
  constructor(options: GrpcServerOptions, relay: (connection: Duplex, client: Socket) => void) {
    this.#options = options;
    this.#relay = relay;
    this.#log = new CloseLog(options.clock, options.logger);
  }

  accept(socket: Socket): void {
    const { clock, windowBytes, throttle, heap = new HeapAccount() } = this.#options;
    const address = addressOn(socket);
    const relayed = new Relay((connection) => this.#relay(connection, socket), heap);
    const track = trackSocket(this.#options.clients, socket, () => connection.ping());
    const connection: Http2Connection = new Http2Connection(socket, {
      clock,
      streamsMax: streamsMaxOf(this.#options),
      windowBytes,
      throttle,
      keepaliveMs: KEEPALIVE_MS,
      unusedMs: { timeout: unusedMs, grace: unusedGraceMs },
      accept: (stream, headers) => {
        track(headers[':path']);
        return (
          this.#serve(stream, headers, credentialsIn(headers, socket, address)) ??
          admitRelayed(stream, headers, heap, () => relayed.take(stream, headers, connection.roundTrips))
        );
      },
      onError: ({ code, message }) => this.#log.warn(socket, code, message),
    });
    this.#open.add(connection);
    socket.once('close', () => {
      this.#open.delete(connection);
      relayed.close();
    });
    // Shutdown began while this client was still in its handshake, so send it GOAWAY now.
    if (this.#isDraining) connection.drain();
  }

  drain(): void {
    this.#isDraining = true;
    for (const connection of this.#open) connection.drain();
  }

  /** Starts the call, or returns undefined if the request must be forwarded to the fallback grpc-js server. */
  #serve(stream: Http2Stream, headers: RequestHeaders, credentials: Credentials): DataReader | undefined {
    const timeoutMs = timeoutMsFrom(headers['grpc-timeout']);
    if (!isUncompressedGrpc(headers) || timeoutMs === undefined) return undefined;
    const { methods, clock, receiveBytesMax, budget, heap } = this.#options;
    const path = headers[':path'] ?? '';
    const needsLeader = requiresLeader(headers);
    const unary = methods.unary.get(path);
    if (unary !== undefined) {
      // `admitRelayed` needs more heap, so it refuses the call.
      if (heap?.hasRoomForRequest(ARRIVING_BYTES, 'high') === false) return undefined;
      const deadline = timeoutMs === Infinity ? undefined : clock.now() + timeoutMs;
      const options = { credentials, requiresLeader: needsLeader, deadline, receiveBytesMax, budget, serve: unary };
      return new UnaryStream(stream, options, heap);
    }
    const serve = methods.streams.get(path);
    if (serve === undefined) return undefined;
    const options = { credentials, requiresLeader: needsLeader, timeoutMs, receiveBytesMax, budget, clock, serve };
    return new Http2MessageStream(stream, options);
  }
}
