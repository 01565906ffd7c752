/** Stores, lists, triggers and removes the schedules of a queue, for applications and operators. */
import { groupOfId } from '../../../common/recipes/queue-groups.ts';
import { encodeSchedule, SCHEDULES_MAX, type StoredSchedule } from '../../../common/recipes/queue-schedules.ts';
import type { Planned, ReadRange } from '../../api/planned-ops.ts';
import { cmp, type Condition, del, get, Op } from '../../api/txn.ts';
import type { CallOptions } from '../../calls/caller.ts';
import type { TimeLeft } from '../../calls/waiting.ts';
import { checkObject } from '../../core/argument-types.ts';
import { checkOptions } from '../../core/option-names.ts';
import { invalidArgument, isQuorateError, QuorateError } from '../../core/quorate-error.ts';
import type { DeleteResult } from '../../wire/kv-responses.ts';
import { findGrammarError } from '../cron/crontab.ts';
import { commonSlots } from '../cron/rule-change.ts';
import { loadParser, type ParseRule } from '../cron/rule-parser.ts';
import type { Slots } from '../cron/slots.ts';
import { isSameTiming, newTiming, type Timing, TIMING_OPTIONS, timingIn, timingSlots } from '../cron/timing.ts';
import { isUnchanged } from './queue-jobs.ts';
import type { QueueStore } from './queue-store.ts';
import { isAsRead, isBusy, jobOf, readSchedules, scheduleIn, scheduleRange, storeOps } from './schedule-state.ts';

/** A schedule of a queue, with either `every` or the fields of a rule. */
export type QueueSchedule<Value> = Timing & {
  readonly id: string;
  /** Absent if its jobs have no group. */
  readonly group?: string;
  /** The value of its jobs. Undefined if the queue's schema rejects the stored value. */
  readonly value: Value | undefined;
  /** The next due time. It is in the past while the schedule is postponed, or the queue has no consumer. */
  readonly next: Date;
};

/** A schedule that has passed the checks of its ID, its timing (`checkedTiming`) and its value. */
export type NewSchedule = Omit<StoredSchedule, 'lastAt'> & { readonly id: string; readonly timing: Timing };

type Replaced = NonNullable<ReturnType<typeof scheduleIn>>;

/** How to store one schedule, as long as `premises` hold. */
interface Edit {
  readonly isNew: boolean;
  readonly premises: readonly Condition[];
  /** Empty if the stored schedule is the wanted one. */
  readonly ops: readonly Op<unknown>[];
  readonly result: { readonly next: Date };
}

/** Returns the timing to store for an argument of `method`, or rejects with INVALID_ARGUMENT. */
export async function checkedTiming(method: string, timing: Timing): Promise<Timing> {
  checkObject("a schedule needs a timing such as { rule: '0 3 * * *', timezone: 'UTC' } or { every: 60_000 }", timing);
  checkOptions(method, timing, TIMING_OPTIONS);
  return newTiming(timing, await loadParser());
}

export class QueueSchedules {
  readonly #store: QueueStore;

  constructor(store: QueueStore) {
    this.#store = store;
  }

  /** Creates or replaces a schedule. Unlike a transaction with `putOp`, it sends no write for an unchanged schedule. */
  async put(wanted: NewSchedule, left: TimeLeft): Promise<Edit['result']> {
    const { deps } = this.#store;
    const read: ReadRange = async (range, fields) =>
      (await deps.txn().then(get(range, fields)).commit(left())).results[0];
    for (;;) {
      const { premises, steps } = await this.#plan([wanted], read);
      const { ops, result } = steps[0] as Edit;
      if (ops.length === 0) return result;
      const txn = deps
        .txn()
        .if(...premises)
        .then(...ops);
      if ((await txn.commit(left())).ok) return result;
    }
  }

