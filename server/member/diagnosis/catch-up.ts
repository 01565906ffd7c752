/**
 * Recognizes the log entries that a member applies late: it replays them after a restart, or the cluster committed them
 * while the member had no leader. Entries have no timestamp, so their events are left to the members that were present.
 */
import type { RaftNode } from '../../node/raft-node.ts';
import type { LogIndex, Message } from '../../raft/types.ts';

export class CatchUp {
  #lastLateIndex: LogIndex;
  #isAwaitingLeader = true;

  /** Must be created before the node starts. */
  constructor(node: Pick<RaftNode, 'status' | 'onLeadershipChange'>) {
    this.#lastLateIndex = node.status().lastIndex;
    node.onLeadershipChange(({ leader }) => {
      if (leader === 0n) this.#isAwaitingLeader = true;
    });
  }

  /** Observes a Raft message. Only an append has the leader's commit index: a heartbeat caps it at this member's log. */
  received(message: Message): void {
    if (!this.#isAwaitingLeader || message.type !== 'appendRequest') return;
    this.#isAwaitingLeader = false;
    this.#lastLateIndex = Math.max(this.#lastLateIndex, message.commit);
  }

  isLate(index: LogIndex): boolean {
    return index <= this.#lastLateIndex;
  }
}
