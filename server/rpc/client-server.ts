/**
 * The client door: etcd's services on every address that clients may use, with a limit on whatever a client can make
 * this member hold. Starts and stops; what requests mean is the services' business. Whoever does not speak gRPC is served by
 * somebody else, on the same port.
 */
import type { Socket } from 'node:net';
import { HealthDefinition } from '@quorate/proto/grpc/health.js';
import { systemClock } from '../lib/clock.js';
import type { EndpointUrl } from '../lib/endpoint-url.js';
import type { Traffic } from '../stats/traffic.js';
import type { LeaseMember } from '../member/lease-member.js';
import type { Certificates } from '../tls/certificates.js';
import {
  type ClientServicesOptions,
  receiveOverheadBytes,
  registerClientServices,
  servedServices,
} from './client-services.js';
import type { StreamListener } from './grpc-js/stream-hook.js';
import { RequestGate } from './call/request-limiter.js';
import { createGrpcServer, type GrpcServerKind } from './grpc/connections.js';
import { Health } from './admin/health-service.js';
import { Listeners } from './listener/listeners.js';
import { type InProcessTransport, LocalDoor } from './call/in-process.js';
import { Pace } from './call/read-throttle.js';
import type { SessionSource } from './session/session-port.js';
import { MethodRegistry } from './call/registry.js';

/** Serves those who speak HTTP and not gRPC. */
export interface PlainHttp {
  /** A connection of HTTP/1.1, whose first bytes wait in the socket. */
  readonly takeConnection: (socket: Socket) => void;
  /** A request of HTTP/2, on a connection that gRPC may use as well. */
  readonly takeStream: StreamListener;
  /** No connection is kept for another request. */
  drain(): void;
}

export interface ClientServerOptions extends ClientServicesOptions {
  /** Default: gRPC is all that is spoken. Given the services, for what they are asked in another way, and the leases of the member. */
  readonly plainHttp?: ((inProcess: InProcessTransport, leases: LeaseMember) => PlainHttp) | undefined;
  readonly listen: readonly EndpointUrl[];
  /** For those of them that begin with https. */
  readonly certificates?: Certificates | undefined;
  /** The gRPC implementation that serves the port. Default: `builtin`. */
  readonly grpcServer?: GrpcServerKind | undefined;
  readonly enableReflection: boolean;
  /** How many requests wait for the cluster. Default: none ever does. */
  readonly backlog?: () => number;
  /** Where connections are counted; default: nowhere. */
  readonly traffic?: Traffic;
}

export interface ClientServer {
  /** What clients of sessions reach over gRPC, for whoever reaches this member without it. */
  readonly sessions: SessionSource;
  /** All services, for clients in this process. */
  readonly door: InProcessTransport;
  /** In the order of `listen`, with the ports that were really taken. */
  readonly addresses: readonly EndpointUrl[];
  /** Refuses new requests with STOPPED, lets those in flight finish for `graceMs`, then cuts what is left. Idempotent. */
  stop(graceMs: number): Promise<void>;
}

/**
 * 400 Mbit/s at a round trip of 40 ms. Not more, because answers to pings wait behind it: clients give them 3 s, in which a
 * line of 6 Mbit/s carries as much.
 */
const WINDOW_BYTES = 2 * 1024 * 1024;
/** After the last request was answered: time for the answers to leave and for clients to hang up. */
const lingerMs = 250;

/** Rejects with ListenError when an address cannot be taken; then nothing is left behind. */
export async function startClientServer(options: ClientServerOptions): Promise<ClientServer> {
  const { member, clock, logger, certificates } = options;
  const methods = new MethodRegistry();
  const gate = new RequestGate();
  const services = registerClientServices(methods, gate, options);
  const names = servedServices.map(({ fullName }) => fullName);
  const health = new Health(methods, member, names);
  const reflection = options.enableReflection ? await import('./admin/reflection.js') : undefined;

  const inProcess = new LocalDoor(clock, methods);
  const plainHttp = options.plainHttp?.(inProcess, options.leases);
  const server = createGrpcServer(options.grpcServer, {
    methods,
    clock,
    logger,
    receiveBytesMax: options.maxRequestBytes + receiveOverheadBytes,
    room: gate,
    windowBytes: WINDOW_BYTES,
    // The throttle waits for real I/O, so it uses the system clock even if a test has frozen the member's clock.
    pace: new Pace(systemClock, options.backlog ?? (() => 0)),
    onHttpRequest: plainHttp?.takeStream,
    addServices: (library) => reflection?.serveReflection(library, [...names, HealthDefinition.fullName]),
  });
  const onConnection = (socket: Socket): void => {
    options.traffic?.track(socket);
    server.accept(socket);
  };
  const listeners = new Listeners({ clock, logger, certificates, onConnection, onHttp1: plainHttp?.takeConnection });
  try {
    const addresses = await listeners.listen(options.listen);
    let stopped: Promise<void> | undefined;
    return { addresses, sessions: services.sessions, door: inProcess, stop: (graceMs) => (stopped ??= stop(graceMs)) };
  } catch (error) {
    plainHttp?.drain();
    server.close();
    throw error;
  }

  async function stop(graceMs: number): Promise<void> {
    listeners.stopListening();
    health.stop();
    inProcess.drain();
    plainHttp?.drain();
    const idle = services.stop();
    server.drain();
    await before(graceMs, idle);
    // What is left then are clients that do not hang up.
    await before(lingerMs, listeners.allClosed());
    listeners.destroyConnections();
    inProcess.close();
    server.close();
  }
}

/** Waits for `event`, but not longer than `ms`, whatever time is for the member: a test that has stopped it does not let any pass. */
function before(ms: number, event: Promise<void>): Promise<void> {
  return new Promise((resolve) => {
    const timer = systemClock.setTimer(resolve, ms);
    void event.then(() => {
      timer.cancel();
      resolve();
    });
  });
}
