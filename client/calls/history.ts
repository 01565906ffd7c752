/**
 * Reports that the cluster's revision history was replaced: the cluster was restored from a backup or rebuilt on empty
 * disks, or another cluster now serves the same endpoints. Revisions from before no longer apply, and watches resync.
 */
import { backoffMs } from '../core/backoff.js';
import type { Revision } from '../core/ids.js';
import { isQuorateError } from '../core/quorate-error.js';
import type { Clock } from '../lib/clock.js';
import type { Random } from '../lib/random.js';

export interface HistoryChange {
  readonly kind: 'historyReplaced';
  /** The current revision of the restored or rebuilt cluster. */
  readonly revision: Revision;
  /** The highest revision that the client had seen before the cluster was restored or rebuilt. */
  readonly seenRevision: number;
}

export function historyWarning({ revision, seenRevision }: HistoryChange): string {
  return (
    `the cluster's revision history was replaced: its revision is ${revision}, but this client had seen ${seenRevision}. ` +
    'It was restored from a backup or rebuilt on empty disks, or another cluster uses its addresses. Watches resync'
  );
}

/** A consumer that resumes from a revision, such as a watch. */
export interface HistoryReader {
  /** The revision up to which this reader, such as a watch, has received all events. */
  readonly deliveredRevision: number;
  /**
   * Restarts this event reader, because the cluster's history was replaced, as by a restore, and is now at `revision`.
   */
  resetHistory(revision: Revision): void;
}

export interface HistoryOptions {
  readonly clock: Clock;
  readonly random: Random;
  /** Shared statistics, in which History maintains the highest revision that the client has seen. */
  readonly stats: { seenRevision: number };
  readonly onReplaced: (change: HistoryChange) => void;
}

/**
 * Tracks the highest revision seen, and detects when the cluster's history is replaced (see HistoryChange). A lagging
 * member also reports a lower revision, so a linearizable read confirms the change first.
 */
export class History {
  readonly #options: HistoryOptions;
  /** Fetches the cluster's current revision with a linearizable read. */
  #newest: (() => Promise<Revision>) | undefined;
  #clusterId: bigint | undefined;
  #isOther = false;
  #isVerifying = false;
  /**
   * Watches that have seen a higher revision than their member reports. They wait for a linearizable read to show
   * whether the member only lags or the cluster was restored.
   */
  #ahead: HistoryReader[] = [];

  constructor(options: HistoryOptions) {
    this.#options = options;
  }

  begin(newest: () => Promise<Revision>): void {
    this.#newest = newest;
  }

  /**
   * The highest revision that this client has seen. Reads with `session` consistency must not return older state.
   * Undefined while the client checks whether the cluster was restored from a backup.
   */
  get seen(): number | undefined {
    return this.#isVerifying ? undefined : this.#options.stats.seenRevision;
  }

  /**
   * True from when a response carries a different cluster ID until the client has read the new cluster's revision and
   * restarts its watches from it.
   */
  get isChanging(): boolean {
    return this.#isOther;
  }

  /** Records a revision from a response or a watch. */
  saw(revision: number): void {
    const { stats } = this.#options;
    if (revision > stats.seenRevision) stats.seenRevision = revision;
  }

  /**
   * Records a response's cluster ID. If it has changed, starts checking whether the cluster was restored or rebuilt.
   */
  observeClusterId(clusterId: bigint): void {
    const isOther = this.#clusterId !== undefined && this.#clusterId !== clusterId;
    this.#clusterId = clusterId;
    if (!isOther) return;
    this.#isOther = true;
    this.verify();
  }

  /**
   * Starts a linearizable read to check whether the cluster was restored or rebuilt. `ahead` is a watch that has seen a
   * higher revision than its member reports. It is restarted if it is ahead of the whole cluster.
   */
  verify(ahead?: HistoryReader): void {
    if (this.#newest === undefined) return;
    if (ahead !== undefined) this.#ahead.push(ahead);
    if (this.#isVerifying) return;
    this.#isVerifying = true;
    void this.#compareRevisions(this.#newest);
  }

  async #compareRevisions(newest: () => Promise<Revision>): Promise<void> {
    const { clock, random } = this.#options;
    for (let failures = 1; ; failures += 1) {
      const { seenRevision } = this.#options.stats;
      const count = this.#ahead.length;
      try {
        const revision = await newest();
        if (this.#isOther || revision < seenRevision) {
          this.#endVerification();
          return this.#replaced(revision, seenRevision);
        }
        // A watch that is ahead of the whole cluster got its revision before a restore or rebuild.
        for (const reader of this.#ahead.splice(0, count)) {
          if (reader.deliveredRevision > revision) reader.resetHistory(revision);
        }
        if (this.#ahead.length === 0) return this.#endVerification();
        // More watches were added to `#ahead` while the cluster's revision was being read. The result may predate the
        // revisions that they have seen, so read it again.
        continue;
      } catch (error) {
        // A permanent error, such as a closed client or a denied read: stop checking whether the history was replaced.
        if (!isQuorateError(error) || !error.retryable) return this.#endVerification();
      }
      await new Promise<void>((resolve) => void clock.setTimer(resolve, backoffMs(failures, random)));
    }
  }

  #endVerification(): void {
    this.#ahead = [];
    this.#isVerifying = false;
  }

  #replaced(revision: Revision, seenRevision: number): void {
    this.#isOther = false;
    this.#options.stats.seenRevision = revision;
    this.#options.onReplaced({ kind: 'historyReplaced', revision, seenRevision });
  }
}
