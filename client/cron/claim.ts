/**
 * One instance's claim to some slots of a schedule. It is one transaction that raises `last` to the newest of them, so whoever comes
 * later, or with an older slot, is refused. Asked again it finds itself by its name: no slot is lost to an answer that was.
 */
import { cmp, type Condition, del, get, type Op, put } from '../api/txn.js';
import type { LeaseLike } from '../api/lease-like.js';
import { randomId } from '../grant/random-id.js';
import { untilAnswered } from '../grant/retry.js';
import type { KeyRange } from '../wire/key-range.js';
import type { KeyValue } from '../wire/key-value.js';
import type { Attempt } from './board.js';
import type { CronPorts } from './cron-ports.js';
import { DELETES_MAX, spansOf } from './ownership.js';
import { lastFrom, lastText, type RunRecord, runText } from './records.js';
import { type ScheduleKeys, slotOfKey, slotText } from './schedule-keys.js';

export interface ClaimParts {
  readonly ports: CronPorts;
  readonly keys: ScheduleKeys;
  /** At least one, in order. */
  readonly attempts: readonly [Attempt, ...Attempt[]];
  /** Up to here everything is decided then. */
  readonly slot: number;
  /** What must hold besides. */
  readonly conditions: readonly Condition[];
  /** For a retry: `last` as it stands. Undefined: any older slot may stand there. */
  readonly after: string | undefined;
  /** The slot that follows, for people. */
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
   * True: the slots are this claim's, and `lease` says that somebody runs them. Asked again under another lease, it takes what it has
   * not ended. Waits until the cluster answers.
   */
  async take(pending: readonly Attempt[], lease: LeaseLike, signal: AbortSignal): Promise<boolean> {
    const { keys, after, conditions, attempts } = this.#parts;
    const lives = pending.map(({ slot }) => put(keys.liveAt(slot), this.id, { lease }));
    const records = attempts.map((attempt) => put(keys.runAt(attempt.slot), this.#record(attempt)));
    const last = cmp(keys.last);
    // Somebody else may have had some of them since this instance last looked.
    const [{ slot: oldest }] = attempts;
    let standing = after === undefined ? last.value.lessThan(slotText(oldest)) : last.value.equals(after);
    for (let isRepaired = false; ; ) {
      const ops = [put(keys.last, this.#last), ...records, ...lives];
      const { ok, found } = await this.#commit([standing, ...conditions], ops, signal);
      if (ok) return true;
      const stands = lastFrom(found?.text() ?? '');
      if (found !== null && stands?.claim === this.id) {
        if ((await this.#commit([last.modRevision.equals(found.modRevision)], lives, signal)).ok) return true;
        // Another registration has written there, or somebody has taken the slots over.
      } else if (isRepaired || stands !== undefined) {
        return false;
      } else {
        // No value can be compared with one that is not there, and one that is no slot would stand in the way for ever.
        standing = found === null ? last.absent() : last.modRevision.equals(found.modRevision);
        isRepaired = true;
      }
    }
  }

  /** Notes that it is too late for the slots: nobody is to run them any more. */
  async miss(signal: AbortSignal): Promise<void> {
    const { keys, conditions, attempts, slot } = this.#parts;
    const records = attempts.map((attempt) =>
      put(keys.runAt(attempt.slot), this.#record(attempt, { state: 'missed' })),
    );
    const isNewer = cmp(keys.last).value.lessThan(slotText(slot));
    await this.#commit([isNewer, ...conditions], [put(keys.last, this.#last), ...records], signal);
  }

  /** Notes what became of a slot, unless another instance has taken it over, and forgets the runs that are too old. */
  async settle(attempt: Attempt, end: RunEnd, keep: number, signal: AbortSignal): Promise<void> {
    const { ports, keys } = this.#parts;
    const run = keys.runAt(attempt.slot);
    const old = (await this.#expiredRuns(run, keep, signal)).map((range) => del(range));
    const txn = ports
      .txn()
      .if(cmp(run).value.equals(this.#record(attempt)))
      .then(put(run, this.#record(attempt, end)), del(keys.liveAt(attempt.slot)), ...old);
    await untilAnswered(ports, { signal, isDuty: true }, (options) => txn.commit(options));
  }

  /** The run records to delete when the run with the key `settled` ends. */
  async #expiredRuns(settled: string, keep: number, signal: AbortSignal): Promise<readonly KeyRange[]> {
    const { ports, keys } = this.#parts;
    const look = ports
      .txn()
      .then(get({ prefix: keys.runs }, { keysOnly: true }), get({ prefix: keys.live }, { keysOnly: true }));
    const { results } = await untilAnswered(ports, { signal }, (options) => look.commit(options));
    const [runs, lives] = results;
    const isRun = ({ key }: KeyValue): boolean => slotOfKey(keys.runs, key) !== undefined;
    const kept = runs?.entries.filter(isRun).at(-keep)?.key;
    if (runs === undefined || kept === undefined) return [];
    // None since the first that has not ended: it looks for newer runs before it begins, and notes its end here.
    const live = lives?.entries.find(({ key }) => slotOfKey(keys.live, key) !== undefined);
    const living = live?.key.replace(keys.live, keys.runs);
    const keptFrom = living !== undefined && living < kept ? living : kept;
    // A late run may itself be older than all that are kept.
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
    const { ok, results } = await untilAnswered(ports, { signal, isDuty: true }, (options) => txn.commit(options));
    return { ok, found: ok ? null : (results[0] ?? null) };
  }
}
