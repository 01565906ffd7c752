/** Counts, finds, requeues and deletes the stored jobs of a queue, for applications and operators. */
import { holdCauseOf } from '../../../common/recipes/queue-holds.ts';
import { decodeJob, isFailingHead, type JobState, type StoredJob } from '../../../common/recipes/queue.ts';
import { addition, cmp, type Condition, del, get, type Op } from '../../api/txn.ts';
import type { CallOptions } from '../../calls/caller.ts';
import type { TimeLeft } from '../../calls/waiting.ts';
import type { Revision } from '../../core/ids.ts';
import { isQuorateError } from '../../core/quorate-error.ts';
import type { KeyValue } from '../../wire/key-value.ts';
import { BATCH_OPS, checkName } from '../workers/worker.ts';
import { type Hold, holdPlace } from './hold-place.ts';
import { lookUpJob } from './job-lookup.ts';
import { BACK, frontPlace, type QueueStore } from './queue-store.ts';

/** The numbers of a queue's jobs and consumers, all at one revision. */
export interface QueueStats {
  /** Jobs that wait for a consumer, or for an earlier job of their group. */
  readonly ready: number;
  /** Jobs that wait for their `delay`, or for a retry. */
  readonly delayed: number;
  readonly active: number;
  readonly dead: number;
  readonly consumers: number;
}

/** Selects a job by its ID. Without `state`, it can be in any state. */
interface WantedJob {
  readonly id: string;
  readonly state?: 'active' | 'dead';
  /** Without a dead letter, also selects a job that keeps failing at the head of its group, if it is in one of these states. */
  readonly orFailing?: readonly JobState[];
}

/** The operations that follow the deletion of a job's key, and the conditions under which they are right. */
interface Replacement {
  readonly ops: readonly Op<unknown>[];
  readonly conditions?: readonly Condition[];
  /** Replaces `ops` and `conditions` for a job whose function may still run. */
  readonly hold?: Hold | undefined;
}

/** Returns undefined to leave the job alone, as when an earlier call has already canceled or released it. */
type Replace = (job: StoredJob, kv: KeyValue, left: TimeLeft) => Replacement | Promise<Replacement | undefined>;

/** The waiting jobs that one transaction deletes. Each takes two operations, and one more lowers the depth. */
const DELETED_JOBS_MAX = BATCH_OPS / 2 - 1;

const count = (prefix: string): Op<{ readonly count: number }> => get({ prefix }, { countOnly: true });

export class QueueJobs {
  readonly #store: QueueStore;

  constructor(store: QueueStore) {
    this.#store = store;
  }

  async stats(options: CallOptions): Promise<QueueStats> {
    const { deps, keys } = this.#store;
    const parts = [keys.ready, keys.waiting, keys.delayed, keys.active, keys.dead, keys.consumers].map(count);
    const { results } = await deps
      .txn()
      .then(...parts)
      .commit(options);
    const [ready = 0, waiting = 0, delayed = 0, active = 0, dead = 0, consumers = 0] = results.map((one) => one.count);
    return { ready: ready + waiting, delayed, active, dead, consumers };
  }

  async groupStats(groupId: string, options: CallOptions): Promise<QueueStats> {
    const { deps, keys, prefix } = this.#store;
    const left = this.#store.timeLeft(options);
    const aside = `${keys.aside}${groupId}/`;
    const parts = [`${keys.waiting}${groupId}/`, `${aside}delayed/`, `${aside}dead/`, keys.consumers].map(count);
    const { results, revision } = await deps
      .txn()
      .then(get(keys.heads + groupId), ...parts)
      .commit(left());
    const [mark, ...counts] = results;
    const [ready = 0, delayed = 0, dead = 0, consumers = 0] = counts.map((one) => one.count);
    const stats = { ready, delayed, active: 0, dead, consumers };
    if (mark === null || mark === undefined) return stats;
    const head = prefix + mark.text();
    if (head.startsWith(keys.dead)) return { ...stats, dead: dead + 1 };
    if (head.startsWith(keys.delayed)) return { ...stats, delayed: delayed + 1 };
    for await (const kv of deps.kv.scan({ prefix: keys.active }, { ...left(), revision }))
      if (groupIdIn(kv) === groupId) return { ...stats, active: 1 };
    return { ...stats, ready: ready + 1 };
  }

