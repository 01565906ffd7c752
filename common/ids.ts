/** Formats the ID of a lease, member or cluster as 16 hexadecimal digits. Lease IDs are signed on the wire. */
export function formatId(id: bigint): string {
  return BigInt.asUintN(64, id).toString(16).padStart(16, '0');
}
