import type { MessagePort } from 'node:worker_threads';
import type { Pause } from './engine/engine.ts';
import type { BackupReader } from './member-store.ts';

/** Optional hooks through which the server takes part in a store's long-running operations. */
export interface StoreHost {
  /** Awaited between the slices of a large batch, to yield to the event loop. By default the store does not yield. */
  readonly pause?: Pause;
  /** Called when a snapshot or backup is opened. The returned function is called at least once when it closes. */
  readonly snapshotOpened?: () => () => void;
  /** Called when a flush fails in the background, or a read finds corruption. The member must stop. */
  readonly onFailure?: (error: Error) => void;
  /** Called with a description of the damage after the store has rewritten its log. */
  readonly onLogRepaired?: (description: string) => void;
  /** Creates a backup on another thread. If it returns undefined, the store creates it on the main thread. */
  readonly openBackup?: (source: BackupSource) => Promise<BackupReader | undefined>;
  /** Waits for disk space to continue an incoming snapshot after `writtenBytes`. Rejects with SnapshotError. */
  readonly roomForSnapshot?: (writtenBytes: number) => Promise<void>;
}

export interface BackupSource {
  /** Serves BACKUP_PASSES iterators over the state. See `Engine.share`. */
  readonly port: MessagePort;
  readonly clusterId: bigint;
}
