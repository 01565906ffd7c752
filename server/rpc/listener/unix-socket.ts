/** Binds Unix domain sockets, and gives their connections the address that logs and limits need. */
import { once } from 'node:events';
import { lstat, rm, stat } from 'node:fs/promises';
import { connect, type Server, Socket } from 'node:net';
import { dirname } from 'node:path';
import type { TLSSocket } from 'node:tls';

/** The remote address of all clients of Unix sockets. They share the per-address limits, as loopback clients do. */
export const UNIX_CLIENT = 'unix';

let connectionsNamed = 0;

/** Binds `server` to the socket file, and replaces a stale one. Closing the server removes the file. */
export async function listenOnSocket(server: Server, path: string): Promise<void> {
  // Node.js would report a missing directory as EACCES.
  await stat(dirname(path));
  await removeStaleSocket(path);
  // Node.js rejects a path that looks like a port number.
  await once(server.listen({ path: Number.isNaN(Number(path)) ? path : `./${path}` }), 'listening');
}

/** Removes the socket file of a crashed process. Throws if the file is in use or is not a socket. */
export async function removeStaleSocket(path: string): Promise<void> {
  const found = await lstat(path).catch(() => undefined);
  if (found === undefined) return;
  if (!found.isSocket()) throw new Error('the file exists and is not a socket');
  const probe = connect({ path });
  const failure = await once(probe, 'connect').then(
    () => Object.assign(new Error('another listener is using the socket'), { code: 'EADDRINUSE' }),
    (error: NodeJS.ErrnoException) => (error.code === 'ECONNREFUSED' ? undefined : error),
  );
  probe.destroy();
  if (failure !== undefined) throw failure;
  // Another process may have replaced the file during the probe. Binding then fails with EADDRINUSE.
  const current = await lstat(path).catch(() => undefined);
  if (current?.ino === found.ino && current.ctimeMs === found.ctimeMs) await rm(path, { force: true });
}

/** Gives a Unix connection, which has no remote address, the unique address `unix:N`. */
export function nameUnixClient(socket: Socket, number = ++connectionsNamed): void {
  Object.defineProperties(socket, { remoteAddress: { value: UNIX_CLIENT }, remotePort: { value: number } });
}

/**
 * Copies the address of a Unix connection to the TLS socket that wraps it. Node.js links the two only through the
 * private `_parent`, which unix-sockets.slow.test.ts covers.
 */
export function inheritUnixName(socket: TLSSocket): void {
  const parent: unknown = Reflect.get(socket, '_parent');
  if (parent instanceof Socket && parent.remoteAddress === UNIX_CLIENT) nameUnixClient(socket, parent.remotePort);
}
