/**
 * Opens a tunnel through a proxy with HTTP CONNECT. The proxy support of grpc-js is not used, because its socket cannot
 * be closed while it waits for the proxy.
 */
import type { Socket } from 'node:net';

/** Resolves when the proxy has connected `socket` to `address` (host:port). Rejects when it refuses or the socket closes. */
export async function openTunnel(socket: Socket, { username, password }: URL, address: string): Promise<void> {
  // Since Node.js 22, an import of this module also loads the WebSocket client, which would slow every program's startup.
  const { request } = await import('node:http');
  if (socket.destroyed) throw socket.errored ?? new Error('socket hang up');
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
