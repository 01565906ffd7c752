/**
 * Has the engine free what compactions have left behind, before its files are twice as large as what is in them: by itself it does that
 * only while it writes.
 */
import type { Clock, Timer } from '../../lib/clock.js';
import type { Logger } from '../../lib/logger.js';
import type { Random } from '../../lib/random.js';
import type { RaftNode } from '../../node/raft-node.js';
import type { MemberStore } from '../../storage/member-store.js';
import type { Admin } from '../member.js';

const LOOK_MS = 60_000;
/** Of a small store the engine's own log takes the most, and nobody minds. */
const BYTES_MIN = 64 * 1024 * 1024;
const USED_SHARE_MIN = 0.55;
/** What could not be freed is left alone until so much has changed. */
const CHANGED_SHARE = 0.2;

export interface AutoDefragParts {
  readonly node: Pick<RaftNode, 'machine' | 'status'>;
  readonly store: Pick<MemberStore, 'allocatedBytes'>;
  readonly member: Pick<Admin, 'defragment'>;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

export class AutoDefrag {
  readonly #parts: AutoDefragParts;
  #timer: Timer | undefined;
  /** What the files took after the last time. */
  #leftBytes = 0;

  constructor(parts: AutoDefragParts) {
    this.#parts = parts;
  }

  start(): void {
    const { clock, random } = this.#parts;
    // Not all members at the same moment: it keeps a disk busy.
    this.#timer = clock.setTimer(() => void this.#look(), LOOK_MS + random.below(LOOK_MS));
  }

  stop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  async #look(): Promise<void> {
    const { logger } = this.#parts;
    try {
      await this.#tidy();
    } catch (error) {
      logger.warn('cannot free space in the files of the data', { error });
    }
    if (this.#timer !== undefined) this.start();
  }

  async #tidy(): Promise<void> {
    const { node, store, member, logger } = this.#parts;
    const usedBytes = node.machine.bytes + node.status().logBytes;
    if (usedBytes < BYTES_MIN || node.machine.hasCompactionWork) return;
    const allocatedBytes = await store.allocatedBytes();
    const isNews = Math.abs(allocatedBytes - this.#leftBytes) > this.#leftBytes * CHANGED_SHARE;
    if (usedBytes / allocatedBytes >= USED_SHARE_MIN || !isNews) return;
    await member.defragment();
    this.#leftBytes = await store.allocatedBytes();
    logger.info('space freed in the files of the data', { usedBytes, allocatedBytes, leftBytes: this.#leftBytes });
  }
}
