/**
 * An address hint is the source IP address of a peer's accepted connection. A restarted Kubernetes pod has a new
 * address, and DNS caches return the old one for up to 30 seconds. A hint never replaces DNS, because behind NAT, a
 * proxy or a service mesh the source address is not the peer's.
 */
import { isIP } from 'node:net';
import { parseEndpointUrl } from '../../lib/endpoint-url.js';

/** A peer's URL and, for an address hint, the IP address to dial instead of resolving the URL's host name. */
export interface PeerRoute {
  readonly url: string;
  readonly ip?: string;
}

/** The latest address hint of each peer, by member ID. */
export interface AddressHints {
  get(peer: bigint): string | undefined;
  set(peer: bigint, ip: string): void;
  delete(peer: bigint): void;
}

/** Returns the IP address in a socket's remote `host:port`, or undefined if it has none that is valid in a URL. */
export function sourceIpOf(address: string): string | undefined {
  const ip = address.replace(/:\d+$/, '').replace(/^::ffff:(?=\d+\.)/i, '');
  return isIP(ip) === 0 || ip.includes('%') ? undefined : ip;
}

/**
 * Combines an address hint with the URL that provides the port and the TLS name, preferably one that is both `listed` in
 * the membership and `advertised` by the peer. Returns undefined if no URL depends on DNS.
 */
export function hintedRoute(
  ip: string | undefined,
  listed: readonly string[],
  advertised: readonly string[],
): PeerRoute | undefined {
  const urls = [...listed.filter((url) => advertised.includes(url)), ...(listed.length > 0 ? listed : advertised)];
  const url = urls.find(hasHostName);
  return ip === undefined || url === undefined ? undefined : { url, ip };
}

function hasHostName(url: string): boolean {
  try {
    return isIP(parseEndpointUrl(url).host) === 0;
  } catch {
    return false;
  }
}
