/** An invalid command line or plan file. The message lists one problem per line. */
export class UsageError extends Error {
  override readonly name = 'UsageError';
}
