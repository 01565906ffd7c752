/**
 * The interface to a member's persistent data: identity, hard state, Raft log, replicated state and snapshots.
 * store-writer.ts has the rules that keep the log and the state consistent.
 */
import type { ConfState, Entry, HardState, LogIndex, SnapshotMeta } from '../raft/types.ts';
import type { LeaseInfo, MemberRecord, PutRevision, Revision, StateWrite } from '../state/model/result.ts';
import type { AuthRecord } from '../state/model/auth-records.ts';
import type { Alarm } from '../state/model/command.ts';
import type { GrantRecord } from '../state/grant/grant-table.ts';
import type { SessionRecord } from '../state/session/session-table.ts';
import type { EntryEnd, StateHashes } from './state-hash.ts';
import type { Pause } from './engine/engine.ts';

/** The data that is loaded at startup, after checking record CRCs, log continuity, index order and identity. */
export interface LoadedMember {
  readonly clusterId: bigint;
  readonly memberId: bigint;
  /** How many times the data directory has been opened, including this time. It identifies this run of the member. */
  readonly boot: number;
  readonly hardState: HardState;
  /** The entry before the first retained one, with its configuration. A new log starts at 0 or at SEEDED_LOG_START. */
  readonly logStart: SnapshotMeta;
  readonly entries: readonly Entry[];
  readonly applied: AppliedPoint;
  /** Set if the state was found to differ from the peers' at this index. Such a state must not be served. */
  readonly divergedIndex?: LogIndex;
}

/** Identifies the last applied log entry. It is written in the same atomic batch as the state that it describes. */
export interface AppliedPoint {
  readonly index: LogIndex;
  readonly term: number;
  /** The Raft configuration at `index`. */
  readonly conf: ConfState;
  /** The MVCC revision at `index`. */
  readonly revision: number;
  /** The cluster's feature level at `index`. A release that does not support it must not read the state. */
  readonly level: number;
}

/** The changes of one or more Raft `Ready` batches (as in etcd/raft). */
export interface SaveBatch {
  readonly hardState?: HardState;
  /** Consecutive entries to append. They replace all stored entries from the first one's index on. */
  readonly entries?: readonly Entry[];
  readonly state?: AppliedBatch;
  /** State writes that belong to no log entry, namely the incremental deletes of an MVCC compaction. */
  readonly maintenance?: readonly StateWrite[];
  /** Allows the store to discard the log up to and including this applied entry, once it has flushed that state. */
  readonly trimTo?: SnapshotMeta;
}

/** The first state of a cluster that `--force-new-cluster` creates. */
export interface NewCluster {
  readonly clusterId: bigint;
  /** The writes that lead from the stored state to `applied`. */
  readonly writes: readonly StateWrite[];
  /** Directly follows the log's last entry, in a new term. */
  readonly applied: AppliedPoint;
}

export interface AppliedBatch {
  readonly writes: readonly StateWrite[];
  /** Where each log entry's writes end in `writes`. Without it, the state hash is recorded only for the last entry. */
  readonly ends?: readonly EntryEnd[];
  readonly applied: AppliedPoint;
}

/** One stored version of a key. `cause` is set only on tombstones, and stored ones may lack it. */
export type StoredRevision = Omit<PutRevision, 'kind'>;

/**
 * A cursor over the stored state, from which the state machine is rebuilt. Read the kinds of records in the order of
 * the methods. Each method returns up to `maxRecords` records, and an empty array when its kind is exhausted.
 */
export interface StateRecords {
  readonly applied: AppliedPoint;
  /** -1 if the state was never compacted. */
  readonly compactedRevision: number;
  readonly members: readonly MemberRecord[];
  /**
   * Returns the next revisions in ascending order. Rejects with StorageCorruptionError if a record is corrupt, or is
   * missing after the compacted revision.
   */
  nextRevisions(maxRecords: number): Promise<readonly StoredRevision[]>;
  nextLeases(maxRecords: number): Promise<readonly LeaseInfo[]>;
  /** Returns the next records of client sessions. Each session comes before the replies that it caches for retries. */
  nextSessions(maxRecords: number): Promise<readonly SessionRecord[]>;
  nextGrants(maxRecords: number): Promise<readonly GrantRecord[]>;
  nextAuth(maxRecords: number): Promise<readonly AuthRecord[]>;
  nextAlarms(maxRecords: number): Promise<readonly Alarm[]>;
  close(): Promise<void>;
}

/** A consistent snapshot of the replicated state, to be streamed to a peer that is too far behind for the log. */
export interface SnapshotReader {
  readonly meta: SnapshotMeta;
  /** Returns the next framed and checksummed chunk of at most CHUNK_BYTES_MAX bytes, or undefined at the end. */
  nextChunk(): Promise<Buffer | undefined>;
  close(): Promise<void>;
}

