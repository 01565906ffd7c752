/**
 * Runs all invariant checks after every step of a member, on its memory, its durable disk contents, its messages and
 * its responses. ../README.md lists the checks. Each member also runs the Raft core's own assertions
 * (server/raft/invariants.ts), whose failures are reported as `invariant`.
 */
import type { RaftNode } from '../../../../server/node/raft-node.ts';
import type { ConfState, LogIndex, Message, NodeId, Role, Term } from '../../../../server/raft/types.ts';
import type { MemberBootstrap } from '../../../../server/storage/open-member-store.ts';
import { Committed } from './committed.ts';
import type { DurableImage } from './durable-image.ts';
import { Entries } from './entries.ts';
import { ReferenceState } from './reference-state.ts';
import type { Report } from './check-report.ts';
import { AnswerChecks } from './answers.ts';
import { CommitChecks } from './commits.ts';
import { CronChecks } from './cron.ts';
import { ElectionChecks } from './elections.ts';
import { GrantChecks } from './grants.ts';
import { HeldChecks } from './held.ts';
import { LeaseChecks, type LeaseChecksOptions } from './leases.ts';
import { LockDelayChecks } from './lock-delays.ts';
import { LockDurationChecks } from './lock-durations.ts';
import { LogChecks } from './logs.ts';
import { MembershipChecks } from './membership.ts';
import { RightsChecks } from './rights.ts';
import { SessionChecks } from './sessions.ts';
import { SpaceChecks } from './space.ts';
import { StateHash } from './state-hash.ts';
import { StateChecks, type WatchedState } from './state.ts';
import { MemberHashChecks } from './member-hashes.ts';

/** One process of a member, with its Raft state as of the last check. */
export interface Watched extends WatchedState {
  role: Role;
  term: Term;
  commitIndex: LogIndex;
  appliedIndex: LogIndex;
  wasServing: boolean;
  conf: ConfState;
}

export class StepChecks {
  readonly committed: Committed;
  readonly entries: Entries;
  readonly reference: ReferenceState;
  readonly answers: AnswerChecks;
  /** Undefined in runs without leases. */
  readonly leases: LeaseChecks | undefined;
  readonly durations: LockDurationChecks | undefined;
  readonly sessions: SessionChecks;
  readonly grants: GrantChecks;
  readonly held: HeldChecks;
  readonly cron: CronChecks;
  readonly rights: RightsChecks;
  readonly space: SpaceChecks;
  readonly sums: MemberHashChecks;
  readonly #elections: ElectionChecks;
  readonly #logs: LogChecks;
  readonly #commits: CommitChecks;
  readonly #states: StateChecks;
  readonly #membership: MembershipChecks;
  readonly #report: Report;
  readonly #images: (id: NodeId) => DurableImage | undefined;
  /** The number of steps that changed a member's Raft state and were checked. */
  steps = 0;
  /** All configuration entries that a leader has ever sent. */
  readonly confsSent: { readonly index: LogIndex; readonly conf: ConfState }[] = [];

  constructor(
    report: Report,
    images: (id: NodeId) => DurableImage | undefined,
    bootstrap: MemberBootstrap,
    nowMs: () => number,
    leases: LeaseChecksOptions | undefined,
  ) {
    const committed = new Committed(nowMs, bootstrap.firstNumber === 1 ? 0 : 1);
    this.committed = committed;
    this.#report = report;
    this.#images = images;
    this.entries = new Entries(report);
    const { entries } = this;
    this.reference = new ReferenceState({ committed, entries, report }, bootstrap);
    this.answers = new AnswerChecks(report, this.reference);
    const { reference } = this;
    // Must be created before the grant and lease checks, which read its `takesEffect` for each entry.
    this.sessions = new SessionChecks(report, reference);
    const { sessions } = this;
    this.grants = new GrantChecks(report, reference, sessions);
    this.held = new HeldChecks(report, reference, nowMs);
    this.cron = new CronChecks(reference);
    this.rights = new RightsChecks(report, reference);
    this.space = new SpaceChecks(report, reference);
    this.sums = new MemberHashChecks(report, reference);
    this.leases = leases && new LeaseChecks({ ...leases, report, reference, sessions, nowMs });
    if (leases !== undefined && this.leases !== undefined) {
      new LockDelayChecks(report, reference, this.leases);
      this.durations = new LockDurationChecks({ ...leases, report, leases: this.leases }, reference);
    }
    this.#elections = new ElectionChecks(report, committed);
    this.#logs = new LogChecks(report, committed, entries);
    this.#commits = new CommitChecks(report, committed, images);
    this.#states = new StateChecks(report, committed, this.reference);
    this.#membership = new MembershipChecks(report, committed, entries, this.reference);
  }

  /** The number of terms that had a leader. */
  get elections(): number {
    return this.#elections.elections;
  }

