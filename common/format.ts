/** Formats values for messages and command output. */

/** Formats the ID of a lease, member or cluster as 16 hexadecimal digits. Lease IDs are signed on the wire. */
export function formatId(id: bigint): string {
  return BigInt.asUintN(64, id).toString(16).padStart(16, '0');
}

/** Quotes the text for a POSIX shell, if necessary. */
export function shellWord(text: string): string {
  return /^[\w@%+=:,./-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;
}
