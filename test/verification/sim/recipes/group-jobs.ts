/** The jobs of a queue with groups, as the producers, the callbacks and the operator observe them. */
import type { Job } from '../../../../client/index.ts';
import type { GroupScenario } from '../plan/draw-queue-groups.ts';
import type { Findings } from '../workload/findings.ts';
import type { Pod } from './deployment.ts';

export interface NewGroupJob {
  readonly id: string;
  readonly group: string | undefined;
  readonly delay: number;
  readonly rerun: boolean;
  /** The name of the process that adds the job. */
  readonly producer: string;
  readonly durationMs: number;
  failuresLeft: number;
}

export interface GroupJob extends NewGroupJob {
  /** The job's value, which counts the calls of `add`. */
  readonly number: number;
  readonly startedTokens: Set<number>;
  readonly succeededTokens: Set<number>;
  isAdded: boolean;
  /** Whether the operator may have canceled the job. */
  isCanceled: boolean;
  /** Whether the operator may have taken the job from its consumer. */
  isReleased: boolean;
}

interface RunningAttempt {
  readonly pod: Pod;
  readonly job: Job<number>;
  readonly record: GroupJob;
}

export class GroupJobs {
  readonly all: GroupJob[] = [];
  /** The IDs of the dead letters that the operator may have deleted. */
  readonly deletedLetters = new Set<string>();
  readonly #findings: Findings;
  readonly #limitMax: number;
  readonly #running = new Set<RunningAttempt>();
  /** For each group, the highest token with which a callback has started. */
  readonly #tokens = new Map<string, number>();
  readonly #cancelingGroups = new Set<string | undefined>();

  constructor(findings: Findings, { limits }: GroupScenario) {
    this.#findings = findings;
    this.#limitMax = Math.max(...limits);
  }

  create(job: NewGroupJob): GroupJob {
    const record = {
      ...job,
      number: this.all.length,
      startedTokens: new Set<number>(),
      succeededTokens: new Set<number>(),
      isAdded: false,
      isCanceled: this.#cancelingGroups.has(job.group),
      isReleased: false,
    };
    this.all.push(record);
    return record;
  }

  /** Any job of the group can disappear that exists before `cancel` has ended. */
  async whileCanceling(group: string, cancel: () => Promise<unknown>): Promise<void> {
    for (const job of this.all) job.isCanceled ||= job.group === group;
    this.#cancelingGroups.add(group);
    await cancel().finally(() => this.#cancelingGroups.delete(group));
  }

  /** Checks the start of an attempt, and counts the attempt as running until `work` has ended. */
  async run(pod: Pod, concurrency: number, job: Job<number>, work: (record: GroupJob) => Promise<void>): Promise<void> {
    const attempt = { pod, job, record: this.all[job.value] as GroupJob };
    this.#checkToken(attempt);
    this.#running.add(attempt);
    this.#checkRunning(attempt, concurrency);
    await work(attempt.record).finally(() => this.#running.delete(attempt));
  }

  /** The callbacks of a process that has ended never return. */
  forget(pod: Pod): void {
    for (const attempt of this.#running) if (attempt.pod === pod) this.#running.delete(attempt);
  }

  #checkToken({ job: { group, token }, record }: RunningAttempt): void {
    const text = `job ${record.number} of the group ${group} starts with the token ${token}`;
    if (group !== record.group) this.#report('name', `${text}, but was added to ${record.group}`);
    if (record.startedTokens.has(token)) this.#report('token', `${text} again`);
    record.startedTokens.add(token);
    if (group === undefined) return;
    const highest = this.#tokens.get(group) ?? 0;
    if (token <= highest && !isDisturbed(record)) this.#report('token', `${text}, after ${highest}`);
    this.#tokens.set(group, Math.max(highest, token));
  }

  #checkRunning({ pod, record }: RunningAttempt, concurrency: number): void {
    const running = [...this.#running].filter(({ job }) => !job.signal.aborted);
    const own = running.filter((attempt) => attempt.pod === pod);
    if (own.length > concurrency)
      this.#report('concurrency', `the jobs ${numbersOf(own)} run in a consumer with a concurrency of ${concurrency}`);
    const current = running.filter(isCurrent);
    if (current.length > this.#limitMax)
      this.#report('limit', `the jobs ${numbersOf(current)} run together, and the limit is ${this.#limitMax}`);
    const ofGroup = current.filter((attempt) => record.group !== undefined && attempt.record.group === record.group);
    if (ofGroup.length > 1) this.#report('overlap', `the jobs ${numbersOf(ofGroup)} of ${record.group} run together`);
  }

  #report(problem: string, message: string): void {
    this.#findings.add(`group-${problem}`, message);
  }
}

/** A consumer learns only later that the operator has ended an attempt. */
function isDisturbed({ isCanceled, isReleased }: GroupJob): boolean {
  return isCanceled || isReleased;
}

/** An attempt that has succeeded may have committed its `ackOp`. A suspended machine cannot be queried. */
function isCurrent({ pod, job, record }: RunningAttempt): boolean {
  if (isDisturbed(record) || record.succeededTokens.has(job.token) || pod.args.process.isAsleep()) return false;
  try {
    job.assertHeld();
    return true;
  } catch {
    return false;
  }
}

function numbersOf(attempts: readonly RunningAttempt[]): string {
  return attempts.map(({ record }) => record.number).join();
}
