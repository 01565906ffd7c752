/** Warns in the log and in the member's status before space runs out. History that will be compacted in time is no reason. */
import { formatFinding } from '../../../common/member-findings.ts';
import type { Logger } from '../../lib/logger.ts';
import type { RaftNode } from '../../node/raft-node.ts';
import type { Resource, Space } from './space.ts';

const WARNED_SHARES = [0.9, 0.75];
/** Warn when history exceeds both this size and the live data: the operator may not know that history is retained. */
const HISTORY_BYTES_MIN = 64 * 1024 * 1024;
/** A low-space warning is repeated only after usage has dropped below this fraction of the level that triggered it. */
const FORGOTTEN_SHARE = 0.6;

/** How full a resource is. The member raises the NOSPACE alarm when `usedRatio` reaches 1. */
export interface SpaceUse {
  readonly resource: Resource;
  readonly usedRatio: number;
  /** The part of `usedRatio` that is history which the member would compact to avoid the alarm. */
  readonly reclaimableRatio: number;
}

interface SpaceWarningsDeps {
  readonly node: Pick<RaftNode, 'machine'>;
  readonly space: Space;
  readonly uses: () => readonly SpaceUse[];
  readonly logger: Logger;
}

export class SpaceWarnings {
  readonly #deps: SpaceWarningsDeps;
  #hasWarnedOfHistory = false;
  /** The fraction of space in use (one of WARNED_SHARES) for which the last low-space warning was logged, or 0. */
  #warnedShare = 0;

  constructor(deps: SpaceWarningsDeps) {
    this.#deps = deps;
  }

  /** Returns the warnings for the member's status. */
  list(): readonly string[] {
    const { node, space, uses } = this.#deps;
    const { bytes, liveBytes } = node.machine;
    const figures = space.describe();
    const { quotaBytes = 0, heapBytes = 0, heapLimitBytes = 0, freeBytes = 0, neededBytes = 0, freeFiles } = figures;
    const textOf = ({ resource, usedRatio }: SpaceUse): string => {
      if (resource === 'quota') return formatFinding('low-quota', { percent: Math.floor(usedRatio * 100), quotaBytes });
      if (resource === 'memory') return formatFinding('low-memory', { heapBytes, heapLimitBytes });
      if (freeFiles !== undefined) return formatFinding('low-inodes', { freeFiles });
      return formatFinding('low-disk', { freeBytes, neededBytes });
    };
    const history = `old revisions take ${bytes - liveBytes} bytes, and the keys ${liveBytes}: see --auto-compaction-retention`;
    const tight = uses().filter((use) => lastingShare(use) >= Math.min(...WARNED_SHARES));
    return [...(this.#hasMuchHistory ? [history] : []), ...tight.map(textOf)];
  }

  /** Logs each warning once. */
  log(): void {
    const { node, space, uses, logger } = this.#deps;
    if (this.#hasMuchHistory && !this.#hasWarnedOfHistory) {
      const fields = { ...space.describe(), keyBytes: node.machine.liveBytes };
      logger.warn(
        'old revisions take more space than the keys: compact them, or set --auto-compaction-retention',
        fields,
      );
    }
    this.#hasWarnedOfHistory = this.#hasMuchHistory;
    const used = Math.max(...uses().map(lastingShare));
    const share = WARNED_SHARES.find((one) => used >= one) ?? 0;
    if (share > this.#warnedShare) logger.warn('running out of space: run quoratectl doctor', space.describe());
    if (share > this.#warnedShare || used < this.#warnedShare * FORGOTTEN_SHARE) this.#warnedShare = share;
  }

  get #hasMuchHistory(): boolean {
    const { bytes, liveBytes } = this.#deps.node.machine;
    return bytes - liveBytes >= Math.max(liveBytes, HISTORY_BYTES_MIN);
  }
}

/** Returns the used fraction that remains after a compaction under pressure. */
export function lastingShare({ usedRatio, reclaimableRatio }: SpaceUse): number {
  return usedRatio - reclaimableRatio;
}
