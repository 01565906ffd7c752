/** Stores the timing and options of a schedule in the cluster. All instances follow the stored version. */
import { type ScheduleKeys, slotIn, slotText } from '../../../common/recipes/schedule-keys.ts';
import { lastFrom, lastText } from '../../../common/recipes/schedule-records.ts';
import { cmp, get, put } from '../../api/txn.ts';
import { type Revision, revision } from '../../core/ids.ts';
import { isQuorateError } from '../../core/quorate-error.ts';
import { commitWithRetries, withRetries } from '../runtime/retry.ts';
import type { CronDeps } from './cron-deps.ts';
import { findGrammarError } from './crontab.ts';
import { checkUnoccupied } from './ownership.ts';
import { commonSlots, slotsInForce } from './rule-change.ts';
import type { ParseRule } from './rule-parser.ts';
import type { Slots } from './slots.ts';
import { type Spec, specFrom, specText, type StoredSpec, storedSpecFrom } from './spec.ts';
import { isSameTiming, timingSlots } from './timing.ts';

/** The `modRevision` of a key that does not exist. */
export const NEVER = revision(0);

export interface Registration {
  readonly spec: Spec;
  /** The claim ID to store in a new schedule's `last` key, so that this instance skips the delay for the first run. */
  readonly claim: string;
  /** Returns the current time. A new schedule does not catch up on runs that were due earlier. */
  readonly now: () => number;
  readonly parse: ParseRule;
  /** For replacing unused options: the revisions that the keys `spec` and `unused` must still have. */
  readonly replaces?: { readonly spec: Revision; readonly unused: Revision };
}

/**
 * Returns whether a schedule has `rule`, or has lost it only because it was unused. Retries through outages, so that an
 * outage cannot fail the start of an instance.
 */
export async function hasRule(deps: CronDeps, keys: ScheduleKeys, rule: string | undefined): Promise<boolean> {
  const entry = await withRetries(deps, {}, (attempt) => deps.kv.get(keys.spec, attempt));
  const stored = storedSpecFrom(entry?.text() ?? '');
  return stored?.rule === rule || stored?.formerRule === rule;
}

/** Stores the options, unless the stored ones are equal or have a higher `version`. Retries through outages. */
export async function register(
  deps: CronDeps,
  keys: ScheduleKeys,
  { spec, claim, now, parse, replaces }: Registration,
  signal: AbortSignal,
): Promise<{ readonly isWritten: boolean; readonly revision: Revision }> {
  for (;;) {
    const read = deps.txn().then(get(keys.spec), get(keys.last), get(keys.triggered), get(keys.unused));
    const { results, revision: readAt } = await commitWithRetries(deps, { signal }, read);
    const [specEntry = null, lastEntry = null, triggerEntry = null, unusedEntry = null] = results;
    const isOutdated =
      replaces !== undefined &&
      (specEntry?.modRevision !== replaces.spec || unusedEntry?.modRevision !== replaces.unused);
    if (isOutdated) return { isWritten: false, revision: readAt };
    checkUnoccupied(specEntry, lastEntry, triggerEntry);
    const stored = storedSpecFrom(specEntry?.text() ?? '');
    const last = lastFrom(lastEntry?.text() ?? '');
    const isKnown = stored !== undefined && (isSame(stored, spec) || stored.version > spec.version);
    if (isKnown && last !== undefined) return { isWritten: false, revision: readAt };
    // Call `now` only after the read above: it uses the member's clock, which is unknown until a response arrives.
    const asOf = now();
    // If the timing is unchanged, keep its registration time (`since`), so that its pending runs still happen.
    const keepsTiming = stored !== undefined && isSameTiming(stored, spec);
    const since = keepsTiming ? stored.since : asOf;
    const { slot } = last ?? { slot: asOf };
    const slots = timingSlots(spec, parse);
    const carried = keepsTiming ? stored.carried : pendingInBoth(stored, slots, parse, slot, asOf);
    const next = slotsInForce(slots, { since, carried }).next(slot);
    const newLast = lastText({ slot, claim: last?.claim ?? claim, next });
    // Whether a manually triggered run is still unclaimed. If the timing changes, the transaction below keeps that run.
    const isTriggered = (slotIn(triggerEntry?.text() ?? '') ?? 0) > slot;
    const formerRule =
      replaces && [stored?.formerRule, stored?.rule].find((rule) => findGrammarError(rule) !== undefined);
    const txn = deps
      .txn()
      .if(
        cmp(keys.spec).modRevision.equals(specEntry?.modRevision ?? NEVER),
        cmp(keys.last).modRevision.equals(lastEntry?.modRevision ?? NEVER),
        ...(replaces === undefined ? [] : [cmp(keys.unused).modRevision.equals(replaces.unused)]),
      )
      .then(
        put(keys.last, newLast),
        ...(isKnown ? [] : [put(keys.spec, specText({ ...spec, since, carried, isRevocable: true, formerRule }))]),
        ...(isTriggered && !isKnown && !keepsTiming ? [put(keys.triggered, slotText(since + 1))] : []),
      );
    const written = await commitWithRetries(deps, { signal }, txn);
    if (written.ok) return { isWritten: true, revision: written.revision };
  }
}

/** Returns the scheduled times in `(decided, now]` that the stored timing and `slots` share. */
export function pendingInBoth(
  old: StoredSpec | undefined,
  slots: Slots,
  parse: ParseRule,
  decided: number,
  now: number,
): readonly number[] {
  if (old === undefined) return [];
  try {
    return commonSlots(slotsInForce(timingSlots(old, parse), old), slots, decided, now);
  } catch (error) {
    // An invalid stored rule has no pending runs, and must not block its own replacement.
    if (isQuorateError(error, 'INVALID_ARGUMENT')) return [];
    throw error;
  }
}

/** Returns whether two specs have the same timing and options. */
export function isSame(a: Spec, b: Spec): boolean {
  return JSON.stringify(specFrom(a)) === JSON.stringify(specFrom(b));
}
