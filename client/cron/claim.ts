/**
 * A claim assigns slots of a schedule to one instance. One transaction advances the `last` key to the newest of them,
 * so later claims for the same or older slots fail. A retry recognizes its claim ID in `last`, so a lost response does
 * not lose the slots.
 */
import { cmp, type Condition, del, get, type Op, put } from '../api/txn.js';
import type { LeaseLike } from '../api/lease-like.js';
import { withRetries } from '../grant/retry.js';
import { type Random, randomId } from '../lib/random.js';
import type { KeyRange } from '../wire/key-range.js';
import type { KeyValue } from '../wire/key-value.js';
import type { Attempt } from './schedule-state.js';
import type { CronPorts } from './cron-ports.js';
import { DELETES_MAX, spansOf } from './ownership.js';
import { lastFrom, lastText, type RunRecord, runText } from './records.js';
import { type ScheduleKeys, slotOfKey, slotText } from './schedule-keys.js';

export interface ClaimParts {
  readonly ports: CronPorts;
  readonly keys: ScheduleKeys;
  /** The slots to claim, in ascending order. */
  readonly attempts: readonly [Attempt, ...Attempt[]];
  /** The new slot for the `last` key. No slot up to this one can be claimed afterwards, except as a retry. */
  readonly slot: number;
  /** Additional conditions of the claim transaction. */
  readonly conditions: readonly Condition[];
  /** For a retry, the exact value that `last` must have. If undefined, `last` may hold any older slot. */
  readonly after: string | undefined;
  /** The following slot, stored only for display. */
  readonly next: number | undefined;
}

export type RunEnd = Pick<RunRecord, 'state' | 'startedAt' | 'endedAt' | 'token' | 'error'>;

const ID_WORDS = 4;

export class Claim {
  readonly id: string;
  readonly #parts: ClaimParts;
  readonly #last: string;

  constructor(parts: ClaimParts) {
    const { ports, slot, next } = parts;
    this.id = randomId(ports.random, ID_WORDS);
    this.#parts = parts;
    this.#last = lastText({ slot, claim: this.id, next });
  }

  /**
   * Claims the slots and attaches a `live` key for each pending one to `lease`, retrying through outages. Returns false
   * if another claim won. After a lost lease, call it again with a new lease to resume the pending slots.
   */
  async take(pending: readonly Attempt[], lease: LeaseLike, signal: AbortSignal): Promise<boolean> {
    const { keys, after, conditions, attempts } = this.#parts;
    const lives = pending.map(({ slot }) => put(keys.liveAt(slot), this.id, { lease }));
    const records = attempts.map((attempt) => put(keys.runAt(attempt.slot), this.#record(attempt)));
    const last = cmp(keys.last);
    // Compare `last` with the oldest slot, because another instance may have claimed some of the slots meanwhile.
    const [{ slot: oldest }] = attempts;
    let lastCondition = after === undefined ? last.value.lessThan(slotText(oldest)) : last.value.equals(after);
    for (let isRepaired = false; ; ) {
      const ops = [put(keys.last, this.#last), ...records, ...lives];
      const { ok, found } = await this.#commit([lastCondition, ...conditions], ops, signal);
      if (ok) return true;
      const current = lastFrom(found?.text() ?? '');
      if (found !== null && current?.claim === this.id) {
        if ((await this.#commit([last.modRevision.equals(found.modRevision)], lives, signal)).ok) return true;
        // A registration has rewritten `last`, or another instance has taken over the slots. Try again.
      } else if (isRepaired || current !== undefined) {
        return false;
      } else {
        // `last` is missing or malformed, so the value comparison could fail forever. Overwrite it once.
        lastCondition = found === null ? last.absent() : last.modRevision.equals(found.modRevision);
        isRepaired = true;
      }
    }
  }

  /** Records the slots as missed and advances `last`, so that no instance runs them. */
  async miss(signal: AbortSignal): Promise<void> {
    const { keys, conditions, attempts, slot } = this.#parts;
    const records = attempts.map((attempt) =>
      put(keys.runAt(attempt.slot), this.#record(attempt, { state: 'missed' })),
    );
    const isNewer = cmp(keys.last).value.lessThan(slotText(slot));
    await this.#commit([isNewer, ...conditions], [put(keys.last, this.#last), ...records], signal);
  }

  /** Records the result of a run and deletes expired run records, unless another instance has taken over the slot. */
  async settle(attempt: Attempt, end: RunEnd, keep: number, signal: AbortSignal): Promise<void> {
    const { ports, keys } = this.#parts;
    const run = keys.runAt(attempt.slot);
    const old = (await this.#expiredRuns(run, keep, signal)).map((range) => del(range));
    const txn = ports
      .txn()
      .if(cmp(run).value.equals(this.#record(attempt)))
      .then(put(run, this.#record(attempt, end)), del(keys.liveAt(attempt.slot)), ...old);
    await withRetries(ports, { signal, retriesWhenBusy: true }, (options) => txn.commit(options));
  }

  /** Returns the key ranges of the run records that exceed `keep` when the run with the key `settled` ends. */
  async #expiredRuns(settled: string, keep: number, signal: AbortSignal): Promise<readonly KeyRange[]> {
    const { ports, keys } = this.#parts;
    const read = ports
      .txn()
      .then(get({ prefix: keys.runs }, { keysOnly: true }), get({ prefix: keys.live }, { keysOnly: true }));
    const { results } = await withRetries(ports, { signal }, (options) => read.commit(options));
    const [runs, lives] = results;
    const isRun = ({ key }: KeyValue): boolean => slotOfKey(keys.runs, key) !== undefined;
    const kept = runs?.entries.filter(isRun).at(-keep)?.key;
    if (runs === undefined || kept === undefined) return [];
    // Keep all records from the oldest unfinished run on. That run checks for newer runs and still updates its record.
    const live = lives?.entries.find(({ key }) => slotOfKey(keys.live, key) !== undefined);
    const living = live?.key.replace(keys.live, keys.runs);
    const keptFrom = living !== undefined && living < kept ? living : kept;
    // Delete nothing if the run that is ending is itself older than the records to keep.
    if (keptFrom > settled) return [];
    return spansOf(runs.entries, (kv) => isRun(kv) && kv.key < keptFrom).slice(0, DELETES_MAX);
  }

  #record({ attempt }: Attempt, end: RunEnd = { state: 'running' }): string {
    return runText({ claim: this.id, attempt, by: this.#parts.ports.instance, ...end });
  }

  async #commit(
    conditions: readonly Condition[],
    ops: readonly Op<unknown>[],
    signal: AbortSignal,
  ): Promise<{ readonly ok: boolean; readonly found: KeyValue | null }> {
    const { ports, keys } = this.#parts;
    const txn = ports
      .txn()
      .if(...conditions)
      .then(...ops)
      .else(get(keys.last));
    const { ok, results } = await withRetries(ports, { signal, retriesWhenBusy: true }, (options) =>
      txn.commit(options),
    );
    return { ok, found: ok ? null : (results[0] ?? null) };
  }
}

const OTHERS_AFTER_MS = 300;
const OTHERS_WITHIN_MS = 500;

/**
 * Returns the claim delay for an instance that did not run the previous slot; the instance that did claims at once. The
 * delay keeps hundreds of instances from competing for each slot. If that instance is gone, the run is this late.
 */
export function claimDelayMs(random: Random): number {
  return OTHERS_AFTER_MS + random.below(OTHERS_WITHIN_MS);
}
