/** Formats a member for messages, with its ID in hexadecimal as etcdctl prints it. */
export function memberName(id: bigint): string {
  return `member ${id.toString(16)}`;
}
