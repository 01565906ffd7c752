/**
 * The client port: starts and stops the gRPC services on every client URL, with limits on the resources that clients
 * can use. Requests that are not gRPC go to the HTTP handler, on the same port.
 */
import type { Socket } from 'node:net';
import { HealthDefinition } from '../../proto/gen/grpc/health.ts';
import { systemClock, waitAtMost } from '../lib/clock.ts';
import type { EndpointUrl } from '../lib/endpoint-url.ts';
import type { Traffic } from '../stats/traffic.ts';
import type { Certificates } from '../tls/certificates.ts';
import {
  type ClientServices,
  type ClientServicesOptions,
  receiveOverheadBytes,
  registerClientServices,
  servedServices,
} from './client-services.ts';
import type { StreamListener } from './grpc-js/stream-hook.ts';
import { RequestLimiter } from './call/request-limiter.ts';
import {
  createGrpcServer,
  type GrpcServer,
  type GrpcServerKind,
  type GrpcServerOptions,
  streamsPerConnectionMax,
} from './grpc/connections.ts';
import { Health } from './admin/health-service.ts';
import { Listeners } from './listener/listeners.ts';
import { type InProcessTransport, InProcessServer } from './call/in-process.ts';
import { ReadThrottle } from './call/read-throttle.ts';
import type { SessionSource } from './session/session-port.ts';
import { MethodRegistry } from './call/registry.ts';
import { gateMethods, gateReadiness, type StartGate } from './call/start-gate.ts';
import type { ClientPresence } from '../lib/client-presence.ts';
import { trackInProcess } from './call/track-clients.ts';

/** Serves the requests on the client port that are plain HTTP and not gRPC. */
export interface PlainHttp {
  /** Takes over an HTTP/1.1 connection. Its first bytes are still unread in the socket. */
  readonly takeConnection: (socket: Socket) => void;
  /** Takes over one HTTP/2 request. The same connection may also carry gRPC calls. */
  readonly takeStream: StreamListener;
  /** Stops keeping connections alive between requests. */
  drain(): void;
}

/** The parts of the client port that the handler for plain HTTP uses. */
export type HttpServices = Pick<ClientServer, 'inProcess'> &
  Pick<ClientServices, 'leaderLoss'> &
  Pick<ClientServicesOptions, 'auth' | 'grants' | 'leases'> & {
    /** Like `inProcess`, but its callers do not count as clients. */
    readonly internal: InProcessTransport;
  };

export interface ClientServerOptions extends ClientServicesOptions {
  /** Creates the handler for plain HTTP, which calls the services in-process. Default: the port serves only gRPC. */
  readonly plainHttp?: ((services: HttpServices) => PlainHttp) | undefined;
  readonly listen: readonly EndpointUrl[];
  /** Additional URLs that serve only plain HTTP. Default: none. */
  readonly listenHttp?: readonly EndpointUrl[] | undefined;
  /** Maximum concurrent streams on one connection. Default, also for 0 and for larger values: 16,384. */
  readonly streamsMax?: number | undefined;
  /** While this gate is closed, only health checks are served. Default: no gate. */
  readonly gate?: StartGate | undefined;
  /** The TLS certificates for the `https` URLs in `listen`. */
  readonly certificates?: Certificates | undefined;
  /** The gRPC implementation that serves the port. Default: `builtin`. */
  readonly grpcServer?: GrpcServerKind | undefined;
  readonly enableReflection: boolean;
  /** Returns the number of pending proposals and reads. A high number throttles socket reads. Default: 0. */
  readonly backlog?: () => number;
  /** Tracks whether clients reach this member. Default: they are not tracked. */
  readonly clients?: ClientPresence | undefined;
  /** Counts the bytes that client connections carry. Default: they are not counted. */
  readonly traffic?: Traffic;
  /** Receives the time for which each TLS connection waited for its handshake to start. */
  readonly onHandshakeWait?: (ms: number) => void;
}

export interface ClientServer extends Pick<ClientServices, 'heartbeats'> {
  /** Opens streams of Quorate's session protocol (session.proto) directly, without gRPC. */
  readonly sessions: SessionSource;
  /** Calls the services from within this process. */
  readonly inProcess: InProcessTransport;
  /** The URLs of `listen`, in order, with port 0 replaced by the port that was bound. */
  readonly addresses: readonly EndpointUrl[];
  /** Fails new requests with STOPPED, waits up to `graceMs` for those in flight, then closes everything. Idempotent. */
  stop(graceMs: number): Promise<void>;
}

