/**
 * Opens a tunnel through a proxy with HTTP CONNECT. The proxy support of grpc-js is not used, because its socket cannot
 * be closed while it waits for the proxy.
 */
import { request } from 'node:http';
import type { Socket } from 'node:net';

/** Resolves when the proxy has connected `socket` to `address` (host:port). Rejects when it refuses or the socket closes. */
export function openTunnel(socket: Socket, { username, password }: URL, address: string): Promise<void> {
  const user = Buffer.from(`${decodeURIComponent(username)}:${decodeURIComponent(password)}`).toString('base64');
  const headers = { host: address, ...(username !== '' && { 'proxy-authorization': `Basic ${user}` }) };
  return new Promise((resolve, reject) => {
    request({ method: 'CONNECT', path: address, headers, createConnection: () => socket })
      .once('connect', ({ statusCode }, _, head) => {
        if (statusCode !== 200) return reject(new Error(`HTTP status ${statusCode}`));
        if (head.length > 0) socket.unshift(head);
        resolve();
      })
      .on('error', reject)
      .end();
  });
}
