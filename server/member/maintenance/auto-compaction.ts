/**
 * Compacts old history by itself, when a member is asked to: what is older than a time, or beyond a number of revisions. Every member
 * notes when it was at which revision; the leader of the moment compacts.
 */
import type { Clock, Timer } from '../../lib/clock.js';
import type { Logger } from '../../lib/logger.js';
import { QuorateError } from '../../lib/quorate-error.js';
import type { RaftNode } from '../../node/raft-node.js';
import { type Member, AS_MEMBER } from '../member.js';

/** How much history stays: what is younger, and the last revisions. 0 for both: all of it. */
export interface Retention {
  readonly ms: number;
  readonly revisions: number;
}

/** History may be a tenth longer than was asked for. */
const LOOKS = 10;
const PAUSE_MS_MIN = 1_000;
/** Where revisions count. */
const PAUSE_MS = 60_000;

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

export class AutoCompaction {
  readonly #parts: AutoCompactionParts;
  readonly #kept: Retention;
  readonly #pauseMs: number;
  /** Ascending; the first one may be older than the time. */
  #samples: Sample[] = [];
  #timer: Timer | undefined;

  constructor(parts: AutoCompactionParts, kept: Retention) {
    this.#parts = parts;
    this.#kept = kept;
    this.#pauseMs = kept.ms > 0 ? Math.max(kept.ms / LOOKS, PAUSE_MS_MIN) : PAUSE_MS;
  }

  start(): void {
    this.#timer = this.#parts.clock.setTimer(() => void this.#look(), this.#pauseMs);
  }

  stop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  async #look(): Promise<void> {
    const { node, member, logger } = this.#parts;
    const revision = this.#target();
    if (node.leader === node.id && revision > Math.max(node.machine.compactedRevision, 0)) {
      try {
        await member.compact({ kind: 'compact', revision }, false, AS_MEMBER);
        logger.info('old history compacted', { revision });
      } catch (error) {
        // The next look tries again.
        if (!(error instanceof QuorateError && error.code === 'COMPACTED'))
          logger.warn('old history not compacted', { revision, error });
      }
    }
    if (this.#timer !== undefined) this.start();
  }

  /** Up to here nothing has to be kept; 0 or less: everything has. */
  #target(): number {
    const { clock, node } = this.#parts;
    const { revision } = node.machine;
    if (this.#kept.revisions > 0) return revision - this.#kept.revisions;
    const at = clock.now();
    const before = at - this.#kept.ms;
    this.#samples.push({ at, revision });
    const last = this.#samples.findLastIndex((sample) => sample.at <= before);
    if (last > 0) this.#samples = this.#samples.slice(last);
    return last === -1 ? 0 : (this.#samples[0]?.revision ?? 0);
  }
}
