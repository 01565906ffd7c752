/**
 * Replays the committed changes of a queue with groups, and checks each revision against a model: one list of jobs for each
 * group, of which only the first may be active.
 */
import { decodeHold } from '../../../../common/recipes/queue-holds.ts';
import type { Event } from '../../../../server/state/model/result.ts';
import type { GroupScenario } from '../plan/draw-queue-groups.ts';
import type { Findings } from '../workload/findings.ts';
import type { Tally } from '../workload/tally.ts';
import type { GroupJob, GroupJobs } from './group-jobs.ts';

export const QUEUE_PREFIX = 'queue/q/';

const JOB_KEY = /^(ready|active|waiting|delayed|dead|ids)\//;
const KEY_IN_ORDER = /^(ready|active|waiting)\//;
const STUB = /"id":"canceled-\d+"/;
const AHEAD_KEY = /^active\/.*\/1\d{3}$/;

/** The key of a job, and the revision that has written the key. */
interface Place {
  readonly key: string;
  readonly revision: number;
}

export class GroupLogChecks {
  readonly #jobs: GroupJobs;
  readonly #scenario: GroupScenario;
  readonly #findings: Findings;
  readonly #tally: Tally;
  /** The values of the queue's keys, without the prefix. */
  readonly #keys = new Map<string, string>();
  /** The jobs of each group, in the order in which they must run. */
  readonly #orders = new Map<string, GroupJob[]>();
  /** The jobs that have entered the log, in that order. */
  readonly #logged = new Set<GroupJob>();
  /** The reruns that a newer rerun has overwritten. */
  readonly #superseded = new Set<GroupJob>();
  /** Each token that the log has given to a job, as `NUMBER@TOKEN`. */
  readonly #attempts = new Set<string>();
  #places = new Map<GroupJob, Place>();
  #revision = 0;

  constructor(jobs: GroupJobs, scenario: GroupScenario, findings: Findings, tally: Tally) {
    this.#jobs = jobs;
    this.#scenario = scenario;
    this.#findings = findings;
    this.#tally = tally;
  }

