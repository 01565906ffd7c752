/** The interface between the simulated world and the workload, which sends requests and checks the responses. */
import type { Caller } from '../../../../server/state/model/caller.ts';
import type { RightsChecks } from '../checks/rights.ts';
import type { Transport } from '../../../../client/transport/transport.ts';
import type { Clock, Timer } from '../../../../server/lib/clock.ts';
import type { Random } from '../../../../server/lib/random.ts';
import type { LeaseMember } from '../../../../server/member/lease-member.ts';
import type { Member } from '../../../../server/member/member.ts';
import type { QuorumClock } from '../../../../server/node/quorum-clock.ts';
import type { CronWrite } from '../../checkers/cron-record.ts';
import type { WatchHistory } from '../../checkers/watch-record.ts';
import type { GrantLife } from '../../checkers/grant-spec.ts';
import type { QueueState } from '../../checkers/grant-operation.ts';
import type { LeaseHistory } from '../../checkers/lease-checker.ts';
import type { LeaseLife } from '../../checkers/lease-life.ts';
import type { GrantTarget } from './grant-endpoint.ts';
import type { Plan } from '../plan/plan-types.ts';
import type { WatchTarget } from './watch-deps.ts';

/** The true permissions according to the committed log. See ../checks/rights.ts. */
export interface RightsRecords extends Pick<RightsChecks, 'now' | 'since' | 'counts'> {
  /** Returns the user's current caller identity, or undefined if the user does not exist. */
  loginOf(user: string): Caller | undefined;
}

/** The client-facing APIs of one running member. */
export interface Target {
  readonly id: bigint;
  readonly kv: Member;
  readonly watches: WatchTarget;
  readonly leases: Omit<LeaseMember, 'boundLeases'>;
  readonly grants: GrantTarget;
  readonly quorumClock: Pick<QuorumClock, 'read'>;
}

/** The true history of leases according to the committed log. See test/verification/checkers/lease-checker.ts. */
export interface LeaseRecords extends Pick<LeaseHistory, 'lives' | 'firstListed' | 'rateOf'> {
  /** Returns whether an SDK client created the lease through its session. */
  isOfSession(life: LeaseLife): boolean;
  /** Returns whether the revision was created by the expiry or revocation of a lease. */
  isEnd(revision: number): boolean;
}

/** The true effects of session writes according to the committed log. */
export interface SessionRecords {
  /** Returns how often the write with this mark took effect. See ../checks/write-marks.ts. */
  effectsOf(mark: string): number;
  /** Returns the revision of the put with this mark, or undefined if it never took effect. */
  revisionOfPut(mark: string): number | undefined;
  /** Returns whether the revision was created by a session's put. */
  isPut(revision: number): boolean;
  /** Returns how often any client has put this key. */
  putsOf(key: string): number;
  readonly counts: Readonly<Record<string, number>>;
}

/** A write that was conditional on a fencing token and took effect. */
export interface GuardedWrite {
  readonly revision: number;
  readonly puts: readonly { readonly key: string; readonly value: string }[];
}

/** The true history of grants according to the committed log. */
export interface GrantRecords {
  readonly lives: Iterable<GrantLife>;
  stateAt(name: string, change: number): QueueState;
  /** Looks up a guarded write by the unique value that it put. */
  writeOf(value: string): GuardedWrite | undefined;
  isWrite(revision: number): boolean;
  readonly counts: Readonly<Record<string, number>>;
}

/** The part of an SDK lock or leadership handle that the checks read. */
export interface HeldGrant {
  readonly attempt: string;
  readonly token: number;
  readonly state: string;
  readonly remainingMs: number;
  readonly signal: AbortSignal;
  assertHeld(): void;
}

/** A grant and the SDK process that believes it holds the grant. */
export interface Holding {
  /** The holder's name in violation messages. */
  readonly who: string;
  readonly process: string;
  /** The grant's names as stored on the members, with their prefixes. */
  readonly names: readonly string[];
  readonly grant: HeldGrant;
  readonly isPaused: () => boolean;
  /** Whether the holder's machine is suspended, in which case the grant cannot be queried. */
  readonly isAsleep: () => boolean;
  /** True while the protected work is running. The SDK must not release the grant during that time. */
  isBusy: boolean;
}

/** The owner ID with which several SDK processes extend and release expiring locks. Every other ID has one process. */
export const SHARED_OWNER = 'shared';

/** How a grant ended in the committed log. `forced` is any end of which the holder's process cannot know in advance. */
export type HeldEnd = 'released' | 'forced' | 'lost';

/** The access that an acquire request needs on one name. */
export interface AccessRequest {
  readonly mode: 'exclusive' | 'shared';
  readonly weight: number;
  /** The total number of permits, or 0 for unlimited. */
  readonly capacity: number;
}

/** The logged outcome of an SDK transaction that requires grants. */
export interface GuardedTxn {
  readonly revision: number;
  /** Empty if one of the required grants was no longer current. */
  readonly puts: readonly { readonly key: string; readonly value: string }[];
}

