/** Builds the transaction operations that add, move and claim the jobs of a queue. */
import { encodeJob, formatDueTime, queueKeys, type QueueKeys, type StoredJob } from '../../../common/recipes/queue.ts';
import { traceWork } from '../../api/tracing.ts';
import { cmp, type Condition, Op } from '../../api/txn.ts';
import type { CallOptions } from '../../calls/caller.ts';
import { type TimeLeft, timeLeft } from '../../calls/waiting.ts';
import type { LeaseId } from '../../core/ids.ts';
import { elapsedAtMost, type Moment, momentOf } from '../../core/lease-deadline.ts';
import type { KeyValue } from '../../wire/key-value.ts';
import type { AddResult, TxnOp } from '../../wire/txn-wire.ts';
import { fetchTime, knownTime } from '../runtime/known-time.ts';
import type { WorkDeps, Worker } from '../workers/worker.ts';

/** A consumer's slot, and the attempt in it that ends. */
interface Claim {
  readonly consumer: LeaseId;
  readonly slot: number;
  readonly takesNext: boolean;
  readonly ending?: { readonly token: number; readonly id: string; readonly isDone: boolean };
}

/** How a new job is checked against the jobs that the queue has. */
interface AddRules {
  /** Whether the job's ID must be unique. */
  readonly isUnique: boolean;
  readonly rerun: boolean;
  readonly maxDepth: number;
  readonly maxGroupDepth: number;
}

export const BACK = 'ready/';

/** How long a producer uses the time that it has fetched. */
const FRESH_MS = 1_000;

/**
 * Returns a place before all ready jobs, so that an interrupted job runs before those that arrived after it. A job that was
 * claimed at `token` was ahead of the jobs that had returned by then, so a higher token sorts first. `rank` orders the jobs
 * that return together.
 */
export function frontPlace(token: number, rank = 0): string {
  const [first, second] = [Number.MAX_SAFE_INTEGER - token, rank].map((part) => String(part).padStart(16, '0'));
  return `${BACK}+-${first}-${second}-`;
}

/** For a write that can outlast its consumer. After a rollback of the cluster, another job can have the same token. */
export function holdsJob({ key, value }: KeyValue): Condition {
  return cmp(key).value.equals(value);
}

export class QueueStore {
  readonly deps: WorkDeps;
  readonly name: string;
  /** Names the queue in messages. */
  readonly label: string;
  readonly keys: QueueKeys;
  readonly prefix: string;
  #fetchedAt: Moment | undefined;

  constructor(deps: WorkDeps, name: string) {
    this.deps = deps;
    this.name = name;
    this.label = `the queue ${JSON.stringify(name)}`;
    this.keys = queueKeys(name);
    this.prefix = this.keys.prefix;
  }

  /** Whether `now` may be called. If not, retry `fetchTime` until it succeeds. */
  get knowsTime(): boolean {
    return this.deps.memberTime() !== undefined;
  }

  /** An older estimate can lag after a suspend or a late response, and a delay that starts from it would end early. */
  get hasFreshTime(): boolean {
    return this.#fetchedAt !== undefined && elapsedAtMost(this.#fetchedAt, momentOf(this.deps.clock)) < FRESH_MS;
  }

  readonly fetchTime = async (options: CallOptions): Promise<void> => {
    const sent = momentOf(this.deps.clock);
    await fetchTime(this.deps, this.prefix, options);
    this.#fetchedAt = sent;
  };

  /** Returns the options for the requests of one call, which share its timeout. */
  timeLeft({ signal, timeout = this.deps.timeoutMs }: CallOptions): TimeLeft {
    return timeLeft(this.deps.clock, { signal, timeout });
  }

  /** The quorum clock, on which producers and consumers agree even if their own clocks differ. */
  now(): number {
    return Math.floor(knownTime(this.deps));
  }

  /** Returns the place of a job that may run after `delay` milliseconds. */
  placeAfter(delay: number): string {
    return delay === 0 ? BACK : `delayed/${formatDueTime(this.now() + delay)}/`;
  }

  /** Returns when the job with this key under `delayed/` may run. */
  dueAt(key: string): number {
    return Number.parseInt(key.slice(this.keys.delayed.length), 10) || 0;
  }

  /** Returns the operation that adds a new job. */
  add(job: StoredJob, place: string, { isUnique, rerun, maxDepth, maxGroupDepth }: AddRules): Op<AddResult> {
    const key = this.prefix;
    const fields = { value: encodeJob(job), place, id: isUnique ? job.id : '', maxDepth };
    const wire: TxnOp =
      job.groupId === undefined
        ? { kind: rerun ? 'rerun' : 'enqueue', key, fields }
        : { kind: 'groupEnqueue', key, fields: { ...fields, rerun, maxGroupDepth, leavesGroup: false } };
    return new Op(wire, undefined, (result) => this.#trace('added', result));
  }

  /**
   * Returns the operation that stores a job again, or makes it a dead letter if it has an `error`. It must directly follow
   * the operation that removes the job. With `skipsDeadLetters`, a dead letter does not block its group.
   */
  move(job: StoredJob, place: string, skipsDeadLetters = false): Op<unknown> {
    const where = job.error === undefined ? place : `dead/${job.id}/`;
    const value = encodeJob(job);
    const leavesGroup = skipsDeadLetters && job.error !== undefined && job.groupId !== undefined;
    if (!leavesGroup) return this.write(value, where);
    const fields = { value, place: where, id: '', maxDepth: 0, rerun: false, maxGroupDepth: 0, leavesGroup };
    return new Op({ kind: 'groupEnqueue', key: this.prefix, fields });
  }

  /** Returns the operation that stores a value at `place`. A transaction that uses a queue cannot `put` one of its keys. */
  write(value: Buffer, place: string): Op<unknown> {
    return new Op({ kind: 'enqueue', key: this.prefix, fields: { value, place, id: '', maxDepth: 0 } });
  }

  /** Returns the operation that fills free slots, after it has stored a `limit` or replaced the head of the group `advance`. */
  dispatch({ limit, advance = '' }: { readonly limit?: number | undefined; readonly advance?: string }): Op<AddResult> {
    return new Op({ kind: 'dispatch', key: this.prefix, fields: { limit, group: advance } });
  }

  /** Gives ready jobs to free slots until one of them or the queue's limit is exhausted. A `limit` of 0 removes the limit. */
  async fillSlots(worker: Worker, limit?: number): Promise<void> {
    const { results } = await worker.commit(this.deps.txn().then(this.dispatch({ limit })));
    if (results[0]?.ok === false) await this.fillSlots(worker);
  }

  claim({ consumer, slot, takesNext, ending }: Claim, onApplied?: () => void): Op<AddResult> {
    const { token = 0, id = '', isDone: done = false } = ending ?? {};
    const fields = { consumer, slot, lease: takesNext ? consumer : undefined, token, done, id };
    return new Op({ kind: 'claim', key: this.prefix, fields }, undefined, (result) => {
      if (done) this.#trace('completed', result);
      onApplied?.();
    });
  }

  #trace(outcome: string, { ok, value }: AddResult): void {
    if (ok) traceWork('queue.jobs', this.name, 1, outcome);
    traceWork('queue.depth', this.name, value);
  }
}