  /** Moves a dead letter, or a failing head in its backoff, to the end of the queue. Returns false if there is none. */
  retry(id: string, restore: (job: StoredJob) => StoredJob, options: CallOptions): Promise<boolean> {
    return this.#replaceById(
      { id, state: 'dead', orFailing: ['delayed'] },
      (job) => ({ ops: [this.#store.move(restore(job), BACK)] }),
      options,
    );
  }

  /** Moves an active job to the front of the queue. Returns false if no consumer has the job. */
  release(id: string, options: CallOptions): Promise<boolean> {
    const requeue: Replace = async (job, kv, left) => {
      if (holdCauseOf(kv.key, job) !== undefined) return undefined;
      const hold = await holdPlace(this.#store, 'released', job, kv, left);
      return { ops: [this.#store.move(job, frontPlace(kv.modRevision))], hold };
    };
    return this.#replaceById({ id, state: 'active' }, requeue, options);
  }

  /** Returns false if there is no such job. */
  delete(wanted: WantedJob, options: CallOptions): Promise<boolean> {
    return this.#replaceById(wanted, this.#forget, options);
  }

  /**
   * Deletes the jobs of a group that were added up to `revision`, and returns their number. The head goes last, so that no
   * other job of the group starts.
   */
  async deleteGroup(groupId: string, revision: number, options: CallOptions): Promise<number> {
    const { deps, keys, prefix } = this.#store;
    const left = this.#store.timeLeft(options);
    const isOfGroup = (job: StoredJob): boolean => job.groupId === groupId;
    const forgetIfOld: Replace = async (job, kv) =>
      kv.modRevision <= revision || (await this.#existedAt(revision as Revision, job, left))
        ? this.#forget(job, kv, left)
        : undefined;
    const deleteIn = async (places: readonly string[]): Promise<number> =>
      Number(await this.#replace(() => this.#scan(places, isOfGroup, left), forgetIfOld, left));
    const aside = `${keys.aside}${groupId}/`;
    let deleted = 0;
    for await (const { key } of deps.kv.scan({ prefix: aside }, left()))
      deleted += await deleteIn([prefix + key.slice(aside.length)]);
    deleted += await this.#deleteWaiting(groupId, revision, left);
    const mark = await deps.kv.get(keys.heads + groupId, left());
    if (mark === null) return deleted;
    return deleted + (await deleteIn([keys.active, keys.dead, keys.delayed, keys.ready]));
  }

  /** Whether a job of a group that has moved since `revision` already existed then. False if that is no longer known. */
  async #existedAt(revision: Revision, { id, groupId }: StoredJob, left: TimeLeft): Promise<boolean> {
    const { deps, keys } = this.#store;
    const reservation = await deps.kv.get(keys.ids + id, left());
    if (reservation !== null) return reservation.createRevision <= revision;
    // A generated ID has no key, but is never used twice.
    const places = [keys.active, `${keys.dead}${id}/`, `${keys.waiting}${groupId}/`, keys.delayed, keys.ready];
    try {
      return (await this.#scan(places, (job) => job.id === id, left, revision)) !== undefined;
    } catch (error) {
      if (isQuorateError(error, 'COMPACTED')) return false;
      throw error;
    }
  }

  /** Leaves the jobs that are added after `lastRevision` or meanwhile, so that it ends beside a producer. */
  async #deleteWaiting(groupId: string, lastRevision: number, left: TimeLeft): Promise<number> {
    const { deps, keys } = this.#store;
    const range = { prefix: `${keys.waiting}${groupId}/` };
    let startedAt = lastRevision;
    for (let deleted = 0; ;) {
      const { entries, revision } = await deps.kv.list(range, { ...left(), limit: DELETED_JOBS_MAX });
      startedAt = Math.min(startedAt, revision);
      const jobs = entries.filter(({ modRevision }) => modRevision <= startedAt);
      if (jobs.length === 0) return deleted;
      const ops = jobs.flatMap((kv) => [del(kv.keyBytes), del(keys.ids + decodeJob(kv).id)]);
      const txn = deps
        .txn()
        .if(...jobs.map(isUnchanged))
        .then(...ops, this.#lowerDepth(jobs.length));
      if ((await txn.commit(left())).ok) deleted += jobs.length;
    }
  }

  /** Frees the ID of a deleted job, and its place in its group or under the queue's limit. */
  readonly #forget: Replace = async (job, kv, left) => {
    if (holdCauseOf(kv.key, job) === 'canceled') return undefined;
    const freeId = [del(this.#store.keys.ids + job.id), this.#lowerDepth(1)];
    const { ops, conditions = [] } = await this.#freePlace(job, kv, left);
    const hold = await holdPlace(this.#store, 'canceled', job, kv, left);
    return { ops: [...freeId, ...ops], conditions, hold: hold && { ...hold, ops: [...freeId, ...hold.ops] } };
  };

  async #freePlace({ groupId }: StoredJob, { key }: KeyValue, left: TimeLeft): Promise<Replacement> {
    const store = this.#store;
    const { deps, keys, prefix } = store;
    const exists = async (other: string): Promise<boolean> => (await deps.kv.get(other, left())) !== null;
    if (groupId === undefined) {
      const freesCapacity = key.startsWith(keys.active) && (await exists(keys.limit));
      return { ops: freesCapacity ? [store.dispatch({})] : [] };
    }
    if (key.startsWith(keys.waiting)) return { ops: [] };
    const aside = `${keys.aside}${groupId}/${key.slice(prefix.length)}`;
    if (await exists(aside)) return { ops: [del(aside)] };
    // A consumer with `skipDeadLetters` can set a dead letter aside meanwhile.
    return { ops: [store.dispatch({ advance: groupId })], conditions: [cmp(aside).absent()] };
  }

  #lowerDepth(jobs: number): Op<unknown> {
    return addition(this.#store.keys.depth, -jobs, { min: 0 }, true);
  }

  async #replaceById(
    { id, state, orFailing = [] }: WantedJob,
    replace: Replace,
    options: CallOptions,
  ): Promise<boolean> {
    checkName('the ID of a job', id);
    const { keys } = this.#store;
    const { active, dead, delayed, ready, waiting } = keys;
    const left = this.#store.timeLeft(options);
    const letter = `${dead}${id}/`;
    const findIn = async (places: readonly string[]): Promise<KeyValue | undefined> => {
      const kv = await lookUpJob(this.#store, id, left);
      if (kv === 'unindexed') return this.#scan(places, (job) => job.id === id, left);
      return state === undefined || places.some((place) => kv?.key.startsWith(place)) ? kv : undefined;
    };
    if (state !== 'dead') {
      const places = state === 'active' ? [active] : [active, letter, delayed, ready, waiting];
      return this.#replace(() => findIn(places), replace, left);
    }
    const findFailed = async (): Promise<KeyValue | undefined> => {
      const deadLetter = await this.#scan([letter], () => true, left);
      if (deadLetter !== undefined || orFailing.length === 0) return deadLetter;
      const kv = await findIn(orFailing.map((one) => keys[one]));
      return kv && isFailingHead(decodeJob(kv)) ? kv : undefined;
    };
    // The key of a dead letter has its ID, even if its value is no job.
    return this.#replace(findFailed, (job, ...rest) => replace({ ...job, id }, ...rest), left);
  }

  /** Searches again if the job moves between the search and the write. */
  async #replace(find: () => Promise<KeyValue | undefined>, replace: Replace, left: TimeLeft): Promise<boolean> {
    for (;;) {
      const kv = await find();
      if (kv === undefined) return false;
      const replacement = await replace(decodeJob(kv), kv, left);
      if (replacement === undefined) return false;
      if (await this.#commit(kv, replacement, left)) return true;
    }
  }

  async #commit(kv: KeyValue, { ops, conditions = [], hold }: Replacement, left: TimeLeft): Promise<boolean> {
    const send = async (change: Hold): Promise<boolean> => {
      const txn = this.#store.deps.txn().if(isUnchanged(kv), ...change.conditions);
      return (await txn.then(...change.ops).commit(left())).ok;
    };
    try {
      if (hold !== undefined) return await send(hold);
    } catch (error) {
      // Operators cancel jobs to free space, so a store without room for a hold must not prevent that.
      if (!isQuorateError(error, 'NO_SPACE')) throw error;
    }
    return send({ ops: [del(kv.keyBytes), ...ops], conditions });
  }

  /** Reads all places at one revision, because a job can move from a later place to an earlier one. */
  async #scan(
    places: readonly string[],
    matches: (job: StoredJob) => boolean,
    left: TimeLeft,
    revision?: Revision,
  ): Promise<KeyValue | undefined> {
    const { deps, keys } = this.#store;
    const snapshot = places.length > 1 && {
      revision: revision ?? (await deps.txn().then(get(keys.depth)).commit(left())).revision,
    };
    for (const prefix of places)
      for await (const kv of deps.kv.scan({ prefix }, { ...left(), ...snapshot }))
        if (matches(decodeJob(kv))) return kv;
    return undefined;
  }
}

export function isUnchanged(kv: KeyValue): Condition {
  return cmp(kv.keyBytes).modRevision.equals(kv.modRevision);
}

export function groupIdIn(kv: KeyValue): string | undefined {
  return decodeJob(kv).groupId;
}
