import type { Revision } from '../core/ids.ts';
import type { Clock } from '../lib/clock.ts';
import type { Random } from '../lib/random.ts';
import { retryLoop } from './retry-loop.ts';

/**
 * Reports that the cluster's revision history was replaced: the cluster was restored from a backup or rebuilt on empty
 * disks, or another cluster now serves the same endpoints. Revisions from before no longer apply, and watches resync.
 */
export interface HistoryChange {
  readonly kind: 'historyReplaced';
  /** The current revision of the restored or rebuilt cluster. */
  readonly revision: Revision;
  /** The highest revision that the client had seen before the cluster was restored or rebuilt. */
  readonly seenRevision: number;
}

export function historyWarning({ revision, seenRevision }: HistoryChange): string {
  return (
    `the cluster's revision history was replaced: its revision is ${revision}, and this client last saw ${seenRevision}. ` +
    'It was restored from a backup, recovered with --force-new-cluster or rebuilt on empty disks, or another cluster uses its addresses. Watches resync'
  );
}

/** A consumer that resumes from a revision, such as a watch. */
export interface HistoryReader {
  /** The revision up to which the reader has received all events. */
  readonly deliveredRevision: number;
  /** Restarts the reader, because the cluster's history was replaced and is now at `revision`. */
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
  /** The cluster that serves this client, once a response has named it. */
  clusterId: bigint | undefined;
  /** How many times this client has found the history replaced. */
  replacements = 0;
  #replacedAt = 0;
  readonly #options: HistoryOptions;
  /** Fetches the cluster's current revision with a linearizable read. */
  #newest: (() => Promise<Revision>) | undefined;
  #hasNewClusterId = false;
  #isVerifying = false;
  /** The readers that are ahead of their member, and wait for the result of `verify`. */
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

  /** True from a change of the cluster ID until the watches restart from the new cluster's revision. */
  get isChanging(): boolean {
    return this.#hasNewClusterId;
  }

  /** The cluster's revision when this client last found the history replaced, or 0. */
  get replacedAt(): number {
    return this.#replacedAt;
  }

  /** Records a revision from a response or a watch. */
  saw(revision: number): void {
    const { stats } = this.#options;
    if (revision > stats.seenRevision) stats.seenRevision = revision;
  }

  /** Records that the client has followed a new cluster. */
  clusterReplaced(): void {
    this.#hasNewClusterId = true;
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
    const compare = this.#compareRevisions.bind(this, this.#newest);
    // A permanent error, such as a closed client or a denied read, ends the check.
    retryLoop(this.#options, { retryIf: (error) => error.retryable }, compare).catch(() => this.#endVerification());
  }

  async #compareRevisions(newest: () => Promise<Revision>): Promise<void> {
    do {
      const { seenRevision } = this.#options.stats;
      const count = this.#ahead.length;
      const revision = await newest();
      if (this.#hasNewClusterId || revision < seenRevision) {
        this.#endVerification();
        this.#hasNewClusterId = false;
        this.#replacedAt = revision;
        this.replacements += 1;
        this.#options.stats.seenRevision = revision;
        return this.#options.onReplaced({ kind: 'historyReplaced', revision, seenRevision });
      }
      // A watch that is ahead of the whole cluster got its revision before a restore or rebuild.
      for (const reader of this.#ahead.splice(0, count)) {
        if (reader.deliveredRevision > revision) reader.resetHistory(revision);
      }
      // The revision just read may predate the readers that were added during the read, so read it again.
    } while (this.#ahead.length > 0);
    this.#endVerification();
  }

  #endVerification(): void {
    this.#ahead = [];
    this.#isVerifying = false;
  }
}
