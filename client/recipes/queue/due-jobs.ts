/** Adds the jobs of due schedules. One transaction adds a job and moves its schedule on, so a due time adds at most one. */
import { groupOfId } from '../../../common/recipes/queue-groups.ts';
import { get, type Op } from '../../api/txn.ts';
import type { CallOptions } from '../../calls/caller.ts';
import { isQuorateError, isUnavailable, messageOf } from '../../core/quorate-error.ts';
import { BoundedMap } from '../../lib/bounded-map.ts';
import type { ParseRule } from '../cron/rule-parser.ts';
import { timingIn, timingSlots } from '../cron/timing.ts';
import { BATCH_OPS } from '../workers/worker.ts';
import type { QueueStore } from './queue-store.ts';
import { isAsRead, isBusy, jobOf, readSchedules, type ScheduleState, storeOps } from './schedule-state.ts';
import { dropSurplus } from './surplus-dead-letters.ts';

/** The schedules that share a transaction. Each takes three conditions and three operations. */
export const BATCH_SCHEDULES = Math.floor(BATCH_OPS / 3);
const CACHED_TIMINGS_MAX = 1_000;
/** The next due time of a rule that has no further one. */
const NEVER = Number.MAX_SAFE_INTEGER;

export type Outcome =
  /** The schedule has added its job, or is not due. */
  | { readonly kind: 'next'; readonly at: number }
  /** The schedule has an unfinished job. */
  | { readonly kind: 'waitsForJob' }
  | { readonly kind: 'refused'; readonly reason: string }
  /** The schedule or its jobs have changed since the read. */
  | { readonly kind: 'conflict' };

/** A schedule whose job can be added. */
interface Due {
  readonly kind: 'due';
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
    for (const { id, nextAt } of states)
      outcomes.set(id, nextAt > now ? { kind: 'next', at: nextAt } : { kind: 'waitsForJob' });
    const candidates = states.filter((state) => state.nextAt <= now && !isBusy(state));
    const blocked = await this.#findBlockedGroups(candidates, options);
    const due: Due[] = [];
    const prepare = async (state: ScheduleState): Promise<void> => {
      const plan = (await this.#findObstacle(state, blocked, options)) ?? this.#plan(state, now);
      if (plan.kind === 'due') due.push(plan);
      else outcomes.set(state.id, plan);
    };
    await Promise.all(candidates.map(prepare));
    if (due.length > 0) await this.#commit(due, outcomes, options);
    return outcomes;
  }

  /** The server would accept a job for a blocked group. */
  async #findBlockedGroups(states: readonly ScheduleState[], options: CallOptions): Promise<readonly string[]> {
    const { deps, keys, prefix } = this.#store;
    const groupIds = states.flatMap(({ schedule }) => schedule.groupId ?? []);
    const read = deps.txn().then(...groupIds.map((groupId) => get(keys.heads + groupId)));
    const heads = groupIds.length === 0 ? [] : (await read.commit(options)).results;
    return groupIds.filter((_, at) => (prefix + (heads[at]?.text() ?? '')).startsWith(keys.dead));
  }

  /** Drops the schedule's surplus dead letters, and returns why it cannot add a job in this try. */
  async #findObstacle(
    state: ScheduleState,
    blocked: readonly string[],
    options: CallOptions,
  ): Promise<Outcome | undefined> {
    const { groupId, maxDepth } = state.schedule;
    if (groupId !== undefined && blocked.includes(groupId))
      return { kind: 'refused', reason: `a dead letter blocks the group ${JSON.stringify(groupOfId(groupId))}` };
    try {
      if (await dropSurplus(this.#store, state, options)) return { kind: 'conflict' };
    } catch (error) {
      return refusalOf(error, options);
    }
    if (state.queueDepth < maxDepth) return undefined;
    return { kind: 'refused', reason: `the queue has reached its maxDepth of ${maxDepth}` };
  }

  /** Adds only the latest of the times that have passed. Refuses a timing that this process cannot use. */
  #plan(state: ScheduleState, now: number): Due | Outcome {
    const store = this.#store;
    try {
      const { lastAt, nextAt } = this.#timesOf(state, now);
      const { op } = jobOf(store, state, lastAt, 'due');
      const ops = [...storeOps(store, state.id, { ...state.schedule, lastAt }, nextAt), op];
      return { kind: 'due', state, nextAt, ops };
    } catch (error) {
      if (isQuorateError(error, 'INVALID_ARGUMENT')) return { kind: 'refused', reason: messageOf(error) };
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
      return refusalOf(error, options);
    }
  }
}

/** Throws `error` again, unless it concerns only the schedules of its request. */
function refusalOf(error: unknown, { signal }: CallOptions): Outcome {
  const isRefusal = isQuorateError(error) && error.outcome === 'notApplied' && !isUnavailable(error);
  if (!isRefusal || signal?.aborted === true) throw error;
  return { kind: 'refused', reason: messageOf(error) };
}
