/**
 * Handles the scale-down of a StatefulSet: the member leaves the cluster before it stops, and moves its data aside,
 * because a later pod with the same ordinal joins as a new member on the same volume. The old data is deleted once that
 * new member is a voter.
 */
import type { ServerConfig } from '../config/config.ts';
import { leaveIfSurplus, type LeavingDeps } from './leave.ts';
import { isVoter } from '../raft/membership.ts';
import type { RaftNode } from '../node/raft-node.ts';
import { deleteFormerData, setDataAside } from '../storage/data-dir/former-data.ts';

export interface ScaleDownDeps extends Omit<LeavingDeps, 'name' | 'node'> {
  readonly config: Pick<ServerConfig, 'name' | 'dataDir' | 'joinsByItself' | 'leavesOnScaleDown'>;
  readonly node: Pick<RaftNode, 'id' | 'core' | 'handOver' | 'onLeadershipChange'>;
}

export class ScaleDown {
  readonly #deps: ScaleDownDeps;

  constructor(deps: ScaleDownDeps) {
    this.#deps = deps;
  }

  /**
   * Checks access to the Kubernetes API and schedules the deletion of a former member's data. Call it after startup.
   */
  begin(): void {
    const { config, node, readScale, logger } = this.#deps;
    if (!config.joinsByItself) return;
    if (config.leavesOnScaleDown) {
      // Report missing API permissions now, rather than at the first scale-down.
      readScale().catch((error: unknown) =>
        logger.warn(
          'cannot read the replica count of the StatefulSet: this member will not leave the cluster on scale-down',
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

  /** Leaves the cluster if a scale-down is removing this pod, and resolves with whether it left. Never rejects. */
  async leave(): Promise<boolean> {
    const { config } = this.#deps;
    return config.leavesOnScaleDown && (await leaveIfSurplus({ ...this.#deps, name: config.name }));
  }

  moveDataAside(): Promise<void> {
    return moveDataAside(this.#deps.config, this.#deps.logger);
  }
}

/**
 * Moves a pod's stored data aside, so that the process next starts as a new member. Call it after a removed member has
 * stopped. Never rejects.
 */
export async function moveDataAside(config: ScaleDownDeps['config'], logger: ScaleDownDeps['logger']): Promise<void> {
  if (!config.leavesOnScaleDown || config.dataDir === ':memory:') return;
  try {
    logger.info('the next start joins as a new member', { formerData: await setDataAside(config.dataDir) });
  } catch (error) {
    logger.error('cannot move the data of this member aside: empty the directory before a new member starts there', {
      dataDir: config.dataDir,
      error,
    });
  }
}
