/** Adds the jobs of due schedules. One transaction adds a job and moves its schedule on, so a due time adds at most one. */
import { groupOfId } from '../../../common/recipes/queue-groups.ts';
import { SCHEDULE_DEAD_LETTERS_MAX } from '../../../common/recipes/queue-schedules.ts';
import { get, type Op } from '../../api/txn.ts';
import type { CallOptions } from '../../calls/caller.ts';
import { isQuorateError, isUnavailable, messageOf } from '../../core/quorate-error.ts';
import { BoundedMap } from '../../lib/bounded-map.ts';
import type { ParseRule } from '../cron/rule-parser.ts';
import { timingIn, timingSlots } from '../cron/timing.ts';
import { BATCH_OPS } from '../workers/worker.ts';
import type { QueueStore } from './queue-store.ts';
import { isAsRead, isBusy, jobOf, readSchedules, type ScheduleState, storeOps } from './schedule-state.ts';

/** The schedules that share a transaction. Each takes three conditions and three operations. */
export const BATCH_SCHEDULES = Math.floor(BATCH_OPS / 3);
const CACHED_TIMINGS_MAX = 1_000;
/** The next due time of a rule that has no further one. */
const NEVER = Number.MAX_SAFE_INTEGER;

export type Outcome =
  /** The schedule has added its job, or is not due. */
  | { readonly kind: 'next'; readonly at: number }
  /** The schedule has an unfinished job, or too many dead letters. */
  | { readonly kind: 'waitsForJob' }
  | { readonly kind: 'refused'; readonly reason: string }
  /** The schedule or its jobs have changed since the read. */
  | { readonly kind: 'conflict' };

/** A schedule whose job can be added. */
interface Due {
  readonly state: ScheduleState;
  readonly nextAt: number;
  readonly ops: readonly Op<unknown>[];
}

/** The latest due time that has passed, and the one after it. */
interface DueTimes {
  readonly lastAt: number;
  readonly nextAt: number;
}

export class DueJobs {
  readonly #times = new BoundedMap<string, DueTimes>(CACHED_TIMINGS_MAX);
  readonly #store: QueueStore;
  readonly #parse: ParseRule;
  readonly #now: () => number;

  constructor(store: QueueStore, parse: ParseRule, now: () => number) {
    this.#store = store;
    this.#parse = parse;
    this.#now = now;
  }

  /** Returns the outcome for each of the schedules `ids` that exists. After an outage, the call can be repeated. */
  async add(ids: readonly string[], options: CallOptions): Promise<ReadonlyMap<string, Outcome>> {
    const outcomes = new Map<string, Outcome>();
    const states = await readSchedules(this.#store, ids, options);
    const now = this.#now();
    const isFree = (state: ScheduleState): boolean => !isBusy(state) && state.deadLetters < SCHEDULE_DEAD_LETTERS_MAX;
    for (const { id, nextAt } of states)
      outcomes.set(id, nextAt > now ? { kind: 'next', at: nextAt } : { kind: 'waitsForJob' });
    const candidates = states.filter((state) => state.nextAt <= now && isFree(state));
    const obstacles = await this.#findObstacles(candidates, options);
    const due = candidates.flatMap((state, at) => {
      const plan = obstacles[at] ?? this.#plan(state, now);
      if (typeof plan !== 'string') return plan;
      outcomes.set(state.id, { kind: 'refused', reason: plan });
      return [];
    });
    if (due.length > 0) await this.#commit(due, outcomes, options);
    return outcomes;
  }

  /** Returns why each schedule cannot add a job now. The server would accept a job for a blocked group. */
  async #findObstacles(
    states: readonly ScheduleState[],
    options: CallOptions,
  ): Promise<readonly (string | undefined)[]> {
    const { deps, keys, prefix } = this.#store;
    const groupIds = states.flatMap(({ schedule }) => schedule.groupId ?? []);
    const read = deps.txn().then(...groupIds.map((groupId) => get(keys.heads + groupId)));
    const heads = groupIds.length === 0 ? [] : (await read.commit(options)).results;
    const blocked = groupIds.filter((_, at) => (prefix + (heads[at]?.text() ?? '')).startsWith(keys.dead));
    return states.map(({ schedule: { groupId, maxDepth }, queueDepth }) => {
      if (queueDepth >= maxDepth) return `the queue has reached its maxDepth of ${maxDepth}`;
      const isBlocked = groupId !== undefined && blocked.includes(groupId);
      return isBlocked ? `a dead letter blocks the group ${JSON.stringify(groupOfId(groupId))}` : undefined;
    });
  }

  /** Adds only the latest of the times that have passed. Returns the error's message if this process cannot use the timing. */
  #plan(state: ScheduleState, now: number): Due | string {
    const store = this.#store;
    try {
      const { lastAt, nextAt } = this.#timesOf(state, now);
      const { op } = jobOf(store, state, lastAt, 'due');
      return { state, nextAt, ops: [...storeOps(store, state.id, { ...state.schedule, lastAt }, nextAt), op] };
    } catch (error) {
      if (isQuorateError(error, 'INVALID_ARGUMENT')) return messageOf(error);
      throw error;
    }
  }

  /** Many schedules are due together because they share a rule, whose evaluation costs more than the transaction. */
  #timesOf({ schedule: { timing }, nextAt: dueAt }: ScheduleState, now: number): DueTimes {
    const key = JSON.stringify([timing, dueAt]);
    const known = this.#times.get(key);
    if (known !== undefined && known.lastAt <= now && now < known.nextAt) return known;
    const slots = timingSlots(timingIn(timing), this.#parse);
    const lastAt = slots.newest(dueAt, now) ?? dueAt;
    const times = { lastAt, nextAt: slots.next(lastAt) ?? NEVER };
    this.#times.set(key, times);
    return times;
  }

  /** One schedule can fail a shared transaction, so each is then tried alone. */
  async #commit(due: readonly Due[], outcomes: Map<string, Outcome>, options: CallOptions): Promise<void> {
    const failure = await this.#tryCommit(due, options);
    if (failure !== undefined && due.length > 1) {
      await Promise.all(due.map((one) => this.#commit([one], outcomes, options)));
      return;
    }
    for (const { state, nextAt } of due) outcomes.set(state.id, failure ?? { kind: 'next', at: nextAt });
  }

  async #tryCommit(due: readonly Due[], options: CallOptions): Promise<Outcome | undefined> {
    const store = this.#store;
    const txn = store.deps
      .txn()
      .if(...due.flatMap(({ state }) => isAsRead(store, state)))
      .then(...due.flatMap(({ ops }) => ops));
    try {
      return (await txn.commit(options)).ok ? undefined : { kind: 'conflict' };
    } catch (error) {
      const isRefusal = isQuorateError(error) && error.outcome === 'notApplied' && !isUnavailable(error);
      if (!isRefusal || options.signal?.aborted === true) throw error;
      return { kind: 'refused', reason: messageOf(error) };
    }
  }
}
