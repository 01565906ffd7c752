/** Connects the transports to ClientPresence. */
import type { Socket } from 'node:net';
import { type ClientPresence, isClientCall } from '../../lib/client-presence.ts';
import type { InProcessTransport, LocalStreamHandler } from './in-process.ts';

/** Returns a listener for the request paths of an HTTP/2 connection, which is tracked from its first client call. */
export function trackSocket(
  clients: ClientPresence | undefined,
  socket: Socket,
  ping: () => void,
): (path?: string) => void {
  let isTracked = false;
  return (path = '') => {
    if (isTracked || clients === undefined || socket.destroyed || !isClientCall(path)) return;
    isTracked = true;
    socket.once('close', clients.add({ received: () => socket.bytesRead, ping }));
  };
}

/** Returns a transport whose callers count as clients: the HTTP APIs and an embedding program, but not the console. */
export function trackInProcess(clients: ClientPresence | undefined, transport: InProcessTransport): InProcessTransport {
  if (clients === undefined) return transport;
  return {
    unary(method, request, options, done) {
      if (!isClientCall(method)) return transport.unary(method, request, options, done);
      const end = clients.openCall();
      const cancel = transport.unary(method, request, options, (status, response) => {
        end();
        done(status, response);
      });
      return () => {
        end();
        cancel();
      };
    },
    stream(method, metadata, handler, from) {
      if (!isClientCall(method)) return transport.stream(method, metadata, handler, from);
      // A client in this process is always reachable.
      let checks = 0;
      const remove = clients.add({ received: () => from?.bytesRead ?? (checks += 1) });
      const tracked: LocalStreamHandler = {
        isDisconnected: handler.isDisconnected,
        onMessage: (bytes) => handler.onMessage(bytes),
        onEnd(status) {
          remove();
          handler.onEnd(status);
        },
      };
      return transport.stream(method, metadata, tracked, from);
    },
  };
}
