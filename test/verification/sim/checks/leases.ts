/**
 * Feeds each committed entry to the lease specification, and checks that leases expire on time under a leader that has
 * a quorum. test/verification/checkers/lease-checker.ts checks the clients' responses at the end.
 */
import type { ByteString } from '../../../../server/lib/bytes.ts';
import type { RaftNode } from '../../../../server/node/raft-node.ts';
import type { PeerMessage } from '../../../../server/node/ports.ts';
import type { LogIndex, NodeId, Term } from '../../../../server/raft/types.ts';
import type { StateMachine } from '../../../../server/state/state-machine.ts';
import { getAll } from '../../../server/node/requests.ts';
import { LeaseLateness, type ProvenProgress } from '../../checkers/lease-lateness.ts';
import type { LeaseLife } from '../../checkers/lease-life.ts';
import { LeaseSpec } from '../../checkers/lease-spec.ts';
import type { Report } from './check-report.ts';
import type { ReferenceEntry, ReferenceState } from './reference-state.ts';
import type { SessionChecks } from './sessions.ts';
import type { LeaseRecords } from '../world/workload-deps.ts';

export interface LeaseChecksDeps extends LeaseChecksOptions {
  readonly report: Report;
  readonly reference: ReferenceState;
  readonly sessions: Pick<SessionChecks, 'takesEffect'>;
  readonly nowMs: () => number;
}

export interface LeaseChecksOptions {
  /** Returns the rate of a member's clock, in thousandths of true time. */
  readonly clockRateOf: (id: NodeId) => number;
  /** Returns the highest such rate. */
  readonly fastestRate: () => number;
  /** Returns when the member's process last resumed after a pause. */
  readonly resumedAtMs: (id: NodeId) => number;
  readonly heartbeatMs: number;
  readonly electionMs: number;
  readonly checkpointMs: number;
}

/** Returns the lease ID stored with each key that has one. */
function leasesOfKeys(machine: StateMachine): Map<ByteString, bigint> {
  const opened = machine.openRange(getAll({ keysOnly: true }), undefined, Number.MAX_SAFE_INTEGER);
  if (!opened.ok) throw new Error(`the current state cannot be read: ${opened.code}`);
  const kvs = opened.cursor.result().kvs.filter(({ lease }) => lease !== 0n);
  return new Map(kvs.map(({ key, lease }) => [key, lease]));
}

/** The progress of one term's leader as of the last check. */
interface LeaderProgress {
  readonly firstIndex: LogIndex;
  lastIndex: LogIndex;
  appliedIndex: LogIndex;
  /** When the leader first applied an entry of its own term. */
  appliedOwnMs: number | undefined;
  /** True once the leader must have started its lease timers, one tick after `appliedOwnMs`. */
  hasStartedTimers: boolean;
}

export class LeaseChecks implements LeaseRecords {
  readonly #deps: LeaseChecksDeps;
  readonly #spec: LeaseSpec;
  readonly #lateness: LeaseLateness;
  readonly #progress = new Map<Term, LeaderProgress>();
  readonly #leaders = new Map<Term, NodeId>();
  readonly #ends = new Set<number>();
  /** The leases created through sessions, identified by the index of the granting entry. */
  readonly #ofSessions = new Set<LogIndex>();

