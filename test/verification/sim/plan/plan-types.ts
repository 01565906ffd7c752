/**
 * A plan describes one run: the cluster size, the clients, the enabled faults and their strengths. It is plain data, so
 * a run can be repeated with parts of the plan removed.
 */

/**
 * All faults that the simulator can inject. Their order determines the random draws, so reordering changes every run.
 */
export const FAULT_KINDS = [
  'messageLoss',
  'messageDuplication',
  'messageDelay',
  /** Redelivers an old message of any age, even from an earlier term. */
  'messageReplay',
  'partitionSymmetric',
  'partitionOneWay',
  'partitionRing',
  'partitionFlapping',
  'slowLink',
  'snapshotCut',
  /** Crashes one member at a crash point. Any of its unsynced writes may be lost. */
  'crash',
  'crashAll',
  'gracefulStop',
  'pause',
  'diskLatency',
  'diskReadReorder',
  'diskWriteError',
  'diskSyncError',
  'diskFull',
  'clockRate',
  'wallClockJump',
  'leaderTransfer',
  'membershipChange',
  /** Members run two different releases, and may be upgraded or downgraded when they start. */
  'releaseChange',
  /** A member permanently loses its disk and is replaced by a member with a new ID. */
  'diskLoss',
] as const;

export type FaultKind = (typeof FAULT_KINDS)[number];

export interface Plan {
  readonly seed: number;
  /** Voters in the initial configuration: 1 to 7. */
  readonly voters: number;
  /** Members that may join later: 0 to 2. */
  readonly spares: number;
  /** Clients that use the key-value API. */
  readonly clients: number;
  /** Watch clients: 0 to 4. */
  readonly watchClients: number;
  /** Clients that use the lease API. */
  readonly leaseClients: number;
  /** Clients that use the grant API directly, each with its own lease. */
  readonly grantClients: number;
  /** SDK clients that read and write keys, each with its own session. */
  readonly sessionClients: number;
  /** SDK processes that use locks, semaphores and elections. */
  readonly sdkGrantClients: number;
  /** SDK processes that share cron schedules. */
  readonly cronClients: number;
  /** SDK processes that use counters, mirrors and the other data recipes. They replace all other clients. */
  readonly recipeClients?: number;
  /** Users whose permissions change constantly. They make half of the key-value calls. 0 disables authentication. */
  readonly users: number;
  /** Length of the fault phase in virtual ms. The quiet phase follows it. */
  readonly faultyMs: number;
  readonly heartbeatMs: number;
  readonly electionMs: number;
  /** The strength of each enabled fault kind, in (0, 1]. Kinds that are absent do not occur. */
  readonly faults: Readonly<Partial<Record<FaultKind, number>>>;
  readonly snapshotCount: number;
  readonly snapshotCatchUpEntries: number;
  readonly applyPageEntriesMax: number;
  readonly appendBytesMax: number;
  readonly inflightMessagesMax: number;
}

/** Returns the number of SDK processes that hold leases. */
export function leaseHolders({ sdkGrantClients, cronClients, recipeClients = 0 }: Plan): number {
  return sdkGrantClients + cronClients + recipeClients;
}
