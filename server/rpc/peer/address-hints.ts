/**
 * An address hint is the source IP address of a peer's accepted connection. A restarted Kubernetes pod has a new
 * address, and DNS caches return the old one for up to 30 seconds. A hint never replaces DNS, because behind NAT, a
 * proxy or a service mesh the source address is not the peer's.
 *
 * The address can pass to another installation with the same peer URLs, and hence the same cluster and member IDs. A
 * hint therefore includes the peer's directory ID, a random ID that a member takes each time it opens its data directory.
 * Both ends check that ID in the handshake.
 */
import { randomBytes } from 'node:crypto';
import { isIP } from 'node:net';
import { parseEndpointUrl } from '../../lib/endpoint-url.ts';

/** A peer's URL and, for an address hint, the IP address to dial instead of resolving the URL's host name. */
export interface PeerRoute {
  readonly url: string;
  readonly ip?: string;
  /** Set with `ip`: the directory ID that the member at that address must have. */
  readonly directoryId?: bigint;
}

/** The source address and the directory ID of a peer's accepted handshake. */
export interface AddressHint {
  readonly ip: string;
  readonly directoryId: bigint;
}

/** The latest address hint of each peer, by member ID. */
export interface AddressHints {
  /** This member's own directory ID. */
  readonly directoryId: bigint;
  get(peer: bigint): AddressHint | undefined;
  set(peer: bigint, hint: AddressHint): void;
  delete(peer: bigint): void;
}

/** Returns a store for hints that lasts as long as the process. */
export function memoryHints(): AddressHints {
  const hints = new Map<bigint, AddressHint>();
  return {
    directoryId: randomBytes(8).readBigUInt64BE(),
    get: (peer) => hints.get(peer),
    set: (peer, hint) => void hints.set(peer, hint),
    delete: (peer) => void hints.delete(peer),
  };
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
  hint: AddressHint | undefined,
  listed: readonly string[],
  advertised: readonly string[],
): PeerRoute | undefined {
  const urls = [...listed.filter((url) => advertised.includes(url)), ...(listed.length > 0 ? listed : advertised)];
  const url = urls.find(hasHostName);
  return hint === undefined || url === undefined ? undefined : { url, ...hint };
}

function hasHostName(url: string): boolean {
  try {
    return isIP(parseEndpointUrl(url).host) === 0;
  } catch {
    return false;
  }
}
