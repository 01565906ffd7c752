/** Computes when the slots (scheduled times) of a schedule are due, and how late their runs may start. */
import { createHash } from 'node:crypto';
import { slotText } from '../../../common/recipes/schedule-keys.ts';
import type { Slots } from './slots.ts';
import type { Spec } from './spec.ts';

/**
 * A run may start up to this late even if a newer run is due, unless `startWithin` is shorter. Otherwise, under a
 * frequent rule, each run could be skipped in favor of the next one.
 */
export const LATE_MS = 10_000;

export class Calendar {
  readonly #name: string;
  readonly #spec: Spec;
  readonly #slots: Slots;
  readonly #triggered: number | undefined;

  constructor(name: string, spec: Spec, slots: Slots, triggered?: number) {
    this.#name = name;
    this.#spec = spec;
    this.#slots = slots;
    this.#triggered = triggered;
  }

  /** Returns this calendar with one extra scheduled time for a manually triggered run. */
  withTriggered(triggered: number | undefined): Calendar {
    return triggered === undefined ? this : new Calendar(this.#name, this.#spec, this.#slots, triggered);
  }

  next(after: number): number | undefined {
    const next = this.#slots.next(after);
    const triggered = this.#triggered ?? -Infinity;
    return triggered > after && triggered < (next ?? Infinity) ? triggered : next;
  }

  /**
   * Returns when the run scheduled at `slot` is due: `slot` plus a jitter of up to `spread`. The jitter is the same on
   * all instances, and never reaches the next scheduled time.
   */
  dueAt(slot: number): number {
    const { spread } = this.#spec;
    if (spread === 0 || slot === this.#triggered) return slot;
    const gap = (this.#slots.next(slot) ?? Infinity) - slot;
    const hash = createHash('sha256')
      .update(`${this.#name} ${slotText(slot)}`)
      .digest();
    return slot + Math.floor((hash.readUInt32BE(0) / 2 ** 32) * Math.min(spread, gap));
  }

  /** Returns when the next run is due after `decided`, the last scheduled time handled. Infinity if there is none. */
  wakeAt(decided: number): number {
    const next = this.#slots.next(decided);
    const triggered = this.#triggered !== undefined && this.#triggered > decided ? this.#triggered : Infinity;
    return Math.min(triggered, next === undefined ? Infinity : this.dueAt(next));
  }

  /**
   * Returns whether the run scheduled at `slot` may still start. It must be at most `startWithin` late. If it is more
   * than LATE_MS late, the `missed` option decides: `all` allows it, `once` allows it until a newer run is due, and
   * `skip` does not.
   *
   * When retrying a run, pass as `decided` the newest scheduled time that was already handled. The retry is then
   * allowed, even with `skip`, until a run after `decided` is due. The runs between `slot` and `decided` do not prevent
   * it, because they were skipped for overlapping with the run that is being retried.
   *
   * `waitedMs` is the time that the run has waited for an earlier callback. It counts only toward `startWithin`.
   */
  isInTime(slot: number, now: number, decided?: number, waitedMs = 0): boolean {
    const { missed, startWithin } = this.#spec;
    const lateMs = now - this.dueAt(slot);
    if (lateMs > startWithin) return false;
    const isMissed = lateMs > LATE_MS + waitedMs;
    const runsAllMissed = typeof missed === 'object';
    if (!isMissed || runsAllMissed) return true;
    const isRetry = decided !== undefined;
    const next = this.#slots.next(isRetry ? Math.max(slot, decided) : slot);
    const isNewestDue = next === undefined || this.dueAt(next) > now;
    return isNewestDue && (missed === 'once' || isRetry);
  }

  /**
   * Returns the newest due scheduled time after `decided` (the last one handled), and in `inTime` the due times whose
   * runs may still start, in ascending order. Returns undefined if none is due.
   */
  due(decided: number, now: number): { readonly newest: number; readonly inTime: readonly number[] } | undefined {
    const triggered =
      this.#triggered !== undefined && this.#triggered > decided && this.#triggered <= now
        ? this.#triggered
        : undefined;
    let newest = this.#slots.newest(decided, now);
    // A scheduled run is due only after its jitter (`spread`). If the newest is still delayed, use the one before it,
    // unless a manual run was triggered later: starting the manual run first would skip the delayed one.
    if (newest !== undefined && this.dueAt(newest) > now && (triggered === undefined || triggered < newest)) {
      newest = this.#slots.newest(decided, newest - 1);
    }
    if (newest === undefined && triggered === undefined) return undefined;
    const { missed } = this.#spec;
    const count = typeof missed === 'object' ? missed.all : 1;
    const inTime: number[] = [];
    let slot: number | undefined = newest;
    while (slot !== undefined && inTime.length < count && this.isInTime(slot, now)) {
      inTime.unshift(slot);
      slot = this.#slots.newest(decided, slot - 1);
    }
    // A manually triggered run is added to the runs that the cron rule schedules. Neither replaces the other.
    if (triggered !== undefined && triggered !== newest && this.isInTime(triggered, now)) inTime.push(triggered);
    return { newest: Math.max(newest ?? 0, triggered ?? 0), inTime: inTime.sort((a, b) => a - b) };
  }
}
