/**
 * Advances cluster time, the replicated clock, while this member leads and sessions, locks or auth tokens need it. The
 * leader proposes one command per period, or sooner if a session or lock timer is due. Commands are never forwarded,
 * and one is in flight at a time. Elapsed time comes from the leader's monotonic clock, so cluster time stands still
 * while there is no leader.
 */
import type { Raft } from '../../raft/raft.ts';
import type { EntryId, LogIndex, Term } from '../../raft/types.ts';
import type { Command } from '../../state/model/command.ts';
import { CLUSTER_TIME_PERIOD_MS } from '../../state/session/session-limits.ts';
import type { StateMachine } from '../../state/state-machine.ts';

export interface ClusterTimeDeps {
  readonly raft: Pick<Raft, 'role' | 'term' | 'proposeOwn'>;
  /** Returns the current state machine and the last applied entry. */
  readonly state: () => {
    readonly machine: Pick<StateMachine, 'sessions' | 'grants' | 'auth'>;
    readonly applied: EntryId;
  };
  /** Encodes a command as the data of a log entry. No client request waits for that entry's result. */
  readonly encode: (command: Command) => Uint8Array;
}

/** The period while an expiring lock is held. A failover loses the time since the last command, which delays its end. */
export const EXPIRING_PERIOD_MS = 1_000;

interface LeaderTerm {
  readonly term: Term;
  /** The local monotonic time up to which this leader has added elapsed time to the cluster's replicated clock. */
  advancedTo: number;
  /** Log index of the last proposed `clusterTime` command. */
  index: LogIndex;
}

export class ClusterTime {
  readonly #deps: ClusterTimeDeps;
  #leaderTerm: LeaderTerm | undefined;

  constructor(deps: ClusterTimeDeps) {
    this.#deps = deps;
  }

  tick(now: number): void {
    const { raft, state } = this.#deps;
    const { machine, applied } = state();
    const { sessions, grants, auth } = machine;
    // Wait until an entry of this term is applied, and with it all `clusterTime` commands of earlier leaders.
    if (raft.role !== 'leader' || applied.term !== raft.term) {
      this.#leaderTerm = undefined;
      return;
    }
    if (this.#leaderTerm?.term !== raft.term) this.#leaderTerm = { term: raft.term, advancedTo: now, index: 0 };
    const leaderTerm = this.#leaderTerm;
    const isTimeNeeded = sessions.size > 0 || grants.size > 0 || auth.isEnabled;
    if (!isTimeNeeded) leaderTerm.advancedTo = now;
    if (!isTimeNeeded || applied.index < leaderTerm.index) return;
    if (this.isDue(now)) this.#advance(leaderTerm, now);
  }

  /** Whether this member leads and must advance cluster time by the monotonic time `at`. */
  isDue(at: number): boolean {
    if (this.#leaderTerm === undefined) return false;
    const { machine } = this.#deps.state();
    const { sessions, grants } = machine;
    const passed = at - this.#leaderTerm.advancedTo;
    const hasClosed = sessions.closedCount > 0;
    const isWanted = hasClosed || sessions.hasOverdue || grants.needsClusterTime(sessions.timeMs + Math.floor(passed));
    return passed >= (grants.hasExpiringHolders ? EXPIRING_PERIOD_MS : CLUSTER_TIME_PERIOD_MS) || isWanted;
  }

  #advance(leaderTerm: LeaderTerm, now: number): void {
    const { raft, encode, state } = this.#deps;
    const { sessions, grants } = state().machine;
    const passed = now - leaderTerm.advancedTo;
    const ms = sessions.timeMs + Math.min(Math.floor(passed), CLUSTER_TIME_PERIOD_MS);
    const proposed = raft.proposeOwn(encode({ kind: 'clusterTime', term: leaderTerm.term, ms }));
    if (!proposed.ok) return;
    // Expiring locks can cause a command per tick, so the dropped fractions of a millisecond would add up. A duration
    // allows for a fraction that is added later, and a lock-delay does not.
    const keepsFraction = grants.hasExpiringHolders && !grants.isStartingLockDelay;
    leaderTerm.advancedTo = keepsFraction ? now - (passed % 1) : now;
    leaderTerm.index = proposed.id.index;
  }
}
