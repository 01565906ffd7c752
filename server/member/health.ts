/** A member's health checks. It probes the quorum in the background, so frequent polling adds no cluster load. */
import { type Clock, type Timer, waitAtMost } from '../lib/clock.ts';
import { memberName } from '../lib/member-name.ts';
import { messageOf } from '../lib/quorate-error.ts';
import type { RaftNode } from '../node/raft-node.ts';
import { isVoter } from '../raft/membership.ts';
import { durationText } from './diagnosis/format.ts';

export interface Check {
  readonly name: string;
  /** What is wrong, or undefined if the check passes. */
  readonly problem: string | undefined;
  /** Information that is shown if the check passes. */
  readonly note?: string;
}

export type FailedCheck = Check & { readonly problem: string };

export interface Health {
  /** Returns the readiness checks, from local data only. The member is ready for clients if all of them pass. */
  checks(): readonly Check[];
  /**
   * Resolves with an active alarm or the reason why a read fails now, or with undefined if the member is healthy.
   * `isSerializable` tests a local read instead of a linearizable one. `excluded` lists alarm names to ignore.
   */
  readProblem(isSerializable: boolean, excluded?: readonly string[]): Promise<string | undefined>;
}

/** etcd's names for the alarm types. */
export const alarmNames = { noSpace: 'NOSPACE', corrupt: 'CORRUPT' } as const;

/** Readiness needs a read that a quorum confirmed within this time, which outlasts an election at default timeouts. */
const FRESH_MS = 5_000;
/** If no client read has confirmed the quorum for this long, the member issues a read itself. */
const PROBE_AFTER_MS = 2_000;
const CHECK_INTERVAL_MS = 500;
/** How long a diagnosis waits for a read that may show that the member is ready after all. */
const RECHECK_MS = 300;
/** A disk operation pending for this long is reported as the reason why the member lags. */
const DISK_SLOW_MS = 1_000;

const REPLACING = 'the state is being replaced';

type Node = Pick<
  RaftNode,
  'core' | 'freshness' | 'health' | 'id' | 'isServing' | 'leader' | 'machine' | 'read' | 'requestTimeoutMs'
>;

/** A startup task that must complete before the member serves clients. */
type Gate = { readonly isOpen: boolean; readonly reason: string };

/** Provides the check of the other members, which depends on whether all other checks pass. */
interface MembersCheck {
  readiness(isOtherwiseReady: boolean): Check;
}

export class MemberHealth implements Health {
  readonly #node: Node;
  readonly #clock: Clock;
  readonly #diskCallMs: () => number;
  readonly #gate: Gate | undefined;
  readonly #members: MembersCheck | undefined;
  #timer: Timer | undefined;
  #isStopping = false;
  #isProbing = false;
  #reading: Promise<string | undefined> | undefined;

  /** `diskCallMs` returns how long the current disk operation has been pending, or 0 if the disk is idle. */
  constructor(node: Node, clock: Clock, diskCallMs: () => number = () => 0, gate?: Gate, members?: MembersCheck) {
    this.#node = node;
    this.#clock = clock;
    this.#diskCallMs = diskCallMs;
    this.#members = members;
    this.#gate = gate;
  }

  start(): void {
    this.#check();
  }

  /** Stops probing, and makes the `shutdown` check fail from now on. */
  stop(): void {
    this.#isStopping = true;
    this.#timer?.cancel();
  }

