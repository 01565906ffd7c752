import type { Socket } from 'node:net';

/** Returns whether a socket has received a FIN or RST. A timeout or a local `destroy` does not count. */
export function isClosedByRemote({ readableEnded, errored }: Socket): boolean {
  const code = (errored as NodeJS.ErrnoException | null)?.code;
  return readableEnded || code === 'ECONNRESET' || code === 'EPIPE';
}
