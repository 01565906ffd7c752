import { randomBytes } from 'node:crypto';

/** Returns a random member or cluster ID, never 0. An ID derived from URLs would repeat after the loss of a disk. */
export function randomId(): bigint {
  return randomBytes(8).readBigUInt64BE(0) || 1n;
}
