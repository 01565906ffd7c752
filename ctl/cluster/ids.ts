/** Ids of members, clusters and leases: 64 bits, written in 16 hexadecimal digits. */
import { misuse } from '../core/failure.js';

export function hexId(id: bigint): string {
  return BigInt.asUintN(64, id).toString(16).padStart(16, '0');
}

/** Leading zeros may be left out, as etcdctl does. */
export function idFrom(what: string, text: string): bigint {
  const digits = text.replace(/^0x/i, '');
  const id = /^[0-9a-f]{1,16}$/i.test(digits) ? BigInt(`0x${digits}`) : 0n;
  if (id !== 0n) return id;
  throw misuse(`${what} must be the hexadecimal id of one, not ${JSON.stringify(text)}`);
}

/** As the wire has ids of leases. */
export function signedId(id: bigint): bigint {
  return BigInt.asIntN(64, id);
}
