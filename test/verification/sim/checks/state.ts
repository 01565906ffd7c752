/**
 * Checks that a member's state at its applied index equals the reference state, also after restarts and snapshots. It
 * follows that all entries, including rejected ones, are applied exactly once and in order, and that members agree.
 */
import type { RaftNode } from '../../../../server/node/raft-node.ts';
import type { LogIndex, NodeId } from '../../../../server/raft/types.ts';
import type { StateMachine } from '../../../../server/state/state-machine.ts';
import type { Committed } from './committed.ts';
import type { ReferenceState } from './reference-state.ts';
import type { Report } from './check-report.ts';
import { describeAlarms, hashOfAuth, hashOfGrants, hashOfLeases, hashOfSessions, StateHash } from './state-hash.ts';

/** What the state check tracks for one process of a member. */
export interface WatchedState {
  readonly id: NodeId;
  readonly node: RaftNode;
  machine: StateMachine;
  hash: StateHash;
}

export class StateChecks {
  readonly #report: Report;
  readonly #committed: Committed;
  readonly #reference: ReferenceState;

  constructor(report: Report, committed: Committed, reference: ReferenceState) {
    this.#report = report;
    this.#committed = committed;
    this.#reference = reference;
  }

  /** Starts tracking a newly started member. */
  watch(watched: WatchedState): void {
    watched.node.onEvents((events) => watched.hash.take(events));
  }

  /** Checks the member's state. Call it after every step that applied entries. */
  applied(watched: WatchedState): void {
    const { node } = watched;
    // The member is rebuilding its state, which is checked once it serves again.
    if (!node.isServing) return;
    if (node.machine !== watched.machine) {
      watched.machine = node.machine;
      watched.hash = StateHash.of(node.machine);
    }
    this.#compare(watched, node.core.appliedIndex, watched.hash);
  }

  /** Checks a hash computed from the member's actual keys, instead of the incremental hash from its events. */
  checkVisible(watched: WatchedState): void {
    if (watched.node.isServing)
      this.#compare(watched, watched.node.core.appliedIndex, StateHash.of(watched.node.machine));
  }

  #compare({ id, node }: WatchedState, index: LogIndex, hash: StateHash): void {
    if (index > this.#committed.index) {
      this.#report('applied-committed', `m${id} has applied ${index}, but only ${this.#committed.index} is committed`);
      return;
    }
    const { revision, compactedRevision, level } = node.machine;
    const leases = hashOfLeases(node.machine.leases);
    const sessions = hashOfSessions(node.machine.sessions);
    const grants = hashOfGrants(node.machine.grants);
    const auth = hashOfAuth(node.machine.auth);
    const alarms = describeAlarms(node.machine.alarms);
    const expected = this.#reference.at(index);
    if (
      revision === expected.revision &&
      compactedRevision === expected.compactedRevision &&
      hash.value === expected.hash &&
      leases === expected.leases &&
      sessions === expected.sessions &&
      grants === expected.grants &&
      auth === expected.auth &&
      alarms === expected.alarms &&
      level === expected.level
    ) {
      return;
    }
    const is = `revision ${revision}, compacted ${compactedRevision}, hash ${hash.value}, leases ${leases}, sessions ${sessions}, grants ${grants}, users ${auth}, alarms ${alarms}, level ${level}`;
    const should = `revision ${expected.revision}, compacted ${expected.compactedRevision}, hash ${expected.hash}, leases ${expected.leases}, sessions ${expected.sessions}, grants ${expected.grants}, users ${expected.auth}, alarms ${expected.alarms}, level ${expected.level}`;
    this.#report('state-matches-log', `m${id} at applied index ${index}: ${is}; expected ${should}`);
  }
}