  /** Returns the operation that creates or replaces a schedule. Each commit reads the stored schedule. */
  putOp(wanted: NewSchedule): Op<Edit['result']> {
    const range = scheduleRange(this.#store, wanted.id);
    const planned: Planned<NewSchedule> = {
      group: this.#store.prefix,
      prefix: range.prefix,
      change: wanted,
      plan: (changes, read) => this.#plan(changes, read),
    };
    return Object.assign(new Op<Edit['result']>(get(range).wire), { planned });
  }

  /** Rejects a timing that a new schedule cannot have. It sends no request. */
  async checkNew(timing: Timing): Promise<void> {
    const grammarError = findGrammarError(timing.rule);
    if (grammarError !== undefined) throw grammarError;
    nextAfterEdit(undefined, timing, await loadParser(), this.#now());
  }

  /** Returns false if there is no such schedule. */
  async delete(id: string, options: CallOptions): Promise<boolean> {
    const { deleted } = await this.#store.deps.kv.delete(scheduleRange(this.#store, id), options);
    return deleted > 0;
  }

  deleteOp(id: string): Op<DeleteResult> {
    return del(scheduleRange(this.#store, id));
  }

  async *list<Value>(
    decode: (payload: Buffer, id: string) => Promise<Value>,
    options: CallOptions,
  ): AsyncGenerator<QueueSchedule<Value>, void, undefined> {
    const store = this.#store;
    for await (const kv of store.deps.kv.scan({ prefix: store.keys.schedules }, options)) {
      const found = scheduleIn(store, kv);
      if (found === undefined) continue;
      const { timing, groupId, payload } = found.schedule;
      yield {
        id: found.id,
        ...(timing as Timing),
        ...(groupId !== undefined && { group: groupOfId(groupId) }),
        value: await decode(payload, found.id).catch(() => undefined),
        next: new Date(found.nextAt),
      };
    }
  }

  /** Adds a job now. Returns its ID, or undefined if an earlier job of the schedule waits or runs. */
  async trigger(id: string, left: TimeLeft): Promise<string | undefined> {
    const store = this.#store;
    for (let at = 0; ;) {
      const [state] = await readSchedules(store, [id], left());
      if (state === undefined)
        throw new QuorateError('KEY_NOT_FOUND', { detail: `${store.label} has no schedule ${JSON.stringify(id)}` });
      if (isBusy(state)) return undefined;
      // A dead letter can have the ID of this millisecond.
      at = Math.max(at + 1, Math.floor(this.#now()));
      const job = jobOf(store, state, at, 'triggered');
      const txn = store.deps
        .txn()
        .if(...isAsRead(store, state))
        .then(job.op);
      if ((await txn.commit(left())).results[0]?.ok === true) return job.id;
    }
  }

  /** No consumer is ahead of the members' clock, so a schedule that is deleted and stored again repeats no due time. */
  #now(): number {
    const { memberWallTime, clock } = this.#store.deps;
    return memberWallTime() ?? clock.wallTime();
  }

  /** Rejects if the queue has no room for those of the schedules that are new. */
  async #plan(
    wanted: readonly NewSchedule[],
    read: ReadRange,
  ): Promise<{ readonly premises: readonly Condition[]; readonly steps: readonly Edit[] }> {
    const { keys, label } = this.#store;
    const steps = await Promise.all(wanted.map((schedule) => this.#planEdit(schedule, read)));
    const premises = steps.flatMap((step) => step.premises);
    const added = steps.filter(({ isNew }) => isNew).length;
    if (added === 0) return { premises, steps };
    const all = { prefix: keys.schedules };
    const { count } = await read(all, { countOnly: true });
    if (count + added > SCHEDULES_MAX)
      throw new QuorateError('QUEUE_FULL', {
        detail: `${label} has ${count} schedules, and the limit is ${SCHEDULES_MAX}`,
      });
    return { premises: [...premises, cmp(all).count.lessThan(SCHEDULES_MAX - added + 1)], steps };
  }

  async #planEdit({ id, ...wanted }: NewSchedule, read: ReadRange): Promise<Edit> {
    const store = this.#store;
    const range = scheduleRange(store, id);
    const { entries, count } = await read(range, { limit: 1 });
    const [kv] = entries;
    const old = kv && scheduleIn(store, kv);
    const grammarError = findGrammarError(wanted.timing.rule);
    if (grammarError !== undefined && old?.schedule.timing.rule !== wanted.timing.rule) throw grammarError;
    const isNew = kv === undefined;
    const premises = [cmp(range).count.equals(count), ...(isNew ? [] : [isUnchanged(kv)])];
    const schedule = { ...wanted, lastAt: old?.schedule.lastAt ?? 0 };
    if (old !== undefined && encodeSchedule(schedule).equals(old.kv.value))
      return { isNew, premises, ops: [], result: { next: new Date(old.nextAt) } };
    const nextAt = nextAfterEdit(old, wanted.timing, await loadParser(), this.#now());
    // `dispatch` needs the feature level of groups, so a cluster that lacks it refuses now, and not at the due time.
    const ops = [
      ...storeOps(store, id, schedule, nextAt),
      ...(wanted.groupId === undefined ? [] : [store.dispatch({})]),
    ];
    return { isNew, premises, ops, result: { next: new Date(nextAt) } };
  }
}

/** A due time that has passed without its job stays due, if the new timing has it too. */
function nextAfterEdit(old: Replaced | undefined, timing: Timing, parse: ParseRule, now: number): number {
  if (old !== undefined && isSameTiming(old.schedule.timing, timing)) return old.nextAt;
  const slots = timingSlots(timing, parse);
  const pending = old === undefined ? undefined : pendingInBoth(old, slots, parse, now);
  const nextAt = pending ?? slots.next(Math.max(now, old?.schedule.lastAt ?? 0));
  if (nextAt === undefined) throw invalidArgument(`the rule ${JSON.stringify(timing.rule)} is never due`);
  return nextAt;
}

function pendingInBoth(
  { schedule, nextAt }: Replaced,
  slots: Slots,
  parse: ParseRule,
  now: number,
): number | undefined {
  try {
    return commonSlots(timingSlots(timingIn(schedule.timing), parse), slots, nextAt - 1, now).at(-1);
  } catch (error) {
    // An invalid stored rule must not block its own replacement.
    if (isQuorateError(error, 'INVALID_ARGUMENT')) return undefined;
    throw error;
  }
}
