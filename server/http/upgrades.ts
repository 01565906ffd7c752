/** Helpers for HTTP/1.1 requests with an Upgrade header, for which Node.js hands over the raw socket. */
import { type IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { type Exchange, createExchange, isStillSending } from './reply.ts';

/**
 * Returns whether a request whose headers have just arrived may take over its socket as a WebSocket: a GET without a
 * body, and with no unfinished response before it. Every other request is served as if it had no Upgrade header.
 * Java's client offers HTTP/2 with every request, and some proxies add `Upgrade: websocket` to every request.
 */
export function isWebSocketHandshake(request: IncomingMessage): boolean {
  const { method, headers, socket } = request;
  const offersWebSocket = method === 'GET' && headers.upgrade?.toLowerCase() === 'websocket';
  return offersWebSocket && !isStillSending(request) && !hasUnfinishedResponse(socket);
}

/**
 * Reads the private `_httpMessage`, because no event reports the responses that Node.js sends by itself, such as 400
 * for a missing Host header. bad-requests.slow.test.ts covers this access.
 */
function hasUnfinishedResponse(socket: Socket): boolean {
  return Reflect.get(socket, '_httpMessage') instanceof ServerResponse;
}

/** Returns a request/response pair for answering without an upgrade. The connection closes after the response. */
export function exchangeOn(request: IncomingMessage, socket: Socket): Exchange {
  const response = new ServerResponse(request);
  response.shouldKeepAlive = false;
  response.assignSocket(socket);
  // `end` alone would leave the socket open for as long as the client does not close its side.
  response.on('finish', () => socket.destroySoon());
  return createExchange(request, response);
}
