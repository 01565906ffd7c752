/**
 * Derives member and cluster IDs from the bootstrap configuration, so that all initial members compute the same IDs
 * without communicating. 0 is reserved for "none" and is never an ID. The cluster ID only shows that the members'
 * flags agree: `bootstrappedId` returns the ID that the cluster gets.
 */
import { createHash } from 'node:crypto';
import { compareBigints } from '../lib/bytes.ts';

/** Returns the first 8 bytes (big-endian) of the SHA-256 of the sorted URLs and the token, joined by newlines. */
export function memberIdOf(peerUrls: readonly string[], token: string): bigint {
  return hashToId(Buffer.from([...[...peerUrls].sort(), token].join('\n'), 'utf8'));
}

/** Returns the first 8 bytes (big-endian) of the SHA-256 of the sorted member IDs, 8 bytes each. */
export function clusterIdOf(memberIds: readonly bigint[]): bigint {
  const bytes = Buffer.alloc(8 * memberIds.length);
  [...memberIds].sort(compareBigints).forEach((id, position) => bytes.writeBigUInt64BE(id, 8 * position));
  return hashToId(bytes);
}

export function hashToId(bytes: Buffer): bigint {
  const id = createHash('sha256').update(bytes).digest().readBigUInt64BE(0);
  if (id === 0n) throw new RangeError('the id computed from these peer URLs is 0; choose another cluster token');
  return id;
}
