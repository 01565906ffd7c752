/**
 * Compacts history automatically, by age or by number of revisions, if retention is configured. Every member samples
 * its revision over time, so that whichever member is the leader can compact. The cursor of a change feed holds the
 * compaction back, until the history is HOLD_FACTOR times as long as configured.
 */
import type { Clock } from '../../lib/clock.js';
import type { Logger } from '../../lib/logger.js';
import { QuorateError } from '../../lib/quorate-error.js';
import type { RaftNode } from '../../node/raft-node.js';
import { type Member, AS_MEMBER } from '../member.js';
import { PeriodicTask } from '../periodic-task.js';
import { FeedCursors } from './feed-cursors.js';

/** How much history to keep: by age in `ms`, or as a number of `revisions`. If both are 0, all history is kept. */
export interface Retention {
  readonly ms: number;
  readonly revisions: number;
}

/** Compaction checks per retention period, so history is kept up to a tenth longer than configured. */
const CHECKS_PER_PERIOD = 10;
const INTERVAL_MS_MIN = 1_000;
/** How often to check whether to compact, when auto-compaction retains a fixed number of revisions. */
const INTERVAL_MS = 60_000;

const HOLD_FACTOR = 4;

interface Sample {
  readonly at: number;
  readonly revision: number;
}

export interface AutoCompactionParts {
  readonly node: Pick<RaftNode, 'id' | 'leader' | 'machine'>;
  readonly member: Pick<Member, 'compact'>;
  readonly clock: Clock;
  readonly logger: Logger;
}

export class AutoCompaction extends PeriodicTask {
  readonly #parts: AutoCompactionParts;
  readonly #retention: Retention;
  readonly #cursors = new FeedCursors();
  /** Revision samples, oldest first. Only the first can be older than the longest hold. */
  #samples: Sample[] = [];

  constructor(parts: AutoCompactionParts, retention: Retention) {
    const intervalMs = retention.ms > 0 ? Math.max(retention.ms / CHECKS_PER_PERIOD, INTERVAL_MS_MIN) : INTERVAL_MS;
    super(parts.clock, () => intervalMs);
    this.#parts = parts;
    this.#retention = retention;
  }

  protected check(): Promise<void> | undefined {
    const { node, clock } = this.#parts;
    if (this.#retention.revisions === 0) {
      this.#samples.push({ at: clock.now(), revision: node.machine.revision });
      this.#samples = this.#samples.slice(Math.max(0, this.#lastSampleBefore(HOLD_FACTOR)));
    }
    return this.#isDue(this.#target(1)) ? this.#compact() : undefined;
  }

  #isDue(revision: number): boolean {
    const { node } = this.#parts;
    return node.leader === node.id && revision > Math.max(node.machine.compactedRevision, 0);
  }

  async #compact(): Promise<void> {
    const { node, member, clock, logger } = this.#parts;
    const [wanted, forced] = [this.#target(1), this.#target(HOLD_FACTOR)];
    // A feed cannot move its cursor during a NOSPACE alarm, which only a compaction may be able to end.
    const isFull = node.machine.alarms.all().some(({ type }) => type === 'noSpace');
    const held = isFull ? Infinity : await this.#cursors.lowest(node, clock, forced);
    const revision = Math.min(wanted, held);
    if (!this.#isDue(revision)) return;
    try {
      await member.compact({ kind: 'compact', revision }, false, AS_MEMBER);
      logger.info('old history compacted', { revision });
    } catch (error) {
      // A failed compaction is only logged, because the next periodic check retries it.
      if (!(error instanceof QuorateError && error.code === 'COMPACTED'))
        logger.warn('old history not compacted', { revision, error });
    }
  }

  /** Returns the revision that keeps `factor` times the configured history, or 0 or less if all must be kept. */
  #target(factor: number): number {
    const { revisions } = this.#retention;
    if (revisions > 0) return this.#parts.node.machine.revision - factor * revisions;
    return this.#samples[this.#lastSampleBefore(factor)]?.revision ?? 0;
  }

  #lastSampleBefore(factor: number): number {
    const before = this.#parts.clock.now() - factor * this.#retention.ms;
    return this.#samples.findLastIndex((sample) => sample.at <= before);
  }
}
