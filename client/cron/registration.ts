/** Tells the cluster what a schedule is. The latest registration counts, for every instance. */
import { cmp, get, put } from '../api/txn.js';
import { revision } from '../core/ids.js';
import { isQuorateError } from '../core/quorate-error.js';
import { untilAnswered } from '../grant/retry.js';
import type { CronPorts } from './cron-ports.js';
import { ruleSlots } from './crontab.js';
import { checkUnoccupied } from './ownership.js';
import { lastFrom, lastText, specText, type StoredSpec, storedSpecFrom } from './records.js';
import { commonSlots, slotsInForce } from './rule-change.js';
import type { ParseRule } from './rule-parser.js';
import { type ScheduleKeys, slotIn, slotText } from './schedule-keys.js';
import type { Slots } from './slots.js';
import { type Spec, specFrom } from './spec.js';

/** Of a key that does not exist. */
const NEVER = revision(0);

export interface Registration {
  readonly spec: Spec;
  /** Of this instance: it goes first. */
  readonly claim: string;
  /** No slot before that is made up for, unless the schedule is there already. */
  readonly now: () => number;
  readonly parse: ParseRule;
}

/** Waits until the cluster answers. */
export async function register(
  ports: CronPorts,
  keys: ScheduleKeys,
  { spec, claim, now, parse }: Registration,
  signal: AbortSignal,
): Promise<void> {
  for (;;) {
    const look = ports.txn().then(get(keys.spec), get(keys.last), get(keys.asked));
    const { results } = await untilAnswered(ports, { signal }, (options) => look.commit(options));
    const [specEntry = null, lastEntry = null, askedEntry = null] = results;
    checkUnoccupied(specEntry, lastEntry, askedEntry);
    const stored = storedSpecFrom(specEntry?.text() ?? '');
    const last = lastFrom(lastEntry?.text() ?? '');
    const isKnown = stored !== undefined && (isSame(stored, spec) || stored.version > spec.version);
    if (isKnown && last !== undefined) return;
    // Not before the first answer: the time of the members comes with it.
    const asOf = now();
    // Another option is no other rule: what it has named and nobody has run yet is still to be made up for.
    const isSameRule =
      stored?.rule === spec.rule && stored.timezone === spec.timezone && stored.dayFields === spec.dayFields;
    const since = isSameRule ? stored.since : asOf;
    const { slot } = last ?? { slot: asOf };
    const rule = ruleSlots(spec, parse);
    const carried = isSameRule ? stored.carried : pendingInBoth(stored, rule, parse, slot, asOf);
    const next = slotsInForce(rule, { since, carried }).next(slot);
    const standing = lastText({ slot, claim: last?.claim ?? claim, next });
    // A run that was asked for is not forgotten with the rule.
    const isAsked = (slotIn(askedEntry?.text() ?? '') ?? 0) > slot;
    const txn = ports
      .txn()
      .if(
        cmp(keys.spec).modRevision.equals(specEntry?.modRevision ?? NEVER),
        cmp(keys.last).modRevision.equals(lastEntry?.modRevision ?? NEVER),
      )
      .then(
        put(keys.last, standing),
        ...(isKnown ? [] : [put(keys.spec, specText({ ...spec, since, carried }))]),
        ...(isAsked && !isKnown && !isSameRule ? [put(keys.asked, slotText(since + 1))] : []),
      );
    if ((await untilAnswered(ports, { signal }, (options) => txn.commit(options))).ok) return;
  }
}

function pendingInBoth(
  old: StoredSpec | undefined,
  rule: Slots,
  parse: ParseRule,
  decided: number,
  now: number,
): readonly number[] {
  if (old === undefined) return [];
  try {
    return commonSlots(slotsInForce(ruleSlots(old, parse), old), rule, decided, now);
  } catch (error) {
    // An invalid stored rule names no slots, and must not block its own replacement.
    if (isQuorateError(error, 'INVALID_ARGUMENT')) return [];
    throw error;
  }
}

/** Whether the two ask for the same. */
export function isSame(a: Spec, b: Spec): boolean {
  return JSON.stringify(specFrom(a)) === JSON.stringify(specFrom(b));
}
