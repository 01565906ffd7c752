import { randomBytes } from 'node:crypto';

/** Drawn, not computed of the addresses: one that comes back with an empty disk must not be taken for its former self. */
export function newMemberId(): bigint {
  return randomBytes(8).readBigUInt64BE(0) || 1n;
}
