/**
 * Reports the node's status at the end of each loop iteration: logs leader changes, and notifies listeners of changes
 * in leadership. If enabled, it also checks the Raft core's invariants.
 */
import type { Logger } from '../lib/logger.ts';
import { checkState, checkStep } from '../raft/invariants.ts';
import type { Raft, RaftStatus } from '../raft/raft.ts';
import type { NodeId, Term } from '../raft/types.ts';
import type { MemberInfo } from '../state/model/result.ts';

/** The log message for a new leader. `quorate dev` detects by it that a member is ready. */
export const LEADER_KNOWN = 'leader known';

export interface Leadership {
  /** 0n if no leader is known. */
  readonly leader: NodeId;
  readonly term: Term;
  /** The member list, with the names and URLs that the members have published. */
  readonly members: readonly MemberInfo[];
}

export class StatusNotifier {
  readonly #raft: Raft;
  readonly #logger: Logger;
  readonly #checksInvariants: boolean;
  #checked: RaftStatus | undefined;
  readonly #leadershipListeners = new Set<(leadership: Leadership) => void>();
  #lastLeader: NodeId = 0n;
  #notified: Leadership | undefined;

  constructor(raft: Raft, logger: Logger, checksInvariants: boolean) {
    this.#raft = raft;
    this.#logger = logger;
    this.#checksInvariants = checksInvariants;
  }

  onLeadershipChange(listener: (leadership: Leadership) => void): () => void {
    this.#leadershipListeners.add(listener);
    return () => void this.#leadershipListeners.delete(listener);
  }

  /** Whether the leader has changed since the last `update`. */
  get hasLeaderChanged(): boolean {
    return this.#raft.leader !== this.#lastLeader;
  }

  /** Reports what has changed. `members` is compared by identity, so a changed list must be a new array. */
  update(members: readonly MemberInfo[]): void {
    if (this.#checksInvariants) {
      const now = checkState(this.#raft);
      if (this.#checked !== undefined) checkStep(this.#checked, now);
      this.#checked = now;
    }
    const { leader, term, role } = this.#raft;
    this.#notifyLeadership({ leader, term, members });
    if (leader === this.#lastLeader) return;
    this.#lastLeader = leader;
    this.#logger.info(leader === 0n ? 'no leader' : LEADER_KNOWN, { leader, term, role });
  }

  #notifyLeadership(leadership: Leadership): void {
    const { leader, term, members } = this.#notified ?? {};
    if (leader === leadership.leader && term === leadership.term && members === leadership.members) return;
    this.#notified = leadership;
    for (const listener of [...this.#leadershipListeners]) listener(leadership);
  }
}