  checks(): readonly Check[] {
    const { core, id, isServing } = this.#node;
    const own = [
      { name: 'voter', problem: isVoter(core.conf, id) ? undefined : 'this member does not vote' },
      { name: 'state', problem: this.#lagProblem() ?? this.#gateProblem() },
      { name: 'quorum', problem: this.#quorumProblem() },
      { name: 'shutdown', problem: this.#isStopping ? 'this member is stopping' : undefined },
      { name: 'serializable_read', problem: this.#gateProblem() ?? (isServing ? undefined : REPLACING) },
    ];
    // An alarm does not count here, because a member is ready despite it for a probe that excludes `data_corruption`.
    const members = this.#members?.readiness(own.every(({ problem }) => problem === undefined));
    const corruption = { name: 'data_corruption', problem: this.#corruptionProblem() };
    return members === undefined ? [...own, corruption] : [...own, corruption, members];
  }

  /** Returns the checks that fail even after a read. The periodic probe can lag behind a start or a recovery. */
  async failedChecks(): Promise<readonly FailedCheck[]> {
    const failed = () => this.checks().filter((check): check is FailedCheck => check.problem !== undefined);
    if (failed().length > 0) await waitAtMost(this.#clock, RECHECK_MS, this.readProblem(false, [alarmNames.noSpace]));
    return failed();
  }

  readProblem(isSerializable: boolean, excluded: readonly string[] = []): Promise<string | undefined> {
    const { isServing, leader, machine } = this.#node;
    const alarm = machine.alarms.all().find(({ type }) => !excluded.includes(alarmNames[type]));
    if (alarm !== undefined) return Promise.resolve(`ALARM ${alarmNames[alarm.type]}`);
    if (this.#gateProblem() !== undefined) return Promise.resolve(this.#gateProblem());
    if (isSerializable) return Promise.resolve(isServing ? undefined : `RANGE ERROR:${REPLACING}`);
    if (leader === 0n) return Promise.resolve('RAFT NO LEADER');
    // Concurrent probes share one read, so that they cannot fill the read queue that clients need.
    this.#reading ??= this.#read(this.#node.requestTimeoutMs).finally(() => (this.#reading = undefined));
    return this.#reading;
  }

  /** A CORRUPT alarm for any member counts, because every member then rejects writes. */
  #corruptionProblem(): string | undefined {
    const alarm = this.#node.machine.alarms.all().find(({ type }) => type === 'corrupt');
    return alarm && `a CORRUPT alarm is active for ${memberName(alarm.member)}`;
  }

  #gateProblem(): string | undefined {
    return this.#gate?.isOpen === false ? this.#gate.reason : undefined;
  }

  /** Reports if this member is behind on applying committed entries. A lost quorum is reported by `#quorumProblem`. */
  #lagProblem(): string | undefined {
    const { freshness, health, isServing } = this.#node;
    const { freshAt, confirmedAt } = freshness;
    // The member has caught up once its first linearizable read has completed.
    if (freshAt === -Infinity || !isServing) return 'this member does not have all committed data yet';
    const now = this.#clock.now();
    const diskMs = this.#diskCallMs();
    const why = diskMs < DISK_SLOW_MS ? '' : `: its disk has not responded for ${durationText(diskMs)}`;
    if (now - freshAt > FRESH_MS && now - confirmedAt <= FRESH_MS) {
      return `this member has not applied what was committed in the last ${durationText(now - freshAt)}${why}`;
    }
    const isLagging = !health.isReady && health.serving.state === 'lagging';
    return isLagging ? `this member lags behind the other members${why}` : undefined;
  }

  #quorumProblem(): string | undefined {
    const { freshness, leader } = this.#node;
    const { confirmedAt } = freshness;
    const age = this.#clock.now() - confirmedAt;
    if (age <= FRESH_MS) return undefined;
    const since =
      confirmedAt === -Infinity ? 'no majority has responded yet' : `no majority for ${Math.round(age / 1000)} s`;
    return leader === 0n ? `${since}, and no leader is known` : since;
  }

  #check(): void {
    this.#timer = this.#clock.setTimer(() => this.#check(), CHECK_INTERVAL_MS);
    const { freshness, leader } = this.#node;
    // Do not probe the quorum without a leader: the probe's read would only wait, and would delay a shutdown.
    if (this.#isProbing || leader === 0n || this.#clock.now() - freshness.freshAt < PROBE_AFTER_MS) return;
    this.#isProbing = true;
    void this.#read(PROBE_AFTER_MS).then(() => (this.#isProbing = false));
  }

  #read(timeoutMs: number): Promise<string | undefined> {
    return new Promise((resolve) => {
      const failed = (error: unknown): void => resolve(`RANGE ERROR:${messageOf(error)}`);
      try {
        const deadline = this.#clock.now() + timeoutMs;
        this.#node.read({ deadline, ready: () => resolve(undefined), failed });
      } catch (error) {
        failed(error);
      }
    });
  }
}
