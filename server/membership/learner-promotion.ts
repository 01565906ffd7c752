/** On the leader, promotes learners that were added as future voters as soon as they have caught up. */
import type { Clock } from '../lib/clock.ts';
import { PeriodicTask } from '../member/periodic-task.ts';
import type { RaftNode } from '../node/raft-node.ts';
import { type Admin, AS_MEMBER } from '../member/member.ts';

const POLL_MS = 200;
/** A learner may be promoted when it is at most this many entries behind: one round trip closes that gap. */
const ENTRIES_BEHIND_MAX = 100;

type Node = Pick<RaftNode, 'id' | 'leader' | 'machine' | 'status'>;

export class LearnerPromotion extends PeriodicTask {
  readonly #node: Node;
  readonly #member: Pick<Admin, 'changeMember'>;

  constructor(node: Node, member: Pick<Admin, 'changeMember'>, clock: Clock) {
    super(clock, () => POLL_MS);
    this.#node = node;
    this.#member = member;
  }

  protected check(): Promise<unknown> | undefined {
    const id = this.#ready();
    if (id === undefined) return undefined;
    // A failed promotion is retried at the next check.
    return this.#member.changeMember({ change: 'promote', id, peerUrls: [] }, AS_MEMBER).catch(() => undefined);
  }

  #ready(): bigint | undefined {
    const node = this.#node;
    if (node.leader !== node.id) return undefined;
    const waiting = node.machine.members().filter(({ willVote }) => willVote === true);
    if (waiting.length === 0) return undefined;
    const { peers, lastIndex, conf } = node.status();
    return peers.find(
      ({ id, match, recentActive }) =>
        recentActive &&
        match >= lastIndex - ENTRIES_BEHIND_MAX &&
        conf.learners.includes(id) &&
        waiting.some((member) => member.id === id),
    )?.id;
  }
}
