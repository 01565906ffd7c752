/** Helpers for HTTP/1.1 requests with an Upgrade header, for which Node.js hands over the raw socket. */
import { type IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { type Exchange, createExchange } from './reply.js';

/** The option of `createServer` with which other offers are normal requests. Older releases of Node.js ignore it. */
export const ONLY_WEBSOCKETS: object = { shouldUpgradeCallback: isWebSocket };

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

/**
 * Pushes a request back into its socket without the upgrade headers, so that it is parsed again as a normal request.
 * Some clients, such as Java's, offer an HTTP/2 upgrade with every request and work without it. `head` holds the bytes
 * that were read after the request headers. Only releases of Node.js without `shouldUpgradeCallback` need this.
 */
export function putBack({ method, url, httpVersion, rawHeaders }: IncomingMessage, socket: Socket, head: Buffer): void {
  const lines = [`${method} ${url} HTTP/${httpVersion}`];
  for (let at = 0; at < rawHeaders.length; at += 2) {
    const name = rawHeaders[at] ?? '';
    if (!/^(upgrade|connection|http2-settings)$/i.test(name)) lines.push(`${name}: ${rawHeaders[at + 1]}`);
  }
  socket.unshift(Buffer.concat([Buffer.from(`${lines.join('\r\n')}\r\n\r\n`, 'latin1'), head]));
}
