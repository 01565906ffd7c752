/**
 * A claim assigns slots (scheduled times) of a schedule to one instance. One transaction advances the schedule's `last`
 * key to the newest of them, so later claims for the same or older slots fail. A resent transaction recognizes its
 * claim ID in `last`, so a lost response does not lose the slots.
 */
import { type ScheduleKeys, slotOfKey, slotText } from '../../../common/recipes/schedule-keys.ts';
import { lastFrom, lastText, runFrom, type RunRecord } from '../../../common/recipes/schedule-records.ts';
import { cmp, type Condition, del, get, type LeaseLike, type Op, put } from '../../api/txn.ts';
import { commitWithRetries, isUnavailableOrBusy } from '../runtime/retry.ts';
import { type Random, randomId } from '../../lib/random.ts';
import type { KeyRange } from '../../wire/key-range.ts';
import type { KeyValue } from '../../wire/key-value.ts';
import type { Attempt } from './schedule-state.ts';
import type { CronDeps } from './cron-deps.ts';
import { selectRanges } from './ownership.ts';
import { expiredEntries, longestSuccess } from './retention.ts';
import type { LocalOptions } from './spec.ts';

export interface ClaimArgs {
  readonly deps: CronDeps;
  readonly keys: ScheduleKeys;
  /** The runs to claim for this instance, in ascending order of their scheduled times. */
  readonly attempts: readonly [Attempt, ...Attempt[]];
  /** The slot to store in the `last` key. Afterwards, instances can claim slots up to this one only to retry them. */
  readonly slot: number;
  /** Additional conditions of the claim transaction. */
  readonly conditions: readonly Condition[];
  /** For a retry, the value that the `last` key must still have. If undefined, `last` may hold any earlier slot. */
  readonly after: string | undefined;
  /** The next scheduled time, stored only for display. */
  readonly next: number | undefined;
  /** When this instance joined the schedule, in epoch milliseconds. */
  readonly joinedAt: number;
  readonly local: LocalOptions;
}

export type RunEnd = Omit<RunRecord, 'claim' | 'attempt' | 'by' | 'joinedAt' | 'expectedMs'>;

const ID_WORDS = 4;
/** Range deletes when a run ends. Returning runs can take 100 more of the transaction's 128 operations. */
const TRIMS_MAX = 16;
/** The oldest records that are read when a run ends: twice the highest `keep`. A run that hangs lets the history grow. */
const TRIM_READ_MAX = 2_000;

export class Claim {
  readonly id: string;
  readonly #args: ClaimArgs;
  readonly #last: string;

  constructor(args: ClaimArgs) {
    const { deps, slot, next } = args;
    this.id = randomId(deps.random, ID_WORDS);
    this.#args = args;
    this.#last = lastText({ slot, claim: this.id, next });
  }

