/** Branded types, so that the compiler rejects a plain number or string as a revision or lease ID. */
import { formatId } from '../../common/format.ts';
import { invalid } from './numbers.ts';

declare const revisionBrand: unique symbol;
declare const leaseIdBrand: unique symbol;

/** A revision of the key-value store, as in etcd. Every write that changes keys increments it by one. */
export type Revision = number & { readonly [revisionBrand]: true };

/** A lease ID: 16 lowercase hexadecimal digits, as etcdctl prints it. */
export type LeaseId = string & { readonly [leaseIdBrand]: true };

/**
 * Converts a number, such as a saved watch position, to a {@link Revision}.
 * @throws RangeError if the value is not a non-negative safe integer.
 */
export function revision(value: number): Revision {
  if (!Number.isSafeInteger(value) || value < 0) throw new RangeError(`${value} is not a valid revision`);
  return value as Revision;
}

/**
 * Converts a string, such as a saved ID, to a {@link LeaseId}.
 * @throws RangeError if the value is not 16 lowercase hexadecimal digits.
 */
export function leaseId(value: string): LeaseId {
  if (!/^[0-9a-f]{16}$/.test(value)) throw new RangeError(`${JSON.stringify(value)} is not a valid lease ID`);
  return value as LeaseId;
}

export function leaseIdFrom(id: bigint): LeaseId {
  return formatId(id) as LeaseId;
}

/** Returns the lease ID as the signed 64-bit integer that the gRPC API uses. */
export function leaseIdNumber(id: LeaseId): bigint {
  try {
    return BigInt.asIntN(64, BigInt(`0x${id}`));
  } catch {
    throw invalid('a lease ID must be hexadecimal text such as lease.id', id);
  }
}
