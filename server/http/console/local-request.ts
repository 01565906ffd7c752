/** Decides whether a request to the console comes from the member's own machine. */
import type { IncomingHttpHeaders } from 'node:http';
import { UNIX_CLIENT } from '../../rpc/listener/unix-socket.ts';

interface ReceivedRequest {
  readonly socket: { readonly remoteAddress?: string | undefined };
  readonly headers: IncomingHttpHeaders;
}

const PROXY_HEADERS = ['forwarded', 'via', 'x-forwarded-for', 'x-forwarded-host', 'x-forwarded-proto', 'x-real-ip'];
/** Not all of 127.0.0.0/8, because the sidecar of a service mesh delivers remote traffic from 127.0.0.6. */
const LOCAL_ADDRESSES = [UNIX_CLIENT, '::1', '127.0.0.1'];
const LOOPBACK_HOST = /^(localhost|127\.0\.0\.1|\[::1\])(:\d+)?$/i;

/**
 * Returns true for a local connection that also names the loopback interface, as one through a port-forward does. A
 * reverse proxy connects locally too, but the name in the user's URL then arrives in `Host` or in `Origin`.
 */
export function isLocal({ socket, headers }: ReceivedRequest): boolean {
  const { host = '', origin } = headers;
  return (
    LOCAL_ADDRESSES.includes((socket.remoteAddress ?? '').replace(/^::ffff:/, '')) &&
    PROXY_HEADERS.every((name) => headers[name] === undefined) &&
    LOOPBACK_HOST.test(host) &&
    (origin === undefined || LOOPBACK_HOST.test(origin.replace(/^https?:\/\//, '')))
  );
}
