/**
 * Compacts history automatically, by age or by number of revisions, if retention is configured. Every member samples
 * its revision over time, so that whichever member is the leader can compact.
 */
import type { Clock } from '../../lib/clock.js';
import type { Logger } from '../../lib/logger.js';
import { QuorateError } from '../../lib/quorate-error.js';
import type { RaftNode } from '../../node/raft-node.js';
import { type Member, AS_MEMBER } from '../member.js';
import { PeriodicTask } from '../periodic-task.js';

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
  /** Revision samples, oldest first. Only the first can be older than the retention period. */
  #samples: Sample[] = [];

  constructor(parts: AutoCompactionParts, retention: Retention) {
    const intervalMs = retention.ms > 0 ? Math.max(retention.ms / CHECKS_PER_PERIOD, INTERVAL_MS_MIN) : INTERVAL_MS;
    super(parts.clock, () => intervalMs);
    this.#parts = parts;
    this.#retention = retention;
  }

  protected check(): Promise<void> | undefined {
    const { node } = this.#parts;
    const revision = this.#target();
    const isDue = node.leader === node.id && revision > Math.max(node.machine.compactedRevision, 0);
    return isDue ? this.#compact(revision) : undefined;
  }

  async #compact(revision: number): Promise<void> {
    const { member, logger } = this.#parts;
    try {
      await member.compact({ kind: 'compact', revision }, false, AS_MEMBER);
      logger.info('old history compacted', { revision });
    } catch (error) {
      // A failed compaction is only logged, because the next periodic check retries it.
      if (!(error instanceof QuorateError && error.code === 'COMPACTED'))
        logger.warn('old history not compacted', { revision, error });
    }
  }

  /** Returns the revision to compact to, or a value of 0 or less if all history must be kept. */
  #target(): number {
    const { clock, node } = this.#parts;
    const { revision } = node.machine;
    if (this.#retention.revisions > 0) return revision - this.#retention.revisions;
    const at = clock.now();
    const before = at - this.#retention.ms;
    this.#samples.push({ at, revision });
    const last = this.#samples.findLastIndex((sample) => sample.at <= before);
    if (last > 0) this.#samples = this.#samples.slice(last);
    return last === -1 ? 0 : (this.#samples[0]?.revision ?? 0);
  }
}