  constructor(deps: LeaseChecksDeps) {
    const { report, reference, electionMs, checkpointMs } = deps;
    this.#deps = deps;
    this.#spec = new LeaseSpec(reference.first.revision);
    this.#lateness = new LeaseLateness({
      electionMs,
      checkpointMs,
      report: (message) => report('lease-late', message),
    });
    reference.follow((entry) => this.#follow(entry));
  }

  get lives(): readonly LeaseLife[] {
    return this.#spec.lives;
  }

  firstListed(revision: number, ids: readonly string[]): number | undefined {
    return this.#spec.firstListed(revision, ids);
  }

  isOfSession({ granted }: LeaseLife): boolean {
    return this.#ofSessions.has(granted.index);
  }

  isEnd(revision: number): boolean {
    return this.#ends.has(revision);
  }

  rateOf(term: Term): number | undefined {
    const leader = this.#leaders.get(term);
    return leader === undefined ? undefined : this.#deps.clockRateOf(leader) / 1000;
  }

  /** Returns what the commit of this entry proves about how long its proposer was a working leader, if anything. */
  proofOf(term: Term, index: LogIndex): ProvenProgress | undefined {
    return this.#lateness.proofOf(term, index);
  }

  /** Records that a member has started or restarted. */
  starts(id: NodeId): void {
    this.#lateness.memberStarted(String(id));
  }

  /**
   * Records a leader's progress. Call it after each of its steps, because it can append entries with no other change.
   */
  leads(node: RaftNode): void {
    const { id, core } = node;
    const { term, appliedIndex } = core;
    const { nowMs, resumedAtMs } = this.#deps;
    const atMs = nowMs();
    const progress = this.#progress.get(term) ?? this.#track(node);
    if (!progress.hasStartedTimers && core.termAt(appliedIndex) === term) {
      const rate = this.#deps.clockRateOf(id) / 1000;
      // The leader starts its lease timers at the next tick at the latest, or when it resumes after a pause.
      progress.appliedOwnMs ??= atMs;
      progress.hasStartedTimers = atMs > progress.appliedOwnMs + this.#deps.heartbeatMs / rate;
      this.#lateness.leaderStarted({ term, member: String(id), rate, firstIndex: progress.firstIndex, atMs });
    }
    // A leader cannot propose during a leadership transfer, so treat the transfer like a pause.
    this.#lateness.resumed(term, core.transferee === 0n ? resumedAtMs(id) : atMs);
    for (; core.termAt(progress.lastIndex + 1) !== undefined; progress.lastIndex += 1) {
      this.#lateness.proposed(term, progress.lastIndex + 1, atMs);
    }
    if (appliedIndex === progress.appliedIndex) return;
    progress.appliedIndex = appliedIndex;
    this.#lateness.applied(term, appliedIndex, atMs);
  }

  /** Processes newly committed entries. */
  advanced(): void {
    this.#deps.reference.catchUp();
  }

  /** Records the keepalives that a member received from a peer. */
  received(id: NodeId, message: PeerMessage): void {
    if (message.kind !== 'leaseQuestions') return;
    const atMs = this.#deps.nowMs();
    for (const ask of message.asks) if (ask.renew) this.#lateness.keepAliveReceived(String(id), String(ask.id), atMs);
  }

  /** Records that a member is handling a client's keepalive, until the returned function is called. */
  renewing(id: NodeId, lease: bigint): () => void {
    this.#lateness.opened(String(id), String(lease));
    return () => this.#lateness.closed(String(id), String(lease), this.#deps.nowMs());
  }

  /** Checks that a member's keys and its leases' key lists refer to each other consistently. */
  checkMember(id: NodeId, { machine }: RaftNode): void {
    const { report } = this.#deps;
    const leaseOf = leasesOfKeys(machine);
    for (const lease of machine.leases.all()) {
      for (const key of machine.leases.keysOf(lease.id)) {
        if (leaseOf.get(key) === lease.id) leaseOf.delete(key);
        else report('lease-matches-log', `m${id}: lease ${lease.id} lists ${key}, which is not attached to it`);
      }
    }
    for (const [key, lease] of leaseOf)
      report('lease-matches-log', `m${id}: ${key} has lease ${lease}, which does not list it`);
  }

  #follow(entry: ReferenceEntry): void {
    const { report } = this.#deps;
    const { index, term, command, stamp, applied, machine } = entry;
    if (command.kind === 'leaseGrant' && stamp !== undefined) this.#ofSessions.add(index);
    const spec = this.#spec;
    const { takesEffect } = this.#deps.sessions;
    for (const complaint of spec.take({ ...entry, takesEffect })) report('lease-matches-log', complaint);
    if (command.kind.startsWith('lease') || applied.events.length > 0) {
      const { leases } = machine;
      for (const difference of spec.differencesFrom(leases.all(), (id) => leases.keysOf(id))) {
        report('lease-matches-log', `after entry ${term}/${index}, ${command.kind}: ${difference}`);
      }
    }
    if (command.kind === 'leaseExpire' || command.kind === 'leaseRevoke') {
      for (const { revision } of applied.events) this.#ends.add(revision.main);
    }
    this.#lateness.committed(term, index, spec.live);
  }

  /** Starts tracking a new leader, whose log may already contain entries of its term. */
  #track({ id, core }: RaftNode): LeaderProgress {
    let lastIndex = core.commitIndex;
    while (core.termAt(lastIndex + 1) !== undefined) lastIndex += 1;
    let firstIndex = lastIndex + 1;
    while (core.termAt(firstIndex - 1) === core.term) firstIndex -= 1;
    const progress = {
      firstIndex,
      lastIndex: firstIndex - 1,
      appliedIndex: -1,
      appliedOwnMs: undefined,
      hasStartedTimers: false,
    };
    this.#progress.set(core.term, progress);
    this.#leaders.set(core.term, id);
    return progress;
  }
}
