/**
 * How a member goes for good, when its pod follows the size of a StatefulSet: it leaves the cluster before it stops, and its data makes room
 * on the disk, because a pod of the same number may start there as a new member. Other members do neither. What a former member has left is
 * deleted once the new one votes.
 */
import type { ServerConfig } from '../config/config.js';
import { leaveIfSurplus, type LeavingParts } from './leave.js';
import { isVoter } from '../raft/membership.js';
import type { RaftNode } from '../node/raft-node.js';
import { deleteFormerData, setDataAside } from '../storage/data-dir/former-data.js';

export interface DepartureParts extends Omit<LeavingParts, 'name' | 'node'> {
  readonly config: Pick<ServerConfig, 'name' | 'dataDir' | 'joinsByItself' | 'leavesOnScaleDown'>;
  readonly node: Pick<RaftNode, 'id' | 'core' | 'handOver' | 'onLeadershipChange'>;
}

export class Departure {
  readonly #parts: DepartureParts;

  constructor(parts: DepartureParts) {
    this.#parts = parts;
  }

  /** To be called once the member has started. */
  begin(): void {
    const { config, node, readScale, logger } = this.#parts;
    if (!config.joinsByItself) return;
    if (config.leavesOnScaleDown) {
      // Somebody should know before the day on which it counts.
      readScale().catch((error: unknown) =>
        logger.warn(
          'cannot read how many pods the StatefulSet is to have: this member will not leave when it gets smaller',
          { error },
        ),
      );
    }
    const forget = node.onLeadershipChange(() => {
      if (!isVoter(node.core.conf, node.id)) return;
      forget();
      deleteFormerData(config.dataDir).catch((error: unknown) =>
        logger.warn('cannot delete the data of a former member', { error }),
      );
    });
  }

  /** Resolves with whether the member has left its cluster. Never rejects. */
  async leave(): Promise<boolean> {
    const { config } = this.#parts;
    return config.leavesOnScaleDown && (await leaveIfSurplus({ ...this.#parts, name: config.name }));
  }

  /** After a member that was removed has stopped. Never rejects. */
  async makeRoom(): Promise<void> {
    const { config, logger } = this.#parts;
    if (!config.leavesOnScaleDown || config.dataDir === ':memory:') return;
    try {
      logger.info('the next start joins as a new member', { formerData: await setDataAside(config.dataDir) });
    } catch (error) {
      logger.error('cannot set the data of this member aside: empty the directory before a new one starts there', {
        dataDir: config.dataDir,
        error,
      });
    }
  }
}
