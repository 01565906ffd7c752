/** The argument of a queue's function. */
import { withDigest } from '../../../common/platform/item-id.ts';
import { GROUP_BYTES_MAX, groupOfId } from '../../../common/recipes/queue-groups.ts';
import { parseScheduledJobId } from '../../../common/recipes/queue-schedules.ts';
import { DIGEST_MARK } from '../../../common/recipes/work-sets.ts';
import type { Op } from '../../api/txn.ts';
import { Assignment } from '../workers/assignment.ts';
import { fenceNameOf } from '../workers/fence-name.ts';
import type { Worker } from '../workers/worker.ts';
import type { QueueStore } from './queue-store.ts';
import type { Arrival } from './slot-state.ts';

/**
 * One attempt to run a job. Its `signal` aborts when another consumer may get the job. To hand the job back
 * unfinished after a stop, call `job.stopSignal.throwIfAborted()`. After any other use of `stopSignal`, a job that returns
 * after a stop is handed back too, unless it has committed its `ackOp`.
 */
export interface Job<Value> extends Assignment {
  /** The ID that `add` was given, or a random one. */
  readonly id: string;
  readonly value: Value;
  /** The number of this attempt, from 1. */
  readonly attempt: number;
  /** The group that `add` was given. */
  readonly group: string | undefined;
  /** The due time for which a schedule has added the job, or the time of `trigger`. Undefined for any other job. */
  readonly scheduledAt: Date | undefined;
  /** A name for the fencing helpers. The jobs of a group share it, and their tokens rise. Any other job has its own. */
  readonly name: string;
  /**
   * Returns an operation that acknowledges the job in a transaction, together with its effects. That transaction
   * rejects with FENCED if the attempt has ended.
   */
  ackOp(): Op<unknown>;
}

const CONTROL_CHARACTERS = /\p{Cc}/gu;

/** @internal Computes `name` and `scheduledAt` on demand, because most jobs never use them. */
export class JobAssignment extends Assignment {
  readonly id: string;
  readonly group: string | undefined;
  readonly #store: QueueStore;

  constructor({ key, kv, job: { id, groupId } }: Arrival, worker: Worker, store: QueueStore, onGone: () => void) {
    super(key, kv.modRevision, worker, onGone);
    this.id = id;
    this.group = groupId === undefined ? undefined : groupOfId(groupId);
    this.#store = store;
  }

  get scheduledAt(): Date | undefined {
    const scheduled = parseScheduledJobId(this.id);
    return scheduled && new Date(scheduled.at);
  }

  get name(): string {
    const { deps, prefix } = this.#store;
    const subject = this.group ?? this.id;
    const printable = subject.replace(CONTROL_CHARACTERS, '');
    // A name with the mark could equal the digest of another.
    const isPlain = printable === subject && !subject.includes(DIGEST_MARK);
    const name = isPlain ? subject : withDigest(printable, Buffer.from(subject), GROUP_BYTES_MAX);
    return fenceNameOf(deps, `${prefix}${this.group === undefined ? 'jobs' : 'groups'}/${name}`);
  }
}
