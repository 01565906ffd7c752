/**
 * Receives the outcomes that clients report. Successive terms of an election run in different clients, and any member
 * may become the leader that exports the metrics, so a member forwards each outcome to all its peers. Outcomes bypass
 * the log and are sent once: work that keeps failing is reported again.
 */
import {
  FEED_LAYOUT,
  OUTBOX_DIRECTORY,
  PARTITIONS_LAYOUT,
  QUEUE_LAYOUT,
  WORK_SET_LAYOUT,
} from '../../../common/recipes/layouts.ts';
import { OUTCOMES_MAX } from '../../../common/work-outcomes.ts';
import { type ByteString, byteStringFrom } from '../../lib/bytes.ts';
import type { Clock } from '../../lib/clock.ts';
import type { RaftNode } from '../../node/raft-node.ts';
import type { Caller } from '../../state/model/caller.ts';
import { lockKeysOf } from '../../state/model/key-range.ts';
import { groupOf, keepRare } from '../../stats/lock-groups.ts';
import type { LostHolder } from '../diagnosis/lost-locks.ts';
import { PeriodicTask } from '../periodic-task.ts';
import type { BlockedLocks } from './blocked-locks.ts';
import type { ExpiredRuns } from './expired-runs.ts';
import { FailingFeeds } from './failing-feeds.ts';
import type { FailingWork } from './failing-work.ts';
import { HeldRows } from './held-rows.ts';
import { HungJobs } from './hung-jobs.ts';
import { type ReportedOutcome, pieceOf, subjectOf } from './outcome.ts';
import { itemText, type PieceState } from './piece.ts';
import { RecentStalls } from './recent-stalls.ts';
import { recordRun } from './reported-runs.ts';
import type { StuckWork, Subject } from './work-state.ts';

export interface ReportedWorkDeps {
  readonly node: Pick<RaftNode, 'id' | 'machine'>;
  readonly clock: Pick<Clock, 'now' | 'setTimer'>;
  readonly state: () => PieceState;
  readonly failing: FailingWork;
  readonly expiries: Pick<ExpiredRuns, 'check'>;
  readonly blockedLocks: Pick<BlockedLocks, 'timedOutLocally'>;
  /** Records the event of a stall. Only the member that the client has reported to calls it. */
  readonly onStall: (holder: LostHolder) => void;
  /** Passes outcomes to the peer's `fromPeer`. Rejects if the peer does not respond. */
  readonly send: (peer: bigint, outcomes: readonly ReportedOutcome[]) => Promise<unknown>;
}

const INTERVAL_MS = 1_000;
/** The most outcomes that a member forwards per interval. At the limit, it drops half, the most frequent names first. */
export const FORWARDED_MAX = 2 * OUTCOMES_MAX;

/** The directory that precedes the last segment of the name, for the objects that are no locks. */
const DIRECTORIES: Partial<Record<Subject, string>> = {
  'partition-set': PARTITIONS_LAYOUT.directory,
  'work-set': WORK_SET_LAYOUT.directory,
  queue: QUEUE_LAYOUT.directory,
};
/** The directories of the outcomes that have no `Subject`. */
const OWN_DIRECTORIES: Partial<Record<ReportedOutcome['kind'], string>> = {
  'feed-failed': FEED_LAYOUT.directory,
  'rows-held': OUTBOX_DIRECTORY,
};

export class ReportedWork extends PeriodicTask {
  readonly #deps: ReportedWorkDeps;
  readonly #stalls = new RecentStalls();
  readonly #hungJobs = new HungJobs();
  readonly #heldRows = new HeldRows();
  readonly #feeds: FailingFeeds;
  #unsent: ReportedOutcome[] = [];
  /** The returned terms of healthy elections. A peer may know of a failure, so they get the room that `#unsent` leaves. */
  #unsentHealthy: ReportedOutcome[] = [];

  constructor(deps: ReportedWorkDeps) {
    super(deps.clock, () => INTERVAL_MS);
    this.#deps = deps;
    this.#feeds = new FailingFeeds(deps.state);
  }

