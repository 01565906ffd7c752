/** The sockets of a server of grpc-js: listened on here, not there, for all that is looked at before anything is asked. */
import { type Server, ServerCredentials } from '@grpc/grpc-js';
import { innerConnectionsMax } from '../listener/connection-limits.js';
import { Listeners, type ListenersPorts } from '../listener/listeners.js';

export type ServedBy = Omit<ListenersPorts, 'onConnection' | 'onHttp1' | 'connectionsMax'>;

/** From then on the server has an HTTP/2 server: see http2-servers.ts. */
export function listenersOf(server: Server, { certificates, clock, logger }: ServedBy): Listeners {
  const injector = server.createConnectionInjector(ServerCredentials.createInsecure());
  return new Listeners({
    certificates,
    clock,
    logger,
    onConnection: (socket) => injector.injectConnection(socket),
    connectionsMax: innerConnectionsMax(),
  });
}