/** A backup of the replicated state in etcd's snapshot file format. */
export interface BackupReader {
  /** The MVCC revision of the backup. */
  readonly revision: number;
  /** The size of the backup file without its trailing checksum. */
  readonly bytes: number;
  /** The file in chunks, one per response message. A chunk is valid until the next one is requested. */
  readonly pieces: AsyncIterable<Buffer>;
  close(): Promise<void>;
}

export interface StateInMemory {
  readonly applied: AppliedPoint;
  /** Returns the records in the order of the state's tables. Each call must return the same records. */
  readonly writes: () => Iterable<StateWrite>;
  /** Awaited before each slice of records. If it rejects, the backup fails. */
  readonly pause: () => Promise<void>;
}

/** Stages an incoming snapshot next to the live state. Nothing becomes visible until the store installs it. */
export interface SnapshotWriter {
  /**
   * Writes the next chunk and takes ownership of its buffer. Rejects with SnapshotError on a bad checksum, a missing
   * chunk, an unknown format or a wrong size. After that, all later calls reject too.
   */
  writeChunk(chunk: Buffer): Promise<void>;
  /** Verifies that the snapshot is complete and makes it durable. It is then ready to be installed. */
  finish(): Promise<SnapshotMeta>;
  /** Discards the received data, even after a failure or `finish`. Does nothing once the snapshot is installed. */
  abort(): Promise<void>;
}

/** A member's persistent storage. Reads see every earlier `save`, even one that has not resolved yet. */
export interface MemberStore {
  /** Returns the hard state and the log. Call it once, before any other method. The state may lack committed entries. */
  load(): Promise<LoadedMember>;
  /**
   * Resolves when the entries, the term and the vote are durable. A crash can lose the state, and a power failure also the
   * commit index, but the log restores both. Saves take effect in call order. A failure is fatal.
   */
  save(batch: SaveBatch): Promise<void>;
  /** Opens a cursor over the whole replicated state, to rebuild the state machine. */
  openState(): Promise<StateRecords>;
  /** Returns the records of `revisions` in the same order, with undefined for those that a compaction has removed. */
  readRevisions(revisions: readonly Revision[]): Promise<readonly (StoredRevision | undefined)[]>;
  /**
   * Opens a cursor over the key history up to and including MVCC revision `upTo`, as of this call. With `from` (at
   * least 1), the scan seeks directly to that revision, and within it to the sub-revision `sub`.
   */
  scanRevisions(upTo: number, from?: number, sub?: number): Promise<StateRecords>;
  openSnapshot(): Promise<SnapshotReader>;
  /** Opens a backup. It scans the whole state once before it resolves, to compute the layout of the file. */
  openBackup(): Promise<BackupReader>;
  /** Opens a backup of a state in memory, without reading the disk. */
  openMemoryBackup(state: StateInMemory): Promise<BackupReader>;
  /** Checks whether a file of the state is missing or short. The member's memory may then be the last copy. */
  isDamaged(): Promise<boolean>;
  /** Starts to receive a snapshot, and aborts any previous one that is not installed yet. */
  receiveSnapshot(): Promise<SnapshotWriter>;
  /**
   * Installs the fully received snapshot and `hardState` durably, and discards the whole log. The state,
   * applied index and log start switch atomically, so a crash leaves either the old or the new state.
   */
  installSnapshot(meta: SnapshotMeta, hardState: HardState): Promise<void>;
  /** Atomically and durably replaces the cluster ID and the state, and discards the log. */
  startNewCluster(cluster: NewCluster): Promise<LoadedMember>;
  /** Returns the disk usage of the log and the state in bytes. */
  allocatedBytes(): Promise<number>;
  /** Scrubs the files. Rejects with CORRUPTION for those of the state. `findDamage` reports a corrupt log. */
  checkFiles(pause: Pause): Promise<void>;
  /** Describes a file that a restart needs, and that is damaged. Rejects with CORRUPTION if the folders are gone. */
  findDamage(): Promise<string | undefined>;
  /** Rewrites a damaged log from memory, if that is safe. A save that finds such damage does so itself. */
  repairLog(): Promise<void>;
  /** Flushes and compacts the state to free disk space. Automatic compactions need writes, which a full disk prevents. */
  reclaim(): Promise<void>;
  /** The state hashes of recent log indexes. They include saves that have not reached the disk yet. */
  readonly hashes: StateHashes;
  /**
   * Replaces the state with a fully received snapshot before the member starts, even if the member's applied index is
   * higher than the snapshot's. The vote and the log entries after the snapshot are kept, because a quorum may have
   * counted on them. Rejects with SnapshotError if the snapshot is older than the start of the log.
   */
  replaceState(loaded: LoadedMember): Promise<LoadedMember>;
  /** Durably records that the state differs from the peers' at `index`, until it is replaced or a new cluster is forced. */
  markDiverged(index: LogIndex): Promise<void>;
  /** Flushes the state and the commit index, and releases the data directory. */
  close(): Promise<void>;
}
