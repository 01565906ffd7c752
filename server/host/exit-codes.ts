/** The exit codes of the `quorate` command. Service managers and scripts rely on them, so they never change meaning. */
export const exitCodes = {
  /** The member shut down cleanly on request. */
  stopped: 0,
  unexpected: 1,
  /** A flag, an environment variable or the config file is invalid; nothing was started. */
  badConfig: 2,
  /** Another process holds the lock on the data directory. */
  dataDirLocked: 3,
  /**
   * The data directory is corrupt, holds etcd's data, or belongs to another user, member, cluster or storage engine.
   */
  badDataDir: 4,
  /** Storage I/O failed. After a failed write or fsync, the state in memory may not be on disk. */
  storageWriteFailed: 5,
  /** A listen URL could not be bound. */
  cannotListen: 6,
  /** An internal invariant was violated. This is a bug: please report it with the log. */
  invariantBroken: 7,
  /** The storage engine is not installed or does not run on this platform, or Node.js forbids fsync. */
  storageUnavailable: 8,
  /** The shutdown timed out, or a second signal forced an immediate exit. */
  stopForced: 9,
  /** The cluster has written data that needs a newer release: upgrade this member. */
  newerRelease: 10,
  /** The member was removed from its cluster. It keeps its data, and exits again at every start. */
  removed: 11,
  /** The file to restore is corrupt, truncated or not a backup. */
  badBackup: 12,
  /** This member's state hash differs from its peers', so it stopped serving. */
  stateDiffers: 13,
  /** The data does not fit into the Node.js heap limit. */
  memoryTooSmall: 14,
  /** The member found another cluster or history among its peers. It does not serve until an operator has chosen one. */
  clusterConflict: 15,
} as const satisfies Readonly<Record<string, number>>;

export type ExitReason = keyof typeof exitCodes;

/** An error that prevents a member from starting or running. `reason` selects the exit code. */
export class FatalError extends Error {
  override readonly name = 'FatalError';
  readonly reason: ExitReason;

  constructor(reason: ExitReason, message: string, options?: ErrorOptions) {
    super(message, options);
    this.reason = reason;
  }
}
