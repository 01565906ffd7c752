/**
 * Compacts history automatically, by age or by number of revisions, if retention is configured. Only the leader
 * compacts. The cursor of a change feed holds the
 * compaction back, until the history is HOLD_FACTOR times as long as configured.
 */
import type { Clock } from '../../lib/clock.ts';
import type { Logger } from '../../lib/logger.ts';
import { QuorateError } from '../../lib/quorate-error.ts';
import type { RaftNode } from '../../node/raft-node.ts';
import { type Member, AS_MEMBER } from '../member.ts';
import { PeriodicTask } from '../periodic-task.ts';
import { FeedCursors } from './feed-cursors.ts';
import type { RevisionTimes } from './revision-times.ts';

/** How much history to keep: by age in `ms`, or as a number of `revisions`. If both are 0, all history is kept. */
export interface Retention {
  readonly ms: number;
  readonly revisions: number;
}

/** Compactions per retention period. With the gaps between RevisionTimes, history is kept up to a tenth longer. */
const COMPACTIONS_PER_PERIOD = 16;
/** The time between compactions that retain a fixed number of revisions. */
const INTERVAL_MS = 60_000;
/** Checks are frequent, so that a member that restarts more often than it compacts still gets to the first one. */
const CHECK_MS = 1_000;

const HOLD_FACTOR = 4;

export interface AutoCompactionDeps {
  readonly node: Pick<RaftNode, 'id' | 'leader' | 'machine'>;
  readonly member: Pick<Member, 'compact'>;
  readonly times: Pick<RevisionTimes, 'revisionBefore'>;
  /** Whether history is also compacted under pressure, which passes the cursors of feeds when it must. */
  readonly hasPressureCompaction: boolean;
  readonly clock: Clock;
  readonly logger: Logger;
}

export class AutoCompaction extends PeriodicTask {
  readonly #deps: AutoCompactionDeps;
  readonly #retention: Retention;
  readonly #cursors = new FeedCursors();
  #nextAt = -Infinity;

  constructor(deps: AutoCompactionDeps, retention: Retention) {
    super(deps.clock, () => CHECK_MS);
    this.#deps = deps;
    this.#retention = retention;
  }

  protected check(): Promise<void> | undefined {
    const now = this.#deps.clock.now();
    if (now < this.#nextAt || !this.#isDue(this.#target(1))) return undefined;
    const { ms } = this.#retention;
    this.#nextAt = now + (ms > 0 ? ms / COMPACTIONS_PER_PERIOD : INTERVAL_MS);
    return this.#compact();
  }

  #isDue(revision: number): boolean {
    const { node } = this.#deps;
    return node.leader === node.id && revision > Math.max(node.machine.compactedRevision, 0);
  }

  async #compact(): Promise<void> {
    const { node, member, clock, logger } = this.#deps;
    const wanted = this.#target(1);
    const forced = this.#target(HOLD_FACTOR);
    // Without compaction under pressure, nothing else would end an alarm that a feed's cursor causes.
    const isFull = !this.#deps.hasPressureCompaction && node.machine.alarms.hasNoSpace;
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
    const { node, times } = this.#deps;
    const { ms, revisions } = this.#retention;
    return revisions > 0 ? node.machine.revision - factor * revisions : times.revisionBefore(factor * ms);
  }
}