  judge(events: readonly Event[]): void {
    let joined: GroupJob[] = [];
    events.forEach((event, at) => {
      this.#revision = event.revision.main;
      joined.push(...this.#apply(event));
      if (events[at + 1]?.revision.main === this.#revision) return;
      this.#checkRevision(joined);
      joined = [];
    });
    this.#checkCalls();
  }

  /** Returns the job that the event adds to the order of its group, if there is one. */
  #apply({ type, kv }: Event): readonly GroupJob[] {
    const key = kv.key.slice(QUEUE_PREFIX.length);
    const former = this.#jobAt(key);
    if (type === 'put') this.#keys.set(key, kv.value);
    else this.#keys.delete(key);
    const job = this.#jobAt(key);
    if (job === undefined) return [];
    this.#logged.add(job);
    if (key.startsWith('ids/') && former !== undefined) this.#superseded.add(former);
    if (key.startsWith('active/')) this.#attempts.add(`${job.number}@${this.#revision}`);
    if (AHEAD_KEY.test(key)) this.#tally.add('group jobs claimed ahead');
    if (key.startsWith('dead/'))
      this.#tally.add(`group dead letters ${this.#scenario.skipDeadLetters ? 'skipped' : 'kept'}`);
    const order = this.#orderOf(job);
    if (!KEY_IN_ORDER.test(key) || order.includes(job)) return [];
    order.push(job);
    return [job];
  }

  #checkRevision(joined: readonly GroupJob[]): void {
    const before = this.#places;
    this.#places = this.#locateJobs(before);
    const gone = [...before].filter(([job]) => !this.#places.has(job));
    for (const [job, place] of gone) {
      const rerun = joined.find(({ id }) => id === job.id);
      const hasSucceeded = place.key.startsWith('active/') && job.succeededTokens.has(place.revision);
      if (rerun !== undefined && !hasSucceeded) this.#replaceDeadLetter(job, place, rerun);
      else if (
        !hasSucceeded &&
        !this.#mayDisappear(
          job,
          place,
          gone.map(([other]) => other),
        )
      )
        this.#report('lost', `job ${job.number} disappears from ${place.key}`);
      this.#leaveOrder(job);
    }
    for (const [job, { key }] of this.#places) {
      if (key.startsWith('dead/') && this.#scenario.skipDeadLetters) this.#leaveOrder(job);
      const [head = job] = this.#orderOf(job);
      if (key.startsWith('active/') && head !== job)
        this.#report('order', `job ${job.number} of ${job.group} is active before job ${head.number}`);
    }
    this.#checkLimit(before);
    this.#checkKeys();
  }

  #locateJobs(before: ReadonlyMap<GroupJob, Place>): Map<GroupJob, Place> {
    const places = new Map<GroupJob, Place>();
    for (const key of this.#keys.keys()) {
      const job = this.#jobAt(key);
      if (job === undefined) continue;
      if (places.has(job)) this.#report('copy', `job ${job.number} is at ${key} and ${places.get(job)?.key}`);
      const former = before.get(job);
      const isUnchanged = former?.key === key && !this.#attempts.has(`${job.number}@${this.#revision}`);
      places.set(job, isUnchanged ? former : { key, revision: this.#revision });
    }
    return places;
  }

  /** A rerun takes over the place of a dead letter that blocks its own group. */
  #replaceDeadLetter(job: GroupJob, { key }: Place, rerun: GroupJob): void {
    const mayBeDead = key.startsWith('dead/') || (key.startsWith('active/') && job.startedTokens.size > 0);
    if (!mayBeDead) this.#report('lost', `the rerun ${rerun.number} replaces job ${job.number} at ${key}`);
    const order = this.#orderOf(job);
    if (this.#scenario.skipDeadLetters || order[0] !== job || rerun.group !== job.group) return;
    this.#leaveOrder(rerun);
    order.unshift(rerun);
    this.#tally.add('group heads replaced by a rerun');
  }

  #mayDisappear(job: GroupJob, { key }: Place, gone: readonly GroupJob[]): boolean {
    if (key.startsWith('ids/'))
      return this.#superseded.has(job) || gone.some(({ id, isCanceled }) => id === job.id && isCanceled);
    return job.isCanceled || (key.startsWith('dead/') && this.#jobs.deletedLetters.has(job.id));
  }

  /** More jobs than a lowered limit can be active, but no further job may join them. */
  #checkLimit(before: ReadonlyMap<GroupJob, Place>): void {
    const { limits } = this.#scenario;
    const limit = Number(this.#keys.get('limit') ?? Infinity);
    const active = [...this.#places].filter(([, { key }]) => key.startsWith('active/'));
    const hasNewJob = active.some(([job]) => before.get(job)?.key.startsWith('active/') !== true);
    if (hasNewJob && (!limits.includes(limit) || active.length > limit))
      this.#report('limit', `${active.length} jobs are active, and the stored limit is ${limit}`);
    if (hasNewJob && active.length === limit) this.#tally.add('group limit reached');
    // A change of the limit can take several transactions to fill all slots.
    // The stub of a canceled job counts toward the limit, and can end with its lease, which fills no slot.
    if (this.#keysUnder('holds/').length > 0) return;
    if (limits.length > 1 || active.length >= limit) return;
    const [ready] = this.#keysUnder('ready/');
    const free = this.#keysUnder('idle/').find((key) => !this.#keys.has(`active/${this.#keys.get(key)}`));
    if (ready !== undefined && free !== undefined) this.#report('idle', `${ready} waits beside the slot ${free}`);
  }

  #checkKeys(): void {
    // A group keeps its mark during the hold of a canceled job, even if it has no other job.
    const held = this.#keysUnder('holds/').map((key) => `heads/${decodeHold(this.#keys.get(key) ?? '').groupId}`);
    const isChecked = (key: string): boolean => !held.includes(key);
    const stored = this.#keysUnder('heads/').filter(isChecked).sort().join();
    const groups = [...this.#orders].filter(([, order]) => order.length > 0);
    const wanted = groups
      .map(([group]) => `heads/${encodeURIComponent(group)}`)
      .filter(isChecked)
      .sort()
      .join();
    if (stored !== wanted) this.#report('keys', `the queue has [${stored}], not [${wanted}]`);
    for (const mark of this.#keysUnder('aside/'))
      if (!this.#keys.has(mark.split('/').slice(2).join('/'))) this.#report('keys', `${mark} has no job`);
    const count = [...this.#places.values()].filter(({ key }) => !key.startsWith('ids/')).length;
    const depth = Number(this.#keys.get('depth') ?? 0);
    if (depth !== count) this.#report('keys', `the queue has ${count} jobs, and a depth of ${depth}`);
  }

  /** Compares the log with the calls of `add`, and with the tokens of the callbacks. */
  #checkCalls(): void {
    for (const job of this.#jobs.all) {
      if (job.isAdded && !this.#logged.has(job)) this.#report('lost', `job ${job.number} was never stored`);
      for (const token of job.startedTokens)
        if (!this.#attempts.has(`${job.number}@${token}`))
          this.#report('token', `job ${job.number} was never active with the token ${token}`);
    }
    const latest = new Map<string, number>();
    for (const { group, producer, number, isAdded, rerun } of this.#logged) {
      // A rerun with a group is sent in a transaction, which has no order among the calls of `add`.
      if (group === undefined || !isAdded || rerun) continue;
      const calls = `${producer} to ${group}`;
      if (number < (latest.get(calls) ?? 0)) this.#report('order', `a later add of ${calls} overtook job ${number}`);
      latest.set(calls, number);
    }
  }

  /** A job without a group gets a new, empty order. */
  #orderOf({ group }: GroupJob): GroupJob[] {
    if (group === undefined) return [];
    const order = this.#orders.get(group) ?? [];
    this.#orders.set(group, order);
    return order;
  }

  #leaveOrder(job: GroupJob): void {
    const order = this.#orderOf(job);
    if (order.includes(job)) order.splice(order.indexOf(job), 1);
  }

  #jobAt(key: string): GroupJob | undefined {
    const value = this.#keys.get(key) ?? '';
    const isJob = value !== '' && JOB_KEY.test(key) && !STUB.test(value);
    return isJob ? this.#jobs.all[Number(value.slice(value.indexOf('\n') + 1))] : undefined;
  }

  #keysUnder(directory: string): string[] {
    return [...this.#keys.keys()].filter((key) => key.startsWith(directory));
  }

  #report(problem: string, message: string): void {
    this.#findings.add(`group-${problem}`, `at revision ${this.#revision}, ${message}`);
  }
}
