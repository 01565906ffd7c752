/** Compares what partition workers, queue consumers and feed consumers saw with the events of the committed log. */
import type { FeedBatch, Job, Partition } from '../../../../client/index.ts';
import type { StoredJob } from '../../../../common/recipes/queue.ts';
import type { Event } from '../../../../server/state/model/result.ts';
import type { Findings } from '../workload/findings.ts';
import type { SdkProcess, WorkloadDeps } from '../world/workload-deps.ts';

export const PARTITIONS = 5;
export const ATTEMPTS = 2;
export const DEPTH_MAX = 12;
export const FED = 'fed/';

interface Owner {
  readonly process: SdkProcess;
  readonly partition: Partition;
}

const JOB_KEY = /^queue\/q\/(ready|active|delayed|dead)\//;

export class WorkChecks {
  /** The running functions of partitions. */
  readonly owners = new Set<Owner>();
  /** The IDs of the registered instances whose processes are alive. */
  readonly instances = new Set<string>();
  /** The state of a sink that all consumers of the feed share. */
  readonly sink = { token: 0, cursor: 0 };
  /** For each job, whether its `add` succeeded, and how often its function succeeded and failed. */
  readonly jobs = new Map<number, { isAdded: boolean; token: number; completed: number; failed: number }>();
  readonly #deps: WorkloadDeps;
  readonly #findings: Findings;
  readonly #depthMax: number;
  /** The jobs that became dead letters for a reason, and that a client may have deleted. */
  readonly #discarded = new Set<number>();
  /** The feed's output is complete up to this revision. */
  #fedTo = 0;
  /** The snapshot that each consumer of the feed is receiving, by its token. */
  readonly #snapshots = new Map<number, string[]>();

  constructor(deps: WorkloadDeps, findings: Findings, depthMax = DEPTH_MAX) {
    this.#depthMax = depthMax;
    this.#deps = deps;
    this.#findings = findings;
  }

