/**
 * A grpc-js server that does not listen itself: it is handed connections. With `--grpc-server=grpc-js` those are the
 * clients' sockets. With the built-in server they are the in-memory connections of relay.ts.
 */
import type { Http2Server, ServerHttp2Session } from 'node:http2';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { type ConnectionInjector, Server, ServerCredentials } from '@grpc/grpc-js';
import { assert } from '../../../common/assert.ts';
import type { Clock } from '../../lib/clock.ts';
import type { Logger } from '../../lib/logger.ts';
import type { MemoryBudget } from '../call/partial-message.ts';
import type { MethodRegistry } from '../call/registry.ts';
import { CloseLog } from '../listener/close-log.ts';
import { registerMethods } from './calls.ts';
import { interceptStreams, type StreamListener } from './stream-hook.ts';
import type { ClientPresence } from '../../lib/client-presence.ts';
import { trackSocket } from '../call/track-clients.ts';

/** How long the client has to close the socket after the server has ended its side. */
const LINGER_MS = 2_000;

/** The options that the built-in server and the grpc-js server share. */
export interface CommonServerOptions {
  /** Every method must be registered before the server is created. */
  readonly methods: MethodRegistry;
  readonly clock: Clock;
  /** Receives a warning when a connection is closed for a limit or a protocol error. Default: nothing is logged. */
  readonly logger?: Logger;
  /** The maximum size of a request message. A larger message fails with RESOURCE_EXHAUSTED. */
  readonly receiveBytesMax: number;
  /** The memory budget that partly received messages count against. */
  readonly budget: MemoryBudget;
  /** Serves HTTP/2 requests that are not gRPC. Default: grpc-js rejects them with status 415. */
  readonly onHttpRequest?: StreamListener | undefined;
  /** Tracks whether clients reach this member. Default: they are not tracked. */
  readonly clients?: ClientPresence | undefined;
  /** Adds services that are implemented by a grpc-js plugin, such as reflection. */
  readonly addServices?: ((server: Server) => void) | undefined;
}

export interface GrpcJsServerOptions extends CommonServerOptions {
  /** Maximum concurrent streams on one connection. */
  readonly streamsMax: number;
  /** Per-connection limits (see grpc/connections.ts). Omitted if the built-in server is in front and enforces them. */
  readonly connectionLimits?: {
    readonly windowBytes: number;
    readonly keepaliveMs: { readonly interval: number; readonly timeout: number };
    readonly unusedMs: number;
  };
}

export class GrpcJsServer {
  readonly #options: GrpcJsServerOptions;
  readonly #server: Server;
  readonly #injector: ConnectionInjector;
  readonly #http2: Http2Server;
  readonly #log: CloseLog;
  #isDraining = false;

  constructor(options: GrpcJsServerOptions) {
    const { clock, connectionLimits: limits } = options;
    this.#options = options;
    this.#log = new CloseLog(clock, options.logger);
    this.#server = new Server({
      'grpc.max_receive_message_length': options.receiveBytesMax,
      'grpc.max_send_message_length': -1,
      'grpc.max_concurrent_streams': options.streamsMax,
      'grpc.enable_channelz': 0,
      ...(limits !== undefined && {
        'grpc.keepalive_time_ms': limits.keepaliveMs.interval,
        'grpc.keepalive_timeout_ms': limits.keepaliveMs.timeout,
      }),
    });
    registerMethods(this.#server, options.methods, clock);
    options.addServices?.(this.#server);
    // Insecure credentials are correct: sockets arrive here after the listener has done the TLS handshake.
    this.#injector = this.#server.createConnectionInjector(ServerCredentials.createInsecure());
    this.#http2 = http2ServerOf(this.#server);
    if (limits !== undefined) this.#http2.updateSettings({ initialWindowSize: limits.windowBytes });
    interceptStreams(this.#http2, options.budget, options.onHttpRequest);
  }

  accept(socket: Socket): void {
    const { clock, connectionLimits: limits } = this.#options;
    const { remoteAddress, remotePort } = socket;
    // After the graceful close of a session, Node.js waits without a timeout for the client to close the socket.
    socket.once('finish', () => {
      const linger = clock.setTimer(() => socket.destroy(), LINGER_MS);
      socket.once('close', () => linger.cancel());
    });
    const session = this.acceptRelayed(socket, socket);
    if (session === undefined || limits === undefined) return;
    session.setLocalWindowSize(limits.windowBytes);
    const track = trackSocket(this.#options.clients, socket, () => {
      if (!session.destroyed) session.ping(() => undefined);
    });
    session.on('stream', (_, headers) => track(headers[':path']));
    const unused = clock.setTimer(() => {
      this.#log.warn({ remoteAddress, remotePort }, 'unused', `no request within ${limits.unusedMs} ms`);
      session.destroy();
    }, limits.unusedMs);
    for (const event of ['stream', 'close']) session.once(event, () => unused.cancel());
    session.on('error', ({ code = '', message }: NodeJS.ErrnoException) => {
      if (code.startsWith('ERR_HTTP2_')) this.#log.warn({ remoteAddress, remotePort }, code, message);
    });
    // Shutdown began while this client was still in its handshake, so close its session now.
    if (this.#isDraining) session.close();
  }

  /**
   * Serves `connection`, and gives its calls the address and certificate of `client`. Returns undefined if Node.js
   * rejects the connection, as it does with a TLS client that did not negotiate HTTP/2.
   */
  acceptRelayed(connection: Duplex, client: Socket): ServerHttp2Session | undefined {
    let accepted: ServerHttp2Session | undefined;
    const onSession = (session: ServerHttp2Session): void => {
      Object.defineProperty(session, 'socket', { value: client });
      accepted = session;
    };
    // Node.js emits 'session' synchronously inside `injectConnection`, so the listener sees only this connection.
    this.#http2.on('session', onSession);
    this.#injector.injectConnection(connection);
    this.#http2.off('session', onSession);
    return accepted;
  }

  drain(): void {
    this.#isDraining = true;
    // Avoid ConnectionInjector.drain: it ends open calls with CANCELLED, and clients must see a lost connection.
    this.#injector.destroy();
  }

  close(): void {
    this.#server.forceShutdown();
  }
}

/**
 * Returns the private HTTP/2 server inside grpc-js. This is safe because the grpc-js version is pinned and
 * stream-hook.slow.test.ts covers this access.
 */
function http2ServerOf(server: Server): Http2Server {
  const { http2Servers } = server as unknown as { readonly http2Servers?: unknown };
  assert(http2Servers instanceof Map && http2Servers.size === 1, 'grpc-js does not have exactly one HTTP/2 server');
  return http2Servers.keys().next().value as Http2Server;
}