/** Compares what SDK clients believe they hold with the committed log, and answers queries about the true history. */
export interface HeldRecords {
  /** Starts tracking a holding. It is checked as soon as the log ends its grant. */
  track(holding: Holding): void;
  /** Stops tracking a holding that its client no longer uses. */
  untrack(holding: Holding): void;
  /** Checks now that the state which the SDK reports for the grant is safe and self-consistent. */
  check(holding: Holding): void;
  /** Checks that the version of `key` that arrived with a grant is not older than any write of an earlier holder. */
  checkValue(holding: Holding, key: string, modRevision: number): void;
  /** Checks the holdings of a process that has just resumed, before any of its overdue timers run. */
  resumed(process: string): void;
  processEnded(process: string): void;
  /** Returns how the log ended the attempt's grant, or undefined if it has not ended. */
  endOf(attempt: string): HeldEnd | undefined;
  /** Returns whether the lease of the attempt's grant has expired or was revoked. */
  isLeaseOver(attempt: string): boolean;
  /**
   * Returns whether any of the names was unavailable or had waiters at some time from `fromMs` to `toMs` (default:
   * now).
   */
  wasTaken(names: readonly string[], room: AccessRequest, fromMs: number, toMs?: number): boolean;
  /** Returns the attempt and names that got this fencing token, or undefined if it was never issued. */
  grantOf(token: number): { readonly attempt: string; readonly names: readonly string[] } | undefined;
  /** Returns whether the SDK currently reports that the holder may rely on the grant. */
  isSurelyHeld(holding: Holding): boolean;
  /**
   * Returns the first position at or after `from` where the name's sequence of observable states equals `text`, or
   * undefined if there is none yet.
   */
  positionOf(name: string, text: string, from: number): number | undefined;
  /** Looks up a guarded transaction by the unique value that it puts. Returns undefined if it is not in the log. */
  guardedTxn(value: string): GuardedTxn | undefined;
  isGuardedWrite(revision: number): boolean;
  /** The SDK names that currently have a holder or a waiter. */
  readonly left: readonly string[];
  readonly counts: Readonly<Record<string, number>>;
}

/** The true history of cron keys according to the committed log. */
export interface CronRecords {
  /** All writes of cron keys, in log order. */
  readonly writes: readonly CronWrite[];
  /** The revisions that wrote cron keys, in order. */
  readonly revisions: ReadonlySet<number>;
  readonly isKey: (key: string) => boolean;
}

/** A simulated process that runs one SDK client. */
export interface SdkProcess {
  readonly name: string;
  readonly clock: Clock;
  readonly random: Random;
  /** The addresses of the members that existed when the process started. */
  readonly addresses: readonly string[];
  readonly transport: Transport;
  /** Whether the process is paused: none of its code runs, but its clocks advance. */
  isPaused(): boolean;
  /** Whether its machine is suspended: the process is paused and its monotonic clock is stopped. */
  isAsleep(): boolean;
  /** Registers a listener that runs whenever the process resumes, before any overdue timer. */
  onResumed(listener: () => void): void;
  /** Kills the process. */
  end(): void;
}

export interface SdkProcessOptions {
  /** Keeps the process's clock drift against the members within the bound that the SDK assumes. */
  readonly isDriftBounded: boolean;
  /**
   * If set, the wall clock is synchronized and is this far ahead of true time. Otherwise it follows the monotonic
   * clock.
   */
  readonly wallAheadMs?: number;
}

export interface SdkDeps {
  begin(options: SdkProcessOptions): SdkProcess;
  addressOf(member: bigint): string;
  readonly counts: Readonly<Record<string, number>>;
}

export interface WorkloadDeps {
  /** The workload's own random stream, derived from the seed. */
  readonly random: Random;
  /** True virtual time in ms, unaffected by pauses and clock drift. */
  readonly clock: {
    now(): number;
    setTimer(callback: () => void, ms: number): Timer;
  };
  /** Returns the running members, including paused ones. A call to a member that crashes never settles. */
  targets(): readonly Target[];
  /** Returns all events committed so far. */
  history(): WatchHistory;
  trace(line: string): void;
  /** Undefined in runs without leases. */
  readonly leaseRecords?: LeaseRecords | undefined;
  readonly sessionRecords: SessionRecords;
  readonly grantRecords: GrantRecords;
  readonly held: HeldRecords;
  readonly cron: CronRecords;
  readonly rights: RightsRecords;
  /** The NOSPACE alarms according to the committed log. See ../checks/space.ts. */
  readonly space: { readonly hasAlarm: boolean; readonly counts: Readonly<Record<string, number>> };
  readonly sdk: SdkDeps;
  /** Checks the revision of each response. See ../checks/answers.ts. */
  readonly answers: {
    readonly floor: number;
    answered(member: bigint, call: string, revision: number, floor: number | undefined): void;
  };
}

export interface Workload {
  /** Runs before the fault phase: a drill, which injects its own faults, or a warm-up. */
  run?(): Promise<void>;
  /** If set, the NOSPACE alarms end only when `proveLive` has drained the store, which may take this long. */
  readonly drainMs?: number;
  start(): void;
  /** Stops issuing the random requests of the fault phase. */
  quiet(): void;
  /**
   * Writes and reads new values through every target, and resolves when all succeed. The caller enforces a time limit.
   */
  proveLive(targets: readonly Target[]): Promise<void>;
  /** Makes the final reads through `target`, then runs all checkers on the whole history. */
  judge(target: Target): Promise<readonly Finding[]>;
  readonly counts: Readonly<Record<string, number>>;
}

/** A violation that a checker found in a history. */
export interface Finding {
  readonly checker: string;
  readonly message: string;
}

export type MakeWorkload = (plan: Plan, deps: WorkloadDeps) => Workload;
