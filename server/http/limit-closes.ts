import type { Socket } from 'node:net';
import type { CloseLog } from '../rpc/listener/close-log.ts';

/** The size limit and timeouts at which Node's HTTP/1.1 server closes a connection. */
interface Limits {
  readonly maxHeaderSize: number;
  readonly headersTimeout: number;
  readonly keepAliveTimeout?: number;
}

/** Code of the error that destroys a socket whose client is still sending a refused request. */
export const REFUSED_BODY_TIMEOUT = 'REFUSED_BODY_TIMEOUT';

/**
 * Logs when an HTTP/1.1 connection is closed for a limit. It listens on the socket, because a 'clientError' listener on the server
 * would disable Node's 408 and 431 responses.
 */
export function logLimitCloses(socket: Socket, limits: Limits, log: CloseLog): void {
  // A destroyed socket may no longer know its address.
  const remote = { remoteAddress: socket.remoteAddress, remotePort: socket.remotePort };
  socket.on('error', ({ code, message }: NodeJS.ErrnoException) => {
    if (code === 'HPE_HEADER_OVERFLOW') {
      log.warn(remote, code, `the request headers exceed ${limits.maxHeaderSize} bytes`);
    } else if (code === 'ERR_HTTP_REQUEST_TIMEOUT') {
      log.warn(remote, code, `the request did not arrive within ${limits.headersTimeout} ms`);
    } else if (code === 'HPE_CHUNK_EXTENSIONS_OVERFLOW' || code === REFUSED_BODY_TIMEOUT) {
      log.warn(remote, code, message);
    }
  });
  if (limits.keepAliveTimeout === undefined) return;
  socket.once('timeout', () => log.warn(remote, 'idle', `no request within ${limits.keepAliveTimeout} ms`));
}