  /** A worker that passes `assertHeld` must be the partition's owner in the log. A suspended machine cannot be queried. */
  checkOwners(): void {
    for (const { process, partition } of this.owners) {
      if (process.isAsleep() || !isHeld(partition)) continue;
      const last = this.#deps
        .history()
        .events.findLast(({ kv }) => kv.key === `partitions/p/owners/${partition.index}`);
      if (last?.type === 'put' && last.revision.main === partition.token) continue;
      this.#findings.add(
        'work-two-owners',
        `${process.name} holds partition ${partition.index}, which the log has taken from it`,
      );
    }
  }

  /** Returns what is missing until every partition has one owner, and the shares of `workers` differ by at most one. */
  unsettledPartitions(workers: readonly SdkProcess[]): string | undefined {
    const held = [...this.owners].filter(({ partition }) => !partition.signal.aborted);
    const shares = workers.map((worker) => held.filter(({ process }) => process === worker).length);
    const isCovered =
      held.length === PARTITIONS && new Set(held.map(({ partition }) => partition.index)).size === PARTITIONS;
    return isCovered && Math.max(...shares) - Math.min(...shares) <= 1 ? undefined : `the shares are ${shares.join()}`;
  }

  beginJob(): number {
    this.jobs.set(this.jobs.size, { isAdded: false, token: 0, completed: 0, failed: 0 });
    return this.jobs.size - 1;
  }

  runsJob({ value, token }: Job<number>): void {
    const job = this.jobs.get(value);
    if (job !== undefined && token > job.token) job.token = token;
    else this.#findings.add('work-job-token', `job ${value} runs with token ${token} after ${job?.token}`);
  }

  /** Call it before a dead letter is deleted. */
  discards({ payload, error }: StoredJob): void {
    const id = Number(payload.toString());
    if ((this.jobs.get(id)?.failed ?? 0) >= ATTEMPTS || error !== 'failed') this.#discarded.add(id);
  }

  /** Returns the jobs that are still in the queue, other than dead letters. */
  unfinishedJobs(): string | undefined {
    const left = [...this.stateAt('queue/q/')].filter(([key]) => JOB_KEY.test(key) && !key.includes('/dead/'));
    return left.length === 0 ? undefined : `the queue still has ${left.map(([key]) => key).join()}`;
  }

  /** `after` is the cursor that a sink has stored. Without it, a batch may repeat events, but must not skip any. */
  fed(batch: FeedBatch, after?: number): void {
    const { token } = batch.grant;
    if (batch.kind === 'resync') return void this.#snapshots.set(token, []);
    if (batch.kind === 'initial')
      return void this.#snapshots.get(token)?.push(...batch.entries.map((kv) => `${kv.key}=${kv.text()}`));
    let [got, wanted] = [
      this.#snapshots.get(token),
      [...this.stateAt(FED, batch.revision)].map((kv) => kv.join('=')).sort(),
    ];
    if (batch.kind === 'events') {
      const revisions = batch.events.map((event) => (event.kind === 'put' ? event.kv.modRevision : event.revision));
      const from = after === undefined ? Math.min(this.#fedTo + 1, ...revisions) : after + 1;
      got = batch.events.map(
        (event, at) => `${event.kind} ${event.kind === 'put' ? event.kv.key : event.key}@${revisions[at]}`,
      );
      wanted = this.eventsOf(FED)
        .filter(({ revision }) => revision.main >= from && revision.main <= batch.revision)
        .map(({ type, kv, revision }) => `${type} ${kv.key}@${revision.main}`);
    }
    if (got?.join() !== wanted.join())
      this.#findings.add(
        'work-feed',
        `up to revision ${batch.revision}, the feed has [${got?.join()}], and the log [${wanted.join()}]`,
      );
    this.#fedTo = Math.max(this.#fedTo, batch.revision);
  }

  unfedEvents(): string | undefined {
    const last = this.eventsOf(FED).at(-1)?.revision.main ?? 1;
    return this.#fedTo >= last ? undefined : `the feed is at revision ${this.#fedTo}, and the log at ${last}`;
  }

  /** Returns whether the worker on `lease` had replaced its own key before `revision`, to continue on a new lease. */
  #hasMoved(lease: bigint, revision: number): boolean {
    const events = this.eventsOf('partitions/p/workers/');
    const deletedAt = events.find(({ type, prevKv }) => type !== 'put' && prevKv?.lease === lease)?.revision.main;
    return events.some(({ type, revision: { main } }) => type === 'put' && main === deletedAt && main < revision);
  }

  judge(): void {
    for (const { kv, type, prevKv, revision } of this.eventsOf('partitions/p/owners/'))
      if (type === 'put' && prevKv !== undefined && !this.#hasMoved(prevKv.lease, revision.main))
        this.#findings.add('work-two-owners', `${kv.key} was taken from its owner`);
    for (const { kv } of this.eventsOf('done/'))
      if (kv.version > 1) this.#findings.add('work-job-twice', `the transaction that acknowledges ${kv.key} ran twice`);
    this.#judgeJobs();
    let cursor = 0;
    for (const { kv } of this.eventsOf('feed/f/cursor')) {
      const { revision, synced } = JSON.parse(kv.value) as { revision: number; synced: boolean };
      if (synced && revision < cursor)
        this.#findings.add('work-feed-cursor', `the cursor went from ${cursor} to ${revision}`);
      if (synced) cursor = revision;
    }
  }

  #judgeJobs(): void {
    const idOf = (stored: string): number => Number(stored.slice(stored.indexOf('\n') + 1));
    const logged = this.eventsOf('queue/q/').filter(({ type, kv }) => type === 'put' && JOB_KEY.test(kv.key));
    const state = this.stateAt('queue/q/');
    const left = [...state].filter(([key]) => JOB_KEY.test(key)).map(([, stored]) => stored);
    for (const [id, { isAdded, completed, failed }] of this.jobs) {
      const isKept = left.some(
        (stored) => idOf(stored) === id && (failed >= ATTEMPTS || !stored.includes('"error":"failed')),
      );
      if (
        (isAdded || logged.some(({ kv }) => idOf(kv.value) === id)) &&
        completed === 0 &&
        !isKept &&
        !this.#discarded.has(id)
      )
        this.#findings.add(
          'work-job-lost',
          `job ${id} is gone, although it failed ${failed} times and never succeeded`,
        );
    }
    const depths = this.eventsOf('queue/q/depth').map(({ kv }) => Number(kv.value));
    if ((depths.at(-1) ?? 0) !== left.length || Math.max(...depths) > this.#depthMax)
      this.#findings.add('work-queue-depth', `the queue has ${left.length} jobs, and its depth was ${depths.join()}`);
  }

  stateAt(prefix: string, at = Infinity): ReadonlyMap<string, string> {
    const state = new Map<string, string>();
    for (const { type, kv, revision } of this.eventsOf(prefix)) {
      if (revision.main > at) break;
      if (type === 'put') state.set(kv.key, kv.value);
      else state.delete(kv.key);
    }
    return state;
  }

  eventsOf(prefix: string): readonly Event[] {
    return this.#deps.history().events.filter(({ kv }) => kv.key.startsWith(prefix));
  }
}

function isHeld(partition: Partition): boolean {
  try {
    partition.assertHeld();
    return true;
  } catch {
    return false;
  }
}
