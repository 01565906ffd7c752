/** Preserves, across a change of the cron rule, the pending runs whose times match both the old and the new rule. */
import type { Slots } from './slots.ts';
import { MISSED_MAX, type StoredSpec } from './spec.ts';

/** Bounds the search for scheduled times that two cron rules share: during a long downtime there may be none. */
const SEARCH_STEPS_MAX = 2_000;

/**
 * Returns the run times of a schedule whose cron rule may have changed: first the times that were `carried` over from
 * earlier rules, then the times of the current `rule` that are later than `since`.
 */
export function slotsInForce(rule: Slots, { since, carried }: Pick<StoredSpec, 'since' | 'carried'>): Slots {
  return {
    next: (after) => carried.find((slot) => slot > after) ?? rule.next(Math.max(after, since)),
    newest: (after, until) =>
      rule.newest(Math.max(after, since), until) ?? carried.findLast((slot) => slot > after && slot <= until),
  };
}

/**
 * Returns the scheduled times in `(after, until]` that both schedules contain, in ascending order. The search starts at
 * `until` and stops after MISSED_MAX matches or SEARCH_STEPS_MAX steps, so older times may be missing.
 */
export function commonSlots(a: Slots, b: Slots, after: number, until: number): readonly number[] {
  const common: number[] = [];
  let slot = a.newest(after, until);
  for (let step = 0; slot !== undefined && step < SEARCH_STEPS_MAX && common.length < MISSED_MAX; step += 1) {
    const other = b.newest(after, slot);
    if (other === undefined) break;
    if (other === slot) common.unshift(slot);
    slot = a.newest(after, other === slot ? slot - 1 : other);
  }
  return common;
}
