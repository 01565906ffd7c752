/**
 * Defragments the store automatically when nearly half of its size on disk is unused. The storage engine on its own
 * reclaims the space of compacted history only while it is being written to.
 */
import type { Clock } from '../../lib/clock.ts';
import type { Logger } from '../../lib/logger.ts';
import type { Random } from '../../lib/random.ts';
import type { RaftNode } from '../../node/raft-node.ts';
import type { MemberStore } from '../../storage/member-store.ts';
import type { Admin } from '../member.ts';
import { PeriodicTask } from '../periodic-task.ts';

const CHECK_INTERVAL_MS = 60_000;
/** Smaller stores are never defragmented: the log dominates their size. */
const BYTES_MIN = 64 * 1024 * 1024;
const USED_SHARE_MIN = 0.55;
/** Defragment again only if the size on disk differs by more than this fraction from what the last run left. */
const CHANGED_SHARE = 0.2;

export interface AutoDefragDeps {
  readonly node: Pick<RaftNode, 'machine' | 'status'>;
  readonly store: Pick<MemberStore, 'allocatedBytes'>;
  readonly member: Pick<Admin, 'defragment'>;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

export class AutoDefrag extends PeriodicTask {
  readonly #deps: AutoDefragDeps;
  /** The size on disk after the last defragmentation. */
  #leftBytes = 0;

  constructor(deps: AutoDefragDeps) {
    // Add jitter, so that members do not all load their disks at the same time.
    super(deps.clock, () => CHECK_INTERVAL_MS + deps.random.below(CHECK_INTERVAL_MS));
    this.#deps = deps;
  }

  protected check(): Promise<void> {
    const { logger } = this.#deps;
    return this.#defragmentIfNeeded().catch((error: unknown) =>
      logger.warn('automatic defragmentation failed', { error }),
    );
  }

  async #defragmentIfNeeded(): Promise<void> {
    const { node, store, member, logger } = this.#deps;
    const usedBytes = node.machine.bytes + node.status().logBytes;
    if (usedBytes < BYTES_MIN || node.machine.hasCompactionWork) return;
    const allocatedBytes = await store.allocatedBytes();
    const hasChanged = Math.abs(allocatedBytes - this.#leftBytes) > this.#leftBytes * CHANGED_SHARE;
    if (usedBytes / allocatedBytes >= USED_SHARE_MIN || !hasChanged) return;
    await member.defragment();
    this.#leftBytes = await store.allocatedBytes();
    logger.info('automatic defragmentation finished', { usedBytes, allocatedBytes, leftBytes: this.#leftBytes });
  }
}