  /**
   * Records that this instance executes these cron runs, retrying through outages. Each `pending` run also gets a key
   * on `lease`, which shows that the instance is alive. Returns false if another instance claimed the runs first. After
   * losing the lease, call it again with a new one.
   */
  async take(pending: readonly Attempt[], lease: LeaseLike, signal: AbortSignal): Promise<boolean> {
    const { keys, after, conditions, attempts } = this.#args;
    const lives = pending.map(({ slot }) => put(keys.liveAt(slot), this.id, { lease }));
    const records = attempts.map((attempt) => put(keys.runAt(attempt.slot), this.#record(attempt)));
    const last = cmp(keys.last);
    // `last` must be older than the first slot to claim, because another instance may have claimed some of the slots.
    const [{ slot: oldest }] = attempts;
    let lastCondition = after === undefined ? last.value.lessThan(slotText(oldest)) : last.value.equals(after);
    for (let isRepaired = false; ;) {
      const ops = [put(keys.last, this.#last), ...records, ...lives];
      const { ok, found } = await this.#commit([lastCondition, ...conditions], ops, signal);
      if (ok) return true;
      const current = lastFrom(found?.text() ?? '');
      if (found !== null && current?.claim === this.id) {
        if ((await this.#commit([last.modRevision.equals(found.modRevision)], lives, signal)).ok) return true;
        // `last` changed since it was read: an instance registered the schedule or took over these runs. Try again.
      } else if (isRepaired || current !== undefined) {
        return false;
      } else {
        // The schedule's `last` key (its newest claimed time) is missing or malformed, so comparing its value could
        // fail forever. Retry once with a condition on its revision or absence, and overwrite the key.
        lastCondition = found === null ? last.absent() : last.modRevision.equals(found.modRevision);
        isRepaired = true;
      }
    }
  }

  /** Records the runs as missed and advances the schedule's `last` key past them, so that no instance starts them. */
  async miss(signal: AbortSignal): Promise<void> {
    const { keys, conditions, attempts, slot } = this.#args;
    const records = attempts.map((attempt) =>
      put(keys.runAt(attempt.slot), this.#record(attempt, { state: 'missed' })),
    );
    const isNewer = cmp(keys.last).value.lessThan(slotText(slot));
    await this.#commit([isNewer, ...conditions], [put(keys.last, this.#last), ...records], signal);
  }

  /**
   * Records the result of a run and deletes expired run records, unless another instance has taken over the run. The
   * same transaction returns the runs in `unstarted`, so that a crash cannot make the first of them appear started.
   */
  async settle(
    attempt: Attempt,
    end: RunEnd,
    { keep, unstarted }: { readonly keep: number; readonly unstarted: readonly Attempt[] },
    signal: AbortSignal,
  ): Promise<void> {
    const { keys } = this.#args;
    const run = keys.runAt(attempt.slot);
    const old = (await this.#expiredRuns(run, end, keep, signal)).map((range) => del(range));
    const ops = [put(run, this.#record(attempt, end)), del(keys.liveAt(attempt.slot)), ...old];
    const { ok } = await this.#commit(
      this.#owns([attempt, ...unstarted]),
      [...ops, ...this.#returns(unstarted)],
      signal,
    );
    if (!ok && unstarted.length > 0) await this.#commit(this.#owns([attempt]), ops, signal);
  }

  /** Returns runs that have not started, so that any instance can claim them without counting an attempt. */
  async returnRuns(unstarted: readonly Attempt[], signal: AbortSignal): Promise<void> {
    await this.#commit(this.#owns(unstarted), this.#returns(unstarted), signal);
  }

  #owns(attempts: readonly Attempt[]): readonly Condition[] {
    return attempts.map((attempt) => cmp(this.#args.keys.runAt(attempt.slot)).value.equals(this.#record(attempt)));
  }

  #returns(unstarted: readonly Attempt[]): readonly Op<unknown>[] {
    const { keys } = this.#args;
    return unstarted.flatMap(({ slot, attempt: pending }, index) => {
      const record = this.#record(
        { slot, attempt: index === 0 ? pending - 1 : pending },
        { state: 'running', pending },
      );
      return [put(keys.runAt(slot), record), del(keys.liveAt(slot))];
    });
  }

  /** Returns the ranges of the run records that the history no longer keeps. `settled` is the key of the ending run. */
  async #expiredRuns(settled: string, end: RunEnd, keep: number, signal: AbortSignal): Promise<readonly KeyRange[]> {
    const { deps, keys } = this.#args;
    const read = deps
      .txn()
      .then(get({ prefix: keys.runs }, { limit: TRIM_READ_MAX }), get({ prefix: keys.live }, { keysOnly: true }));
    const { results } = await commitWithRetries(deps, { signal }, read);
    const [runs = [], lives = []] = results.map((result) => result?.entries);
    const history = runs
      .filter(({ key }) => slotOfKey(keys.runs, key) !== undefined)
      .map((kv) => ({ key: kv.key, run: kv.key === settled ? end : runFrom(kv.text()) }));
    // Keep the records from the oldest unfinished run on: that run still checks for newer runs and updates its record.
    const living = lives.find(({ key }) => slotOfKey(keys.live, key) !== undefined)?.key.replace(keys.live, keys.runs);
    const keptFrom = living !== undefined && living < settled ? living : settled;
    const expired = expiredEntries(history, keep).filter(({ key }) => key < keptFrom);
    // The runs that a long run displaces must not push out the success with which members compare its duration.
    const spared = end.state === 'overlapped' ? longestSuccess(expired) : undefined;
    const deleted = new Set(expired.filter((entry) => entry !== spared).map(({ key }) => key));
    return selectRanges(runs, ({ key }) => deleted.has(key)).slice(0, TRIMS_MAX);
  }

  #record({ attempt }: Attempt, end: RunEnd = { state: 'running' }): string {
    const { deps, joinedAt, local } = this.#args;
    const instance = { by: deps.instance, joinedAt, expectedMs: local.expectedMs };
    return JSON.stringify({ claim: this.id, attempt, ...instance, ...end } satisfies RunRecord);
  }

  async #commit(
    conditions: readonly Condition[],
    ops: readonly Op<unknown>[],
    signal: AbortSignal,
  ): Promise<{ readonly ok: boolean; readonly found: KeyValue | null }> {
    const { deps, keys } = this.#args;
    const txn = deps
      .txn()
      .if(...conditions)
      .then(...ops)
      .else(get(keys.last));
    const { ok, results } = await commitWithRetries(deps, { signal, retryIf: isUnavailableOrBusy }, txn);
    return { ok, found: ok ? null : (results[0] ?? null) };
  }
}

const OTHERS_AFTER_MS = 300;
const OTHERS_WITHIN_MS = 500;

/** How long an instance whose last run has stalled lets the others go first. It exceeds every random delay. */
const AFTER_STALL_MS = 2 * (OTHERS_AFTER_MS + OTHERS_WITHIN_MS);

/**
 * Returns the random delay before an instance tries to claim a scheduled run. The instance that did the previous run
 * skips the delay and normally wins, so hundreds of instances need not compete each time. If that instance is gone, the
 * run starts late by the delay.
 */
export function claimDelayMs(random: Random, hasStalled: boolean): number {
  return hasStalled ? AFTER_STALL_MS : OTHERS_AFTER_MS + random.below(OTHERS_WITHIN_MS);
}
