/**
 * Receives the outcomes that clients report. Successive terms of an election run in different clients, and any member
 * may become the leader that exports the metrics, so a member forwards each outcome to all its peers. Outcomes bypass
 * the log and are sent once: work that keeps failing is reported again. Members of older releases ignore them.
 */
import { PARTITIONS_LAYOUT, QUEUE_LAYOUT } from '#common/recipes/layouts.js';
import { OUTCOMES_MAX, type OutcomeKind } from '#common/work-outcomes.js';
import { byteStringFrom } from '../../lib/bytes.js';
import type { Clock } from '../../lib/clock.js';
import type { RaftNode } from '../../node/raft-node.js';
import type { Caller } from '../../state/model/caller.js';
import { lockKeysOf } from '../../state/model/key-range.js';
import { groupOf, keepRare } from '../../stats/lock-groups.js';
import type { LostHolder } from '../diagnosis/lost-locks.js';
import { PeriodicTask } from '../periodic-task.js';
import type { BlockedLocks } from './blocked-locks.js';
import { FailingElections } from './failing-elections.js';
import { FailingPartitions } from './failing-partitions.js';
import type { Outcome } from './outcome.js';
import { RecentStalls } from './recent-stalls.js';
import type { StuckWork } from './work-state.js';

export interface ReportedWorkDeps {
  readonly node: Pick<RaftNode, 'id' | 'machine'>;
  readonly clock: Pick<Clock, 'now' | 'setTimer'>;
  readonly blockedLocks: Pick<BlockedLocks, 'timedOutLocally'>;
  /** Records the event of a stall. Only the member that the client has reported to calls it. */
  readonly onStall: (holder: LostHolder) => void;
  /** Passes outcomes to the peer's `fromPeer`. Rejects if the peer does not respond. */
  readonly send: (peer: bigint, outcomes: readonly Outcome[]) => Promise<unknown>;
}

const INTERVAL_MS = 1_000;
/** The most outcomes that a member forwards per interval. At the limit, it drops half, the most frequent names first. */
export const FORWARDED_MAX = 2 * OUTCOMES_MAX;

/** The directory that precedes the last segment of the name, for the kinds that are not about a lock. */
const DIRECTORIES: Partial<Record<OutcomeKind, string>> = {
  'partition-failed': PARTITIONS_LAYOUT.directory,
  'partition-stalled': PARTITIONS_LAYOUT.directory,
  'job-stalled': QUEUE_LAYOUT.directory,
};

export class ReportedWork extends PeriodicTask {
  readonly #deps: ReportedWorkDeps;
  readonly #elections = new FailingElections();
  readonly #partitions = new FailingPartitions();
  readonly #stalls = new RecentStalls();
  #unsent: Outcome[] = [];

  constructor(deps: ReportedWorkDeps) {
    super(deps.clock, () => INTERVAL_MS);
    this.#deps = deps;
  }

  /** Ignores the outcomes of work that `caller` has no permission to do. */
  fromClient(outcomes: readonly Outcome[], caller: Caller): void {
    // A client groups its outcomes by kind, but a term that returned ends only the failures before it.
    for (const outcome of outcomes.toSorted((a, b) => a.token - b.token)) {
      if (!hasDirectory(outcome) || !this.#mayWrite(caller, outcome)) continue;
      const { kind, name, token, client } = outcome;
      this.#record(outcome);
      if (kind.endsWith('-stalled'))
        this.#deps.onStall({ attempt: '', names: [name], metadata: byteStringFrom(Buffer.from(client)), token });
      this.#unsent.push(outcome);
      if (this.#unsent.length > FORWARDED_MAX)
        this.#unsent = keepRare(this.#unsent, FORWARDED_MAX / 2, (one) => [one.kind, ...groupOf(one.name)]);
    }
  }

  fromPeer(outcomes: readonly Outcome[]): void {
    for (const outcome of outcomes) this.#record(outcome);
  }

  problems(): readonly StuckWork[] {
    const now = this.#deps.clock.now();
    return [...this.#elections.problems(now), ...this.#partitions.problems(now), ...this.#stalls.problems(now)];
  }

  protected check(): void {
    const { node, clock, send } = this.#deps;
    const now = clock.now();
    this.#elections.observe(node, now);
    this.#partitions.forgetOld(now);
    this.#stalls.forgetOld(now);
    if (this.#unsent.length === 0) return;
    const outcomes = this.#unsent.splice(0);
    for (const { id } of node.machine.members()) if (id !== node.id) send(id, outcomes).catch(() => undefined);
  }

  #mayWrite(caller: Caller, { name }: Outcome): boolean {
    const write = { kind: 'deleteRange', ...lockKeysOf(name), prevKv: false } as const;
    return this.#deps.node.machine.authorize(caller, write) === undefined;
  }

  #record(outcome: Outcome): void {
    const now = this.#deps.clock.now();
    switch (outcome.kind) {
      case 'term-failed':
        return this.#elections.failed(outcome, now);
      case 'term-returned':
        return this.#elections.returned(outcome);
      case 'partition-failed':
        return this.#partitions.failed(outcome, now);
      case 'partition-stalled':
      case 'lock-stalled':
      case 'job-stalled':
        return this.#stalls.add(outcome, now);
      case 'waits-timed-out':
        return this.#deps.blockedLocks.timedOutLocally(outcome);
    }
  }
}

/** Without this check, a finding could name another object than the one whose permission was checked. */
function hasDirectory({ kind, name }: Outcome): boolean {
  const directory = DIRECTORIES[kind];
  if (directory === undefined) return true;
  const parent = name.slice(0, name.lastIndexOf('/') + 1);
  return parent.endsWith(directory);
}
