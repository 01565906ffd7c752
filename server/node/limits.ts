/** The node's fixed limits and tuning constants. lib/memory-budget.ts has the limits that depend on the heap. */
export const LIMITS = {
  /** Pending proposals from this member's clients. More fail with TOO_MANY_REQUESTS. */
  proposalsMax: 16_384,
  proposalBytesMax: 128 * 1024 * 1024,
  /** Maximum pending reads that wait for the leader or for a revision. Further reads fail with TOO_MANY_REQUESTS. */
  readsMax: 16_384,
  /** Pending lease requests from this member's clients. More fail with TOO_MANY_REQUESTS. */
  leaseRequestsMax: 65_536,
  leaseRequestsPerMessage: 4_096,
  /** Pending lease requests at the leader, from all members. More are rejected, and their senders retry. */
  leaderLeaseRequestsMax: 4 * 65_536,
  /** Leases that are bound to this member's keepalive streams. Further leases get no binding, and their clients warn. */
  boundLeasesMax: 65_536,
  /** Grace periods that the leader times at once. Further disconnected leases expire by their TTL. */
  leaseGracesMax: 65_536,
  /** Maximum leases in one expiry command and in one checkpoint command. */
  leasesPerExpiry: 1_000,
  leasesPerCheckpoint: 1_000,
  /** Leases that the leader processes in one loop iteration. */
  leaseSlice: 2_000,
  /**
   * How many of a follower's latest forwarded proposals the leader remembers, to detect duplicates. A proposal that is
   * older than this window is treated as a duplicate.
   */
  forwardWindow: 4 * 16_384,
  /** Bytes at which a follower's message of forwarded proposals is full. The last proposal may exceed the limit. */
  forwardBytesMax: 1024 * 1024,
  /** Maximum total bytes of the commands that are batched into one log entry. */
  batchBytesMax: 16 * 1024,
  /** Compaction deletes per disk batch. A batch is encoded synchronously, and client writes wait behind it. */
  pendingRemovalsMax: 4_000,
  /**
   * The lowest disk write rates that a leader tolerates, in records and in bytes. The timeout after which a disk batch
   * counts as stalled is extended by the time that the batch needs at these rates.
   */
  slowWritesPerMs: 50,
  slowWriteBytesPerMs: 10 * 1024,
  /** How long the commit index and applied state may wait for a write that cannot wait, to share its batch. */
  lazyWriteMs: 50,
  /** How long the leader waits for an append to carry a new commit index before it sends the index separately. */
  commitNotifyMs: 1,
  /** Approximate time after which a loop iteration yields to the event loop. */
  iterationBudgetMs: 4,
  /** Missed ticks to replay after a stall. The cap lets a paused member process queued messages before it campaigns. */
  catchUpTicksMax: 10,
  /** Ticks without input after which a node may sleep. They outlast a pending member removal, which counts wake-ups. */
  ticksBeforeSleep: 25,
  /** The longest sleep. It exceeds the heartbeat interval, so that only heartbeats wake an idle follower. */
  sleepTicksMax: 12,
  /** Maximum interval between the leader's state hash checks. */
  stateCheckMs: 60_000,
  /** Interval at which the leader repeats unanswered state hash requests. */
  stateCheckRepeatMs: 1_000,
  /** How long the leader waits for an absent voter to break a tie between state hashes of which none has a majority. */
  stateTieTimeoutMs: 30_000,
  /** Records read per slice while the in-memory state is rebuilt from disk. */
  rebuildSliceRecords: 2_000,
  /** Bytes of entries that one slice applies while the log is replayed at startup. */
  replaySliceBytes: 1024 * 1024,
  compactionSliceKeys: 1_000,
  /** A larger deletion has its keys collected before it is applied, this many per loop iteration, to avoid blocking. */
  deletionSliceKeys: 2_000,
  /** Keys that the compares of one transaction may examine in total: about 0.2 s of work. */
  comparedKeysMax: 10_000_000,
  /** Keys that the ranges of one transaction may cover in total: about 20 s of work, in slices. */
  rangedKeysMax: 500_000_000,
  /** Ranges of one transaction that are read concurrently. Each reads one slice per event loop iteration. */
  concurrentRangesMax: 128,
  /** Bytes of old versions that reads may load from disk: per read, and across all concurrent reads. */
  fetchedBytesMax: 128 * 1024 * 1024,
  fetchedBytesTogetherMax: 256 * 1024 * 1024,
  /** Old versions loaded per disk read. Each can be as large as a request. */
  fetchedVersions: 64,
} as const;
