/** Stores, lists, triggers and removes the schedules of a queue, for applications and operators. */
import { groupOfId } from '../../../common/recipes/queue-groups.ts';
import { encodeSchedule, SCHEDULES_MAX, type StoredSchedule } from '../../../common/recipes/queue-schedules.ts';
import { cmp, get } from '../../api/txn.ts';
import type { CallOptions } from '../../calls/caller.ts';
import type { TimeLeft } from '../../calls/waiting.ts';
import { invalidArgument, isQuorateError, QuorateError } from '../../core/quorate-error.ts';
import { findGrammarError } from '../cron/crontab.ts';
import { commonSlots } from '../cron/rule-change.ts';
import type { ParseRule } from '../cron/rule-parser.ts';
import type { Slots } from '../cron/slots.ts';
import { isSameTiming, type Timing, timingIn, timingSlots } from '../cron/timing.ts';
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

/** A schedule that has passed the checks of its timing and its value. */
export type NewSchedule = Omit<StoredSchedule, 'lastAt'> & { readonly timing: Timing };

type Replaced = NonNullable<ReturnType<typeof scheduleIn>>;

export class QueueSchedules {
  readonly #store: QueueStore;

  constructor(store: QueueStore) {
    this.#store = store;
  }

  /** Creates or replaces a schedule, and returns its next due time. */
  async put(id: string, wanted: NewSchedule, parse: ParseRule, left: TimeLeft): Promise<number> {
    const store = this.#store;
    const { deps, keys } = store;
    const range = scheduleRange(store, id);
    const all = { prefix: keys.schedules };
    const grammarError = findGrammarError(wanted.timing.rule);
    for (;;) {
      const { entries, count } = await deps.kv.list(range, { ...left(), limit: 1 });
      const [kv] = entries;
      const old = kv && scheduleIn(store, kv);
      if (grammarError !== undefined && old?.schedule.timing.rule !== wanted.timing.rule) throw grammarError;
      const schedule = { ...wanted, lastAt: old?.schedule.lastAt ?? 0 };
      if (old !== undefined && encodeSchedule(schedule).equals(old.kv.value)) return old.nextAt;
      if (kv === undefined) await this.#checkRoom(left());
      const nextAt = nextAfterEdit(old, wanted.timing, parse, this.#now());
      const keyCondition = kv === undefined ? cmp(all).count.lessThan(SCHEDULES_MAX) : isUnchanged(kv);
      // `dispatch` needs the feature level of groups, so a cluster that lacks it refuses now, and not at the due time.
      const ops = [
        ...storeOps(store, id, schedule, nextAt),
        ...(wanted.groupId === undefined ? [] : [store.dispatch({})]),
      ];
      const txn = deps
        .txn()
        .if(cmp(range).count.equals(count), keyCondition)
        .then(...ops);
      if ((await txn.commit(left())).ok) return nextAt;
    }
  }

  /** Returns false if there is no such schedule. */
  async delete(id: string, options: CallOptions): Promise<boolean> {
    const { deleted } = await this.#store.deps.kv.delete(scheduleRange(this.#store, id), options);
    return deleted > 0;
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

  /** Rejects if the queue has no room for a new schedule. */
  async #checkRoom(options: CallOptions): Promise<void> {
    const { deps, keys, label } = this.#store;
    const read = deps.txn().then(get({ prefix: keys.schedules }, { countOnly: true }));
    const [schedules] = (await read.commit(options)).results;
    if ((schedules?.count ?? 0) >= SCHEDULES_MAX)
      throw new QuorateError('QUEUE_FULL', { detail: `${label} has ${SCHEDULES_MAX} schedules, which is the limit` });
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
