/**
 * Returns a schedule to the options of its latest live instance when no live instance has the stored ones (adr/0067).
 * The instances with other options count the time in the key `unused`, and an instance with the stored options deletes it.
 */
import type { ScheduleKeys } from '../../../common/recipes/schedule-keys.ts';
import { lastFrom, type Unused, UNUSED_MS, unusedFrom } from '../../../common/recipes/schedule-records.ts';
import { cmp, put } from '../../api/txn.ts';
import { isUnavailable } from '../../core/quorate-error.ts';
import type { KeyValue } from '../../wire/key-value.ts';
import { Calendar } from './calendar.ts';
import type { CronDeps } from './cron-deps.ts';
import { isSame, NEVER, pendingInBoth, register, type Registration } from './registration.ts';
import { type Spec, type StoredSpec, storedSpecFrom } from './spec.ts';
import { timingSlots } from './timing.ts';

/** Each write waits up to this much longer, so that the first one cancels the writes of the other instances. */
const JITTER_MS = 10_000;
/** How long the key must be unchanged before an instance writes it. The gaps cover the jitter, so the latest instance wins. */
const QUIET_MS = { later: 10_000, same: 25_000, earlier: 40_000, absent: 50_000 } as const;
/** A write that takes longer has met an outage, so the wait before it does not count. */
const WRITE_MS = 5_000;

type Entries = ReadonlyMap<string, KeyValue>;

interface Plan {
  /** On the monotonic clock. */
  readonly at: number;
  readonly write: (signal: AbortSignal, entries: Entries) => Promise<unknown>;
}

export class UnusedOptions {
  readonly #deps: CronDeps;
  readonly #name: string;
  readonly #keys: ScheduleKeys;
  readonly #registration: Registration;
  /** The revisions of the two keys from which `#plan` was made. Undefined before the first step. */
  #basis: string | undefined;
  #plan: Plan | undefined;

  constructor(deps: CronDeps, name: string, keys: ScheduleKeys, registration: Registration) {
    this.#deps = deps;
    this.#name = name;
    this.#keys = keys;
    this.#registration = registration;
  }

  /** Returns the milliseconds until the next step. `registeredAt` is the revision of this instance's registration. */
  async step(entries: Entries, registeredAt: number, signal: AbortSignal): Promise<number> {
    const [specEntry, entry] = [entries.get(this.#keys.spec), entries.get(this.#keys.unused)];
    const basis = `${specEntry?.modRevision} ${entry?.modRevision}`;
    if (basis !== this.#basis) this.#plan = specEntry && this.#planFor(specEntry, entry, registeredAt);
    this.#basis = basis;
    if (this.#plan === undefined) return Infinity;
    const waitMs = this.#plan.at - this.#deps.clock.now();
    if (waitMs > 0) return waitMs;
    // The next step makes a new plan, so a failed write starts its wait again.
    this.#basis = '';
    try {
      await this.#plan.write(signal, entries);
    } catch (error) {
      if (!isUnavailable(error)) throw error;
    }
    return 0;
  }

  #planFor(specEntry: KeyValue, entry: KeyValue | undefined, registeredAt: number): Plan | undefined {
    const { clock, random, kv, txn, logger } = this.#deps;
    const keys = this.#keys;
    const { spec: own } = this.#registration;
    const stored = storedSpecFrom(specEntry.text());
    if (stored === undefined) return undefined;
    const record = unusedFrom(entry?.text() ?? '');
    if (isSame(stored, own)) {
      if (record === undefined) return undefined;
      // A new instance does not wait, because it may end soon.
      const at = clock.now() + (this.#basis === undefined ? 0 : random.below(JITTER_MS));
      return { at, write: (signal) => kv.delete(keys.unused, { signal, timeout: WRITE_MS }) };
    }
    const isOutranked = stored.version > own.version;
    if (!isOutranked && stored.isRevocable !== true) return undefined;
    const unused = (entry?.modRevision ?? NEVER) > specEntry.modRevision ? record : undefined;
    const isOver = unused !== undefined && unused.ms >= UNUSED_MS;
    // The key now has all that `doctor` needs.
    if (isOver && isOutranked && unused.version < stored.version) return undefined;
    const rank = { version: own.version, registeredAt };
    const order = orderOf(rank, unused);
    const waitMs = QUIET_MS[order] + random.below(JITTER_MS);
    const at = clock.now() + waitMs;
    const revisions = { spec: specEntry.modRevision, unused: entry?.modRevision ?? NEVER };
    if (isOver && !isOutranked && order === 'same') {
      const write = async (signal: AbortSignal, entries: Entries): Promise<void> => {
        if (this.#wouldSkipRun(stored, entries)) return;
        const { isWritten } = await register(this.#deps, keys, { ...this.#registration, replaces: revisions }, signal);
        const what = 'returns to the options of this instance, because no live instance has the stored ones';
        if (isWritten) logger.warn(`schedule ${JSON.stringify(this.#name)} ${what}`, own);
      };
      return { at, write };
    }
    const next: Unused = { ...rank, ms: unused === undefined ? 0 : unused.ms + waitMs };
    const count = txn()
      .if(cmp(keys.spec).modRevision.equals(revisions.spec), cmp(keys.unused).modRevision.equals(revisions.unused))
      .then(put(keys.unused, JSON.stringify(next)));
    return { at, write: (signal) => count.commit({ signal, timeout: WRITE_MS }) };
  }

  /** Whether a pending run of both rules is in time only under the stored options, as after a longer `spread`. */
  #wouldSkipRun(stored: StoredSpec, entries: Entries): boolean {
    const { spec: own, parse } = this.#registration;
    const now = this.#registration.now();
    const decided = lastFrom(entries.get(this.#keys.last)?.text() ?? '')?.slot ?? now;
    const slot = pendingInBoth(stored, timingSlots(own, parse), parse, decided, now).at(-1);
    if (slot === undefined) return false;
    const isInTime = (spec: Spec, at: number): boolean =>
      new Calendar(this.#name, spec, timingSlots(spec, parse)).isInTime(slot, at);
    return isInTime(stored, now) && !isInTime(own, now + WRITE_MS);
  }
}

/** Compares this instance with the one that has written the key. A higher version counts as later. */
function orderOf(own: Omit<Unused, 'ms'>, writer: Unused | undefined): keyof typeof QUIET_MS {
  if (writer === undefined) return 'absent';
  const lead = own.version - writer.version || own.registeredAt - writer.registeredAt;
  if (lead === 0) return 'same';
  return lead > 0 ? 'later' : 'earlier';
}
