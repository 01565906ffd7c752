/**
 * Thrown when the log or a snapshot contains data that only a newer release understands. The member stops, because its
 * state would otherwise diverge from that of the other members.
 */
export class NewerReleaseError extends Error {
  override readonly name = 'NewerReleaseError';

  /** `found` describes the unknown data and its location. */
  constructor(found: string) {
    super(`${found}: start this member with the newest release that its cluster has run`);
  }
}
