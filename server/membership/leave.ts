/**
 * Removes this member from the cluster when its StatefulSet scales down; otherwise it would still count toward the
 * quorum. A pod that is restarted, updated or scaled to zero stays a member.
 */
import { parsePodName } from '../config/peer-service.ts';
import type { Clock } from '../lib/clock.ts';
import { memberName } from '../lib/member-name.ts';
import type { Logger } from '../lib/logger.ts';
import { QuorateError } from '../lib/quorate-error.ts';
import { type Admin, AS_MEMBER } from '../member/member.ts';
import type { RaftNode } from '../node/raft-node.ts';
import type { ReadScale, Scale } from './stateful-set.ts';

export interface LeavingDeps {
  /** The pod's name, which is also the member's name. */
  readonly name: string;
  readonly node: Pick<RaftNode, 'id' | 'handOver'>;
  readonly member: Pick<Admin, 'changeMember'>;
  readonly readScale: ReadScale;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Time limit for leaving. Members leave one at a time. The grace period of the pods in `deploy/` must cover it. */
export const leaveMsMax = 45_000;
const RETRY_MS = 500;
/** Attempts to read the StatefulSet's replica count. If all fail, the member stays in the cluster. */
const READ_ATTEMPTS_MAX = 5;

/**
 * Returns whether a scale-down has put the pod's ordinal outside the StatefulSet's range. Returns false if the set is
 * deleted or has 0 replicas: its pods then stay cluster members.
 */
export function isSurplus(name: string, { firstNumber, replicas, isDeleted }: Scale): boolean {
  const number = parsePodName(name)?.number;
  if (number === undefined || replicas === 0 || isDeleted) return false;
  return number < firstNumber || number >= firstNumber + replicas;
}

/**
 * Leaves the cluster if a scale-down is removing this pod, and resolves with whether it left. Never rejects. The member
 * votes until its removal is committed.
 */
export async function leaveIfSurplus(deps: LeavingDeps): Promise<boolean> {
  const { name, node, member, clock, logger } = deps;
  const endMs = clock.now() + leaveMsMax;
  const advice = `if the StatefulSet is scaling down, remove it with \`etcdctl member remove ${node.id.toString(16)}\``;
  for (let reason = ''; clock.now() < endMs; await pause(clock)) {
    const scale = await scaleOf(deps);
    if (scale === undefined) {
      logger.error(`this member stays in its cluster: ${advice}`);
      return false;
    }
    if (!isSurplus(name, scale)) return false;
    if (reason === '')
      logger.info('leaving the cluster: the StatefulSet is scaling down', { replicas: scale.replicas });
    // Transfer leadership first: a leader that removed itself would leave its followers waiting for an election.
    await node.handOver();
    try {
      await member.changeMember({ change: 'remove', id: node.id, peerUrls: [] }, AS_MEMBER);
      return true;
    } catch (error) {
      // An earlier removal request succeeded, but its response was lost.
      if (error instanceof QuorateError && error.code === 'MEMBER_NOT_FOUND') return true;
      if (String(error) !== reason) logger.info('waiting to leave the cluster', { reason: String(error) });
      reason = String(error);
    }
  }
  logger.error(
    `${memberName(node.id)} could not leave its cluster in ${leaveMsMax} ms, and still counts toward the quorum: ${advice}`,
  );
  return false;
}

async function scaleOf({ readScale, clock, logger }: LeavingDeps): Promise<Scale | undefined> {
  for (let attempts = 1; ; attempts += 1) {
    try {
      return await readScale();
    } catch (error) {
      logger.warn('cannot read the replica count of the StatefulSet', { error });
      if (attempts === READ_ATTEMPTS_MAX) return undefined;
    }
    await pause(clock);
  }
}

function pause(clock: Clock): Promise<void> {
  return new Promise((resolve) => {
    clock.setTimer(resolve, RETRY_MS);
  });
}
