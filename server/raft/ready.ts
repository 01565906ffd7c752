/**
 * A batch of work that the Raft core hands to the node. The node must:
 *
 * 1. send `messages` at once;
 * 2. install `snapshot`, then write `entries` and `hardState` atomically, in `saveId` order, with fsync if `mustSync`;
 * 3. when these writes are durable, call `saved(saveId)` and only then send `afterSave`;
 * 4. apply `committed` in order and call `applied`. Until then pass `canApply: false`, or the same entries come again.
 *    If a snapshot arrives meanwhile, finish applying them before installing it;
 * 5. serve each of `reads` once its index is applied, and retry `droppedReads` with a new token.
 *
 * Steps 1, 2 and 4 may run concurrently: a leader sends appends during its own disk write (Thesis §10.2.1), and
 * counts itself toward a quorum only in step 3. `afterSave` holds the messages that depend on durable state: votes,
 * accepted appends, and a candidate's vote requests, which advertise the length of its log.
 */
import type { Entry, HardState, LogIndex, Message, SnapshotMeta } from './types.ts';

export interface Ready {
  readonly saveId: number;
  /** Set if the hard state changed. A change of `commit` alone needs no fsync. */
  readonly hardState: HardState | undefined;
  /** Contiguous entries to write. They replace any stored entries at or after the first one's index. */
  readonly entries: readonly Entry[];
  /** A staged snapshot to install before writing `entries`. */
  readonly snapshot: SnapshotMeta | undefined;
  readonly mustSync: boolean;
  readonly messages: readonly Message[];
  readonly afterSave: readonly Message[];
  readonly committed: readonly Entry[];
  readonly reads: readonly ReadState[];
  readonly droppedReads: readonly number[];
}

/** A confirmed linearizable read. The node may serve it once `index` is applied. */
export interface ReadState {
  readonly token: number;
  readonly index: LogIndex;
}
