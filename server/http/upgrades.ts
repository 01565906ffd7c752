/** Helpers for HTTP/1.1 requests with an Upgrade header, for which Node.js hands over the raw socket. */
import { type IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { type Exchange, createExchange } from './reply.js';

/** Whether a request offers the only upgrade that a member accepts. Java's client offers HTTP/2 with every request. */
export function isWebSocket({ headers }: IncomingMessage): boolean {
  return headers.upgrade?.toLowerCase() === 'websocket';
}

/** Returns a request/response pair for answering without an upgrade. The connection closes after the response. */
export function exchangeOn(request: IncomingMessage, socket: Socket): Exchange {
  const response = new ServerResponse(request);
  response.shouldKeepAlive = false;
  response.assignSocket(socket);
  response.on('finish', () => socket.end());
  return createExchange(request, response);
}
