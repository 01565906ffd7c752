import { randomBytes } from 'node:crypto';

/** Returns a random ID. It is not derived from URLs: a member that rejoins with an empty disk must get a new ID. */
export function newMemberId(): bigint {
  return randomBytes(8).readBigUInt64BE(0) || 1n;
}
