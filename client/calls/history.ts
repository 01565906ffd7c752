/**
 * Which history the members tell, and how much of it the client has seen. Revisions of one cluster never go back. They do when a
 * member was started anew on an empty disk, or when another cluster answers at the same address: then nothing that was seen
 * counts any more. One member that lags behind looks the same, so the whole cluster is asked before that is believed.
 */
import { backoffMs } from '../core/backoff.js';
import type { Revision } from '../core/ids.js';
import { isQuorateError } from '../core/quorate-error.js';
import type { Clock } from '../lib/clock.js';
import type { Random } from '../lib/random.js';

export interface HistoryChange {
  readonly kind: 'historyReplaced';
  /** The newest revision of the history that the members tell now. */
  readonly revision: Revision;
  /** The highest that the client had seen before. */
  readonly seenRevision: number;
}

export function historyWarning({ revision, seenRevision }: HistoryChange): string {
  return (
    `the cluster has another history than before: its newest revision is ${revision}, and this client had seen ${seenRevision}. ` +
    'It was restored from a backup or started anew on empty disks, or another cluster answers at its addresses. Watches resync'
  );
}

/** Something that goes on from where the cluster had got. */
export interface HistoryReader {
  /** Up to where it was told everything. */
  readonly deliveredRevision: number;
  /** The history is another one, which stands at `revision`. */
  beginAnew(revision: Revision): void;
}

export interface HistoryOptions {
  readonly clock: Clock;
  readonly random: Random;
  /** Holds the highest revision that any answer showed. */
  readonly stats: { seenRevision: number };
  readonly onReplaced: (change: HistoryChange) => void;
}

export class History {
  readonly #options: HistoryOptions;
  /** Asks the whole cluster for its newest revision. */
  #newest: (() => Promise<Revision>) | undefined;
  #clusterId: bigint | undefined;
  #isOther = false;
  #isVerifying = false;
  /** Those whose member has not got as far as they have. */
  #ahead: HistoryReader[] = [];

  constructor(options: HistoryOptions) {
    this.#options = options;
  }

  begin(newest: () => Promise<Revision>): void {
    this.#newest = newest;
  }

  /** The highest revision that reads may count on. Undefined: none does, until the cluster was asked. */
  get seen(): number | undefined {
    return this.#isVerifying ? undefined : this.#options.stats.seenRevision;
  }

  /** The members belong to another cluster than before, and followers are still to be told where its history stands. */
  get isChanging(): boolean {
    return this.#isOther;
  }

  /** An answer showed this revision, or a watch was told everything up to it. */
  saw(revision: number): void {
    const { stats } = this.#options;
    if (revision > stats.seenRevision) stats.seenRevision = revision;
  }

  /** A member says which cluster it belongs to. */
  observeClusterId(clusterId: bigint): void {
    const isOther = this.#clusterId !== undefined && this.#clusterId !== clusterId;
    this.#clusterId = clusterId;
    if (!isOther) return;
    this.#isOther = true;
    this.verify();
  }

  /** Something that was seen is not there. `ahead`: what a member cannot tell the rest of. */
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
        // These come from before a change that was noticed long ago.
        for (const reader of this.#ahead.splice(0, count)) {
          if (reader.deliveredRevision > revision) reader.beginAnew(revision);
        }
        if (this.#ahead.length === 0) return this.#endVerification();
        // The answer is older than what the others were told: the cluster is asked once more.
        continue;
      } catch (error) {
        // The client is closed, or may not read.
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
