/** Preserves, across a rule change, the pending slots that match both the old and the new rule. */
import type { StoredSpec } from './records.js';
import type { Slots } from './slots.js';
import { MISSED_MAX } from './spec.js';

/** Bounds the search: two frequent rules may have no slot in common during a long downtime. */
const SEARCH_STEPS_MAX = 2_000;

/** The slots of a stored schedule: those carried over from earlier rules, then those of its own rule after `since`. */
export function slotsInForce(rule: Slots, { since, carried }: Pick<StoredSpec, 'since' | 'carried'>): Slots {
  return {
    next: (after) => carried.find((slot) => slot > after) ?? rule.next(Math.max(after, since)),
    newest: (after, until) =>
      rule.newest(Math.max(after, since), until) ?? carried.findLast((slot) => slot > after && slot <= until),
  };
}

/** Returns the newest slots in `(after, until]` that both schedules contain, in ascending order. */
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