  /** Ignores the outcomes of work that `caller` has no permission to do. */
  fromClient(outcomes: readonly ReportedOutcome[], caller: Caller): void {
    // A client groups its outcomes by kind, but a term that returned ends only the failures before it.
    for (const outcome of outcomes.toSorted((a, b) => a.token - b.token)) {
      if (!hasDirectory(outcome) || !this.#mayWrite(caller, outcome)) continue;
      this.#record(outcome);
      if (isStall(outcome)) this.#deps.onStall(holderOf(outcome));
      if (this.#isHealthyTerm(outcome)) this.#unsentHealthy = appendBounded(this.#unsentHealthy, outcome);
      else this.#unsent = appendBounded(this.#unsent, outcome);
    }
  }

  fromPeer(outcomes: readonly ReportedOutcome[]): void {
    for (const outcome of outcomes) this.#record(outcome);
  }

  problems(): readonly StuckWork[] {
    const now = this.#deps.clock.now();
    const others = [this.#stalls, this.#hungJobs, this.#heldRows];
    return [...this.failures(), ...others.flatMap((known) => known.problems(now))];
  }

  /** Returns the elections, partition sets and feeds that keep failing, or only the one with this prefix. */
  failures(only?: ByteString): readonly StuckWork[] {
    const now = this.#deps.clock.now();
    return [...this.#deps.failing.problems(now, only), ...this.#feeds.problems(now, only)];
  }

  protected check(): void {
    const { node, clock, failing, expiries, send } = this.#deps;
    const now = clock.now();
    expiries.check();
    failing.observe(now);
    this.#stalls.forgetOld(now);
    this.#hungJobs.forgetOld(now);
    this.#heldRows.forgetOld(now);
    this.#feeds.forgetOld(now);
    const healthy = keepRare(this.#unsentHealthy.splice(0), FORWARDED_MAX - this.#unsent.length, kindAndGroupOf);
    const outcomes = [...this.#unsent.splice(0), ...healthy];
    if (outcomes.length === 0) return;
    for (const { id } of node.machine.members()) if (id !== node.id) send(id, outcomes).catch(() => undefined);
  }

  #isHealthyTerm(outcome: ReportedOutcome): boolean {
    const piece = pieceOf(outcome);
    return outcome.kind === 'term-returned' && (piece === undefined || !this.#deps.failing.has(piece));
  }

  #mayWrite(caller: Caller, { name }: ReportedOutcome): boolean {
    const write = { kind: 'deleteRange', ...lockKeysOf(name), prevKv: false } as const;
    return this.#deps.node.machine.authorize(caller, write) === undefined;
  }

  #record(outcome: ReportedOutcome): void {
    const { clock, state, failing, blockedLocks } = this.#deps;
    const now = clock.now();
    recordRun(failing, state(), outcome, now);
    if (isStall(outcome)) this.#stalls.add(outcome, now);
    if (outcome.kind === 'job-hanging') this.#hungJobs.add(outcome, now);
    if (outcome.kind === 'rows-held') this.#heldRows.add(outcome, now);
    if (outcome.kind === 'feed-failed') this.#feeds.add(outcome, now);
    if (outcome.kind === 'waits-timed-out') blockedLocks.timedOutLocally(outcome);
  }
}

/** Appends `outcome` to `outcomes`, and returns those that are kept. */
function appendBounded(outcomes: ReportedOutcome[], outcome: ReportedOutcome): ReportedOutcome[] {
  outcomes.push(outcome);
  return outcomes.length > FORWARDED_MAX ? keepRare(outcomes, FORWARDED_MAX / 2, kindAndGroupOf) : outcomes;
}

function kindAndGroupOf({ kind, name }: ReportedOutcome): readonly string[] {
  return [kind, ...groupOf(name)];
}

function isStall({ kind }: ReportedOutcome): boolean {
  return kind.endsWith('-stalled');
}

function holderOf(outcome: ReportedOutcome): LostHolder {
  const { name, token, client } = outcome;
  const metadata = byteStringFrom(Buffer.from(client));
  const holder = { attempt: '', names: [name], metadata, token, subject: subjectOf(outcome) };
  const piece = pieceOf(outcome);
  return piece === undefined || piece.kind === 'election' ? holder : { ...holder, item: itemText(piece) };
}

/** Without this check, a finding could name another object than the one whose permission was checked. */
function hasDirectory(outcome: ReportedOutcome): boolean {
  const { kind, name } = outcome;
  const directory = OWN_DIRECTORIES[kind] ?? DIRECTORIES[subjectOf(outcome)];
  return directory === undefined || name.slice(0, name.lastIndexOf('/') + 1).endsWith(directory);
}
