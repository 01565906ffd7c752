/**
 * The client door: etcd's services on every address that clients may use, with a limit on whatever a client can make
 * this member hold. Starts and stops; what requests mean is the services' business. Whoever does not speak gRPC is served by
 * somebody else, on the same port.
 */
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { Server, ServerCredentials } from '@grpc/grpc-js';
import { HealthDefinition } from '@quorate/proto/grpc/health.js';
import { systemClock } from '../lib/clock.js';
import type { EndpointUrl } from '../lib/endpoint-url.js';
import { CallStats } from '../stats/call-stats.js';
import type { Traffic } from '../stats/traffic.js';
import type { LeaseMember } from '../member/lease-member.js';
import type { Certificates } from '../tls/certificates.js';
import { type ClientServicesOptions, receiveOverheadBytes, serveClients, servedServices } from './client-services.js';
import { lookAtRequests, type StreamListener } from './grpc-js/stream-hook.js';
import { RequestGate } from './call/request-limiter.js';
import { GrpcConnections, streamsPerConnectionMax } from './grpc/connections.js';
import { relayTo } from './grpc-js/relay.js';
import { Health } from './admin/health-service.js';
import { Listeners } from './listener/listeners.js';
import { LocalDoor } from './call/in-process.js';
import { Pace } from './call/read-throttle.js';
import type { SessionSource } from './session/session-port.js';
import { serveSessionsDirectly } from './session/session-service.js';
import { refuseOtherMethods } from './call/unimplemented.js';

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
  readonly plainHttp?: ((door: LocalDoor, leases: LeaseMember) => PlainHttp) | undefined;
  readonly listen: readonly EndpointUrl[];
  /** For those of them that begin with https. */
  readonly certificates?: Certificates | undefined;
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
  readonly door: LocalDoor;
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
  const { member, clock, logger, certificates, measures = new CallStats() } = options;
  const receiveBytesMax = options.maxRequestBytes + receiveOverheadBytes;
  const door = new LocalDoor(clock);
  const plainHttp = options.plainHttp?.(door, options.leases);
  const gate = new RequestGate();
  const { server, injector, relay } = libraryServer(receiveBytesMax, plainHttp?.takeStream);
  // On real time, as what it waits for: a test that has stopped the member's lets none pass.
  const pace = new Pace(systemClock, options.backlog ?? (() => 0));
  const parts = { clock, logger, receiveBytesMax, room: gate, windowBytes: WINDOW_BYTES, pace, door, relay };
  const connections = new GrpcConnections(parts);
  const services = serveClients(
    {
      register(...method) {
        door.register(...method);
        return server.register(...method);
      },
    },
    {
      serve(path, serve) {
        door.serve(path, serve);
        connections.serve(path, serve);
      },
    },
    gate,
    { ...options, measures },
  );
  for (const service of servedServices) refuseOtherMethods(server, service);
  const names = servedServices.map(({ fullName }) => fullName);
  const health = new Health(server, member, names);
  if (options.enableReflection) {
    (await import('./admin/reflection.js')).serveReflection(server, [...names, HealthDefinition.fullName]);
  }

  serveSessionsDirectly(connections, services.sessions, options.auth, measures);
  const onConnection = (socket: Socket): void => {
    options.traffic?.track(socket);
    connections.take(socket);
  };
  const listeners = new Listeners({ clock, logger, certificates, onConnection, onHttp1: plainHttp?.takeConnection });
  try {
    const addresses = await listeners.listen(options.listen);
    let stopped: Promise<void> | undefined;
    return { addresses, sessions: services.sessions, door, stop: (graceMs) => (stopped ??= stop(graceMs)) };
  } catch (error) {
    plainHttp?.drain();
    server.forceShutdown();
    throw error;
  }

  async function stop(graceMs: number): Promise<void> {
    listeners.stopListening();
    health.stop();
    door.refuse();
    plainHttp?.drain();
    const idle = services.stop();
    // Tells every client to go elsewhere; a connection ends by itself when its last stream has ended. Not drain(),
    // which ends what is left with CANCELLED: to the client it must look like a lost connection.
    connections.drain();
    injector.destroy();
    await before(graceMs, idle);
    // What is left then are clients that do not hang up.
    await before(lingerMs, listeners.allClosed());
    listeners.destroyConnections();
    door.close();
    server.forceShutdown();
  }
}

/** Listens nowhere: see relay.ts. */
function libraryServer(receiveBytesMax: number, onOther: StreamListener | undefined) {
  const server = new Server({
    'grpc.max_receive_message_length': receiveBytesMax,
    'grpc.max_send_message_length': -1,
    'grpc.max_concurrent_streams': streamsPerConnectionMax,
    'grpc.enable_channelz': 0,
  });
  const injector = server.createConnectionInjector(ServerCredentials.createInsecure());
  lookAtRequests(server, onOther);
  const relay = (connection: Duplex, caller: Socket): void => relayTo(server, injector, connection, caller);
  return { server, injector, relay };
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
