/**
 * A member whose pod goes because its StatefulSet gets smaller leaves its cluster first: else it would still count for the majority. One
 * that is restarted, updated or put to sleep stays a member.
 */
import { numberIn } from '../config/peer-service.js';
import type { Clock } from '../lib/clock.js';
import { memberName } from '../lib/member-name.js';
import type { Logger } from '../lib/logger.js';
import { QuorateError } from '../lib/quorate-error.js';
import { type Admin, OWN_ACCOUNT } from '../member/member.js';
import type { RaftNode } from '../node/raft-node.js';
import type { ReadScale, Scale } from './stateful-set.js';

export interface LeavingParts {
  /** Of its pod. */
  readonly name: string;
  readonly node: Pick<RaftNode, 'id' | 'handOver'>;
  readonly member: Pick<Admin, 'changeMember'>;
  readonly readScale: ReadScale;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Members leave one after the other. Kubernetes gives a pod of `deploy/` 55 s after the signal. */
export const leaveMsMax = 45_000;
const RETRY_MS = 500;
/** Without an answer a member stays: it is asked that often whether it is to leave. */
const QUESTIONS_MAX = 5;

/** A set that sleeps, with 0 replicas, keeps its members. */
export function isSurplus(name: string, { firstNumber, replicas, isDeleted }: Scale): boolean {
  const number = numberIn(name)?.number;
  if (number === undefined || replicas === 0 || isDeleted) return false;
  return number < firstNumber || number >= firstNumber + replicas;
}

/** Resolves with whether the member has left. Never rejects. The member votes until its removal is committed. */
export async function leaveIfSurplus(parts: LeavingParts): Promise<boolean> {
  const { name, node, member, clock, logger } = parts;
  const endMs = clock.now() + leaveMsMax;
  const advice = `if the StatefulSet gets smaller, remove it with \`etcdctl member remove ${node.id.toString(16)}\``;
  for (let reason = ''; clock.now() < endMs; await pause(clock)) {
    const scale = await scaleOf(parts);
    if (scale === undefined) {
      logger.error(`this member stays in its cluster: ${advice}`);
      return false;
    }
    if (!isSurplus(name, scale)) return false;
    if (reason === '') logger.info('leaving the cluster: the StatefulSet gets smaller', { replicas: scale.replicas });
    // A leader that removes itself leaves its followers to find the next one.
    await node.handOver();
    try {
      await member.changeMember({ change: 'remove', id: node.id, peerUrls: [] }, OWN_ACCOUNT);
      return true;
    } catch (error) {
      // An earlier request was carried out, and its answer was lost.
      if (error instanceof QuorateError && error.code === 'MEMBER_NOT_FOUND') return true;
      if (String(error) !== reason) logger.info('waiting to leave the cluster', { reason: String(error) });
      reason = String(error);
    }
  }
  logger.error(`${memberName(node.id)} could not leave its cluster in ${leaveMsMax} ms, and still counts: ${advice}`);
  return false;
}

async function scaleOf({ readScale, clock, logger }: LeavingParts): Promise<Scale | undefined> {
  for (let questions = 1; ; questions += 1) {
    try {
      return await readScale();
    } catch (error) {
      logger.warn('cannot read how many pods the StatefulSet is to have', { error });
      if (questions === QUESTIONS_MAX) return undefined;
    }
    await pause(clock);
  }
}

function pause(clock: Clock): Promise<void> {
  return new Promise((resolve) => {
    clock.setTimer(resolve, RETRY_MS);
  });
}
