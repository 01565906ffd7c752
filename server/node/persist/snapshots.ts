/**
 * Sends snapshots to peers that are far behind, and receives snapshots into a staging area. A received snapshot
 * replaces the live state only through the save queue, after the Raft core has accepted it.
 */
import { InvariantError } from '../../../common/assert.ts';
import type { Logger } from '../../lib/logger.ts';
import { NewerReleaseError } from '../../lib/newer-release-error.ts';
import { QuorateError } from '../../lib/quorate-error.ts';
import type { LogIndex, NodeId, SnapshotMeta, Term } from '../../raft/types.ts';
import { EngineError } from '../../storage/engine/engine.ts';
import type { MemberStore, SnapshotWriter } from '../../storage/member-store.ts';
import { StorageCorruptionError } from '../../storage/storage-errors.ts';
import type { IncomingSnapshot, PeerTransport } from '../ports.ts';

export interface ReceivedSnapshot {
  readonly meta: SnapshotMeta;
  readonly writer: SnapshotWriter;
  /** Returns false once another snapshot has started to arrive, at which point the store has discarded this one. */
  readonly isLatest: () => boolean;
}

type SnapshotStore = Pick<MemberStore, 'openSnapshot' | 'receiveSnapshot'>;

/** The pause after damaged files have failed a snapshot. Raft would retry at each heartbeat, and each retry would fail. */
const DAMAGED_RETRY_MS = 10_000;

export class Snapshots {
  readonly #store: SnapshotStore;
  readonly #transport: Pick<PeerTransport, 'sendSnapshot'>;
  readonly #logger: Logger;
  readonly #diskFailed: (error: unknown) => void;
  readonly #sleep: (ms: number) => Promise<void>;
  /** The peers that are being sent a snapshot, with the snapshot's index. The log after that index must be kept. */
  readonly #sending = new Map<NodeId, LogIndex>();
  #lastReceiveId = 0;

  /**
   * `diskFailed` is called if the store cannot write a received snapshot or read its own state. The failure could go
   * unnoticed otherwise: a member that waits for a snapshot may write nothing else, and a leader may read nothing else,
   * so the transfer would be retried forever.
   */
  constructor(
    store: SnapshotStore,
    transport: Pick<PeerTransport, 'sendSnapshot'>,
    logger: Logger,
    diskFailed: (error: unknown) => void,
    sleep: (ms: number) => Promise<void>,
  ) {
    this.#sleep = sleep;
    this.#store = store;
    this.#transport = transport;
    this.#logger = logger;
    this.#diskFailed = diskFailed;
  }

  /** The lowest index among the snapshots being sent, or Infinity if none. The log entries after it must be kept. */
  get neededIndex(): LogIndex {
    return Math.min(Infinity, ...this.#sending.values());
  }

  isSending(to: NodeId): boolean {
    return this.#sending.has(to);
  }

  /** Sends a snapshot; check `isSending` first. Resolves with the log index of the peer, or undefined on failure. */
  async send(to: NodeId, term: Term, atLeast: LogIndex): Promise<LogIndex | undefined> {
    this.#sending.set(to, atLeast);
    try {
      const reader = await this.#onDisk(() => this.#store.openSnapshot());
      try {
        this.#sending.set(to, reader.meta.index);
        this.#logger.info('sending snapshot', { to, index: reader.meta.index });
        const index = await this.#transport.sendSnapshot(to, {
          term,
          nextChunk: () => this.#onDisk(() => reader.nextChunk()),
        });
        this.#logger.info('snapshot sent', { to, index });
        return index;
      } finally {
        await reader.close();
      }
    } catch (error) {
      this.#logger.warn('snapshot not sent', { to, error: String(error) });
      if (error instanceof QuorateError && error.code === 'CORRUPT') await this.#sleep(DAMAGED_RETRY_MS);
      return undefined;
    } finally {
      this.#sending.delete(to);
    }
  }

  /** Receives a snapshot into the staging area and verifies it. The caller passes it to the Raft core or aborts it. */
  async receive(incoming: IncomingSnapshot): Promise<ReceivedSnapshot> {
    this.#lastReceiveId += 1;
    const receiveId = this.#lastReceiveId;
    const writer = await this.#onDisk(() => this.#store.receiveSnapshot());
    try {
      for await (const chunk of incoming.chunks) await this.#onDisk(() => writer.writeChunk(chunk));
      const meta = await this.#onDisk(() => writer.finish());
      this.#logger.info('snapshot received', { from: incoming.from, index: meta.index });
      return { meta, writer, isLatest: () => receiveId === this.#lastReceiveId };
    } catch (error) {
      await writer.abort();
      throw error;
    }
  }

  /**
   * Runs a storage call and reports disk failures. Not for transport calls, whose errors may come from the peer's disk.
   */
  async #onDisk<T>(work: () => Promise<T>): Promise<T> {
    try {
      return await work();
    } catch (error) {
      if (isDiskFailure(error)) this.#diskFailed(error);
      throw error;
    }
  }
}

/** Whether `error` is fatal. A closed engine only means shutdown, and an invalid argument means a bad snapshot. */
function isDiskFailure(error: unknown): boolean {
  if (error instanceof InvariantError || error instanceof StorageCorruptionError) return true;
  // A snapshot from a newer release is fatal, because every later snapshot would be rejected too.
  if (error instanceof NewerReleaseError) return true;
  return error instanceof EngineError && error.code !== 'CLOSED' && error.code !== 'INVALID_ARGUMENT';
}