  /** Checks a member that has loaded its disk and has not yet started its node. */
  starting(id: NodeId, node: RaftNode): void {
    this.answers.starts(id);
    const image = this.#images(id);
    if (image === undefined) return;
    this.#logs.checkPointers(id, image);
    this.#logs.checkStart(id, image, node.status());
    this.#membership.checkApplied(id, image);
  }

  started(id: NodeId, node: RaftNode): Watched {
    const { startIndex } = node.status();
    const { machine } = node;
    const watched: Watched = {
      id,
      node,
      machine,
      hash: StateHash.of(machine),
      role: 'follower',
      term: 0,
      commitIndex: startIndex,
      appliedIndex: -1,
      wasServing: true,
      conf: node.core.conf,
    };
    this.#states.watch(watched);
    this.leases?.starts(id);
    this.step(watched);
    return watched;
  }

  /** Checks a member after a step, once the step's microtasks have run. */
  step(watched: Watched): void {
    const { id, node } = watched;
    const { core } = node;
    const { role, term, commitIndex, appliedIndex } = core;
    const { isServing } = node;
    const { conf } = watched;
    watched.conf = core.conf;
    if (role === 'leader') this.leases?.leads(node);
    const isSame =
      role === watched.role &&
      term === watched.term &&
      commitIndex === watched.commitIndex &&
      appliedIndex === watched.appliedIndex &&
      isServing === watched.wasServing;
    if (isSame) return;
    this.steps += 1;
    if (term < watched.term || commitIndex < watched.commitIndex || appliedIndex < watched.appliedIndex) {
      const was = `term ${watched.term}, commit ${watched.commitIndex}, applied ${watched.appliedIndex}`;
      this.#report('pointers-never-fall', `m${id}: ${was}; now ${term}, ${commitIndex}, ${appliedIndex}`);
    }
    if (commitIndex > watched.commitIndex) {
      this.#commits.advanced(id, core, Math.max(watched.commitIndex, node.status().startIndex), conf);
      if (role === 'leader' && watched.role === 'leader' && term === watched.term) this.#commits.counted(id, core);
      this.leases?.advanced();
    }
    if (role === 'leader' && (watched.role !== 'leader' || term !== watched.term)) {
      this.#elections.leads(id, core, node.status().startIndex);
    }
    if (appliedIndex !== watched.appliedIndex || isServing !== watched.wasServing) this.#states.applied(watched);
    watched.role = role;
    watched.term = term;
    watched.commitIndex = commitIndex;
    watched.appliedIndex = appliedIndex;
    watched.wasServing = isServing;
  }

  /** Runs the checks that are too slow for every step. Called periodically and at the end. */
  thorough(running: readonly Watched[]): void {
    for (const watched of running) {
      const image = this.#images(watched.id);
      if (image !== undefined) {
        this.#logs.checkPointers(watched.id, image);
        this.#membership.checkApplied(watched.id, image);
      }
      this.#checkMemory(watched);
      const { id, node } = watched;
      this.#membership.checkMemory(id, node.core, node.status().lastIndex);
      if (node.isServing) this.leases?.checkMember(id, node);
    }
  }

  checkVisible(watched: Watched): void {
    this.#states.checkVisible(watched);
  }

  sent(message: Message): void {
    const image = this.#images(message.from);
    if (image === undefined) return;
    this.#elections.sent(message, image);
    this.answers.sent(message);
    if (message.type === 'appendRequest') {
      for (const entry of message.entries) if (entry.kind === 'conf') this.confsSent.push(entry);
    }
    if (message.type === 'appendResponse' && message.accepted) this.#logs.accepted(message, image);
  }

  received({ node }: Watched, message: Message): void {
    this.#elections.received(message);
    if (message.type !== 'appendResponse' || !message.accepted || node.core.role !== 'leader') return;
    const peer = node.status().peers.find(({ id }) => id === message.from);
    const image = this.#images(message.from);
    if (peer !== undefined && image !== undefined) this.#logs.matched(node, peer, message, image);
  }

  synced(id: NodeId, image: DurableImage): void {
    const changes = image.takeChanges();
    this.#logs.synced(id, image, changes);
    for (const { index } of changes) {
      const term = image.termAt(index);
      if (term !== undefined) this.#membership.durable({ index, term });
    }
  }

  flushed(id: NodeId, image: DurableImage): void {
    this.#logs.checkPointers(id, image);
    this.#membership.checkApplied(id, image);
  }

  crashed(id: NodeId, image: DurableImage, before: DurableImage): void {
    this.#logs.crashed(id, image, before);
  }

  /** Checks the Log Matching property for the uncommitted entries in a member's memory. */
  #checkMemory({ id, node }: Watched): void {
    const { core } = node;
    const { lastIndex } = node.status();
    for (let index = core.commitIndex + 1; index <= lastIndex; index += 1) {
      const term = core.termAt(index);
      const before = core.termAt(index - 1);
      if (term === undefined || before === undefined) continue;
      this.entries.follows({ term, index }, before, `in the memory of m${id}`);
    }
  }
}
