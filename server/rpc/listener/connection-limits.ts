/**
 * The maximum number of connections per listen address, derived from the file descriptor limit. Some descriptors are
 * held back because the member exits if the storage engine cannot open a file.
 */
import { readFileSync } from 'node:fs';

/** The connection limit of a client listen address when file descriptors are plentiful: 16,384 and a reserve. */
const MOST = 17_408;
/** File descriptors reserved for the storage engine, peer connections and probes. */
const KEPT = 1_024;
/** Maximum connections per peer listen address. Each peer needs only a few. */
const INNER = 256;
const INNER_SHARE = 1 / 16;

/** Returns the connection limit of a client listen address. `limits` is the content of /proc/self/limits. */
export function connectionsMax(limits = ownLimits()): number {
  const descriptors = descriptorsOf(limits);
  return Math.min(MOST, Math.max(descriptors - KEPT, Math.floor(descriptors / 2)));
}

/**
 * Returns the connection limit of a peer listen address. `limits` is the content of /proc/self/limits. Peer connections
 * use the file descriptors that the client limit leaves free.
 */
export function peerConnectionsMax(limits = ownLimits()): number {
  return Math.min(INNER, Math.floor(descriptorsOf(limits) * INNER_SHARE));
}

function descriptorsOf(limits: string): number {
  // Reads the soft limit, which Node.js raises to the hard limit at startup.
  return Number(/^Max open files\s+(\d+)/m.exec(limits)?.[1] ?? Infinity);
}

/** Returns the content of /proc/self/limits, or '' on systems that do not have it. */
function ownLimits(): string {
  try {
    return readFileSync('/proc/self/limits', 'latin1');
  } catch {
    return '';
  }
}