/**
 * The HTTP/2 receive window: enough for 400 Mbit/s at a round trip of 40 ms. It is no larger because a client's ping
 * can queue behind a full window of data. On a 6 Mbit/s link that takes 3 s, which is the clients' ping timeout.
 */
const WINDOW_BYTES = 2 * 1024 * 1024;
/** At shutdown, how long connections stay open so that the last responses are sent and clients can disconnect. */
const lingerMs = 250;

/** Starts serving clients. Rejects with ListenError if an address cannot be bound, after releasing everything. */
export async function startClientServer(options: ClientServerOptions): Promise<ClientServer> {
  const { member, auth, grants, leases, clock, logger, gate, streamsMax = 0, listenHttp = [] } = options;
  const methods = new MethodRegistry();
  const limiter = new RequestLimiter(options.heap);
  const services = registerClientServices(methods, limiter, options);
  const names = servedServices.map(({ fullName }) => fullName);
  if (gate !== undefined) gateMethods(methods, gate, clock);
  const health = new Health(methods, gate === undefined ? member : gateReadiness(member, gate), names, limiter.heap);
  const reflection = options.enableReflection ? await import('./admin/reflection.ts') : undefined;

  const internal = new InProcessServer(clock, methods);
  const inProcess = trackInProcess(options.clients, internal);
  const plainHttp = options.plainHttp?.({ inProcess, internal, auth, grants, leases, leaderLoss: services.leaderLoss });
  if (streamsMax > streamsPerConnectionMax)
    logger.warn(`--max-concurrent-streams is ${streamsMax}: using the maximum of ${streamsPerConnectionMax}`);
  const shared = {
    clock,
    logger,
    receiveBytesMax: options.maxRequestBytes + receiveOverheadBytes,
    budget: limiter,
    clients: options.clients,
    heap: limiter.heap,
    windowBytes: WINDOW_BYTES,
    streamsMax,
    // ReadThrottle waits for real I/O, so it uses the system clock even if a test has frozen the member's clock.
    throttle: new ReadThrottle(systemClock, options.backlog ?? (() => 0)),
    onHttpRequest: plainHttp?.takeStream,
  };
  const main = createPort(options, plainHttp, {
    ...shared,
    methods,
    addServices: (library) => reflection?.serveReflection(library, [...names, HealthDefinition.fullName]),
  });
  // This port needs an HTTP/2 server too. It has no methods, so gRPC calls fail with UNIMPLEMENTED.
  const httpOnly =
    listenHttp.length === 0 ? undefined : createPort(options, plainHttp, { ...shared, methods: new MethodRegistry() });
  const ports = httpOnly === undefined ? [main] : [main, httpOnly];
  try {
    const addresses = await main.listeners.listen(options.listen);
    const bound = await httpOnly?.listeners.listen(listenHttp);
    if (bound !== undefined) logger.info('serving HTTP', { clientHttpUrls: bound.map(({ url }) => url) });
    let stopped: Promise<void> | undefined;
    return { ...services, addresses, inProcess, stop: (graceMs) => (stopped ??= stop(graceMs)) };
  } catch (error) {
    plainHttp?.drain();
    ports.forEach(closePort);
    throw error;
  }

  async function stop(graceMs: number): Promise<void> {
    for (const { listeners } of ports) listeners.stopListening();
    health.stop();
    internal.drain();
    plainHttp?.drain();
    const idle = services.stop();
    for (const { server } of ports) server.drain();
    // These waits use the system clock, because a test may have frozen the member's clock.
    await waitAtMost(systemClock, graceMs, idle);
    // Give clients a moment to disconnect before their sockets are destroyed.
    await waitAtMost(systemClock, lingerMs, Promise.all(ports.map(({ listeners }) => listeners.allClosed())));
    ports.forEach(closePort);
    internal.close();
  }
}

/** Listeners and the HTTP/2 server that serves their connections. */
interface Port {
  readonly listeners: Listeners;
  readonly server: GrpcServer;
}

function createPort(options: ClientServerOptions, plainHttp: PlainHttp | undefined, serving: GrpcServerOptions): Port {
  const { clock, logger, certificates, heap } = options;
  const server = createGrpcServer(options.grpcServer, serving);
  const onConnection = (socket: Socket): void => {
    options.traffic?.track(socket);
    server.accept(socket);
  };
  const listeners = new Listeners({
    clock,
    logger,
    certificates,
    heap,
    onConnection,
    onHttp1: plainHttp?.takeConnection,
    onHandshakeWait: options.onHandshakeWait,
  });
  return { listeners, server };
}

function closePort({ listeners, server }: Port): void {
  listeners.stopListening();
  listeners.destroyConnections();
  server.close();
}
