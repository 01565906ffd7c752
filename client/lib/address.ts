import { UNIX_PREFIX } from '../../common/endpoints.ts';

/** Returns the socket file of a parsed address, or undefined for `host:port`. */
export function socketPathOf(address: string): string | undefined {
  return address.startsWith(UNIX_PREFIX) ? address.slice(UNIX_PREFIX.length) : undefined;
}

/** Returns the HTTP/2 authority and TLS name of a parsed address. As in etcd, a socket has that of its file name. */
export function authorityOf(address: string): string {
  if (socketPathOf(address) === undefined) return address;
  return /\/([\w.-]+)(?::\d+)?$/.exec(address)?.[1] ?? 'localhost';
}
