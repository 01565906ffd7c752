/** Formats and parses 64-bit IDs as 16 hexadecimal digits. */
import { usageError } from '../core/failure.js';

export function hexId(id: bigint): string {
  return BigInt.asUintN(64, id).toString(16).padStart(16, '0');
}

/** Parses a non-zero hexadecimal ID. As in etcdctl, leading zeros are optional. */
export function idFrom(what: string, text: string): bigint {
  const digits = text.replace(/^0x/i, '');
  const id = /^[0-9a-f]{1,16}$/i.test(digits) ? BigInt(`0x${digits}`) : 0n;
  if (id !== 0n) return id;
  throw usageError(`${what} must be a hexadecimal ID, not ${JSON.stringify(text)}`);
}

/** Converts a lease ID to the signed integer that the protocol uses. */
export function signedId(id: bigint): bigint {
  return BigInt.asIntN(64, id);
}
