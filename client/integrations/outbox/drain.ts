/**
 * Moves rows from the table to the cluster, and holds those that the cluster refuses.
 *
 * The rows of a group keep their order although they can wait in four places. The oldest are in the group's hold, the next
 * in the queue's, then come those in the namespace's hold from before a rebind, and the newest are pending. A row moves only
 * toward the group's hold, and joins the first hold on its way.
 */
import { pause } from '../../calls/waiting.ts';
import type { Clock } from '../../lib/clock.ts';
import type { Batches } from './batches.ts';
import type { Fields } from './database.ts';
import type { HoldReporter } from './hold-reporter.ts';
import { errorText, holdFor, type Row, rowOf } from './row.ts';
import { type Hold, type OutboxTable, PAGE_MAX } from './table.ts';

const POLL_MS = 100;
/** After fewer rows than this, the relay pauses briefly, because a batch has a fixed cost in both systems. */
const SMALL_PAGE = { rows: 100, pauseMs: 10 } as const;
/** A round of retries starts no further hold after `ms`, so that pending rows do not wait. See `dueHolds` for the minimum. */
const RETRY_ROUND = { ms: 50, holdsMin: 2 } as const;
/** A round without progress is followed by a pause of this many times its length. */
const RETRY_PAUSE_FACTOR = 4;
/** A sweep is repeated after `pauseMs`, or after `pauseFactor` times the length of a slow one. */
const SWEEP = { pauseMs: 1_000, pauseFactor: 100 } as const;

export interface DrainDeps {
  readonly table: OutboxTable;
  readonly batches: Batches;
  readonly reporter: HoldReporter;
  readonly clock: Clock;
  /** The client's namespace, in hex. */
  readonly namespace: string;
  readonly stopSignal: AbortSignal;
}

interface Refused {
  readonly row: Row;
  readonly error: string;
}

export class Drain {
  readonly #deps: DrainDeps;
  #retryAt = -Infinity;
  #sweepAt = -Infinity;

  constructor(deps: DrainDeps) {
    this.#deps = deps;
  }

  /** Runs until the stop signal or an error. After an error, a new `Drain` finds out what has taken effect. */
  async run(onStarted: () => void): Promise<never> {
    const { table, batches, reporter, clock, stopSignal } = this.#deps;
    await table.takeOver(await batches.readRecord());
    for (;;) {
      stopSignal.throwIfAborted();
      if (clock.now() >= this.#sweepAt) await this.#sweep();
      const { page, hasHolds } = await table.readPending();
      await this.#relay(this.#rowsOf(page), { hasHolds });
      const hasRetried = hasHolds && clock.now() >= this.#retryAt && (await this.#retryHolds());
      await reporter.update(table, hasHolds);
      onStarted();
      if (hasRetried || page.length >= SMALL_PAGE.rows) continue;
      await pause(clock, page.length === 0 ? POLL_MS : SMALL_PAGE.pauseMs, stopSignal);
    }
  }

  async #sweep(): Promise<void> {
    const { table, clock } = this.#deps;
    const startedAt = clock.now();
    await table.sweep();
    this.#sweepAt = clock.now() + Math.max(SWEEP.pauseMs, SWEEP.pauseFactor * (clock.now() - startedAt));
  }

  #rowsOf(page: readonly Fields[]): readonly Row[] {
    const now = this.#deps.clock.now();
    return page.map((fields) => rowOf(fields, this.#deps.namespace, now));
  }

  /** Returns whether a row has left its hold. */
  async #retryHolds(): Promise<boolean> {
    const { table, clock } = this.#deps;
    const startedAt = clock.now();
    let hasProgressed = false;
    for (const [at, hold] of (await table.dueHolds()).entries()) {
      if (at >= RETRY_ROUND.holdsMin && clock.now() - startedAt >= RETRY_ROUND.ms) break;
      if (await this.#retry(hold)) hasProgressed = true;
    }
    const pauseMs = Math.max(POLL_MS, RETRY_PAUSE_FACTOR * (clock.now() - startedAt));
    this.#retryAt = clock.now() + (hasProgressed ? 0 : pauseMs);
    return hasProgressed;
  }

  async #retry(hold: Hold): Promise<boolean> {
    const { table } = this.#deps;
    // After a refusal, one row shows whether the cause is gone.
    const rows = this.#rowsOf(await table.readHeld(hold.name, hold.failures === 0 ? PAGE_MAX.rows : 1));
    const refused = await this.#relay(rows, { hasHolds: true, from: hold.name });
    await table.endRetry(hold, refused);
    return rows.length > 0 && refused?.row !== rows[0];
  }

  /** Applies or holds rows that are pending, or that come `from` a hold. Stops at a refused row that stays in that hold. */
  async #relay(
    page: readonly Row[],
    { hasHolds, from }: { readonly hasHolds: boolean; readonly from?: string },
  ): Promise<Refused | undefined> {
    const { table, batches, reporter, stopSignal } = this.#deps;
    const holdsAhead = ({ way }: Row): readonly string[] => {
      if (from === undefined) return way;
      return way.includes(from) ? way.slice(way.indexOf(from) + 1) : [];
    };
    const names = new Set(hasHolds ? page.flatMap(holdsAhead) : []);
    let rows = names.size === 0 ? page : await this.#passHolds(page, await table.holdsAmong(names), holdsAhead);
    for (let [row] = rows; row !== undefined; [row] = rows) {
      stopSignal.throwIfAborted();
      const result = await batches.applyFirst(rows);
      if (result.kind === 'applied') {
        await table.delete(result.rows);
        rows = rows.slice(result.rows.length);
        continue;
      }
      const hold = holdFor(row, result.error);
      const error = errorText(result.error);
      const hasPassedHold = row.way.includes(hold) && !holdsAhead(row).includes(hold);
      if (hold === from || hasPassedHold) return { row, error };
      await table.hold(hold, row, error);
      reporter.logHold(hold, result.error);
      rows = await this.#passHolds(rows.slice(1), new Set([hold]), holdsAhead);
    }
    return undefined;
  }

  /** Adds rows to the holds on their way, and drops the holds that a later row replaces. Returns the rows to apply. */
  async #passHolds(
    rows: readonly Row[],
    holds: ReadonlySet<string>,
    holdsAhead: (row: Row) => readonly string[],
  ): Promise<readonly Row[]> {
    const free: Row[] = [];
    const replaced = new Set<string>();
    const joining = new Map<string, Row[]>();
    for (const row of rows) {
      const hold = holdsAhead(row).find((name) => holds.has(name));
      const replaces = row.overwrites && hold === row.lane;
      if (hold === undefined || replaces) free.push(row);
      if (hold === undefined) continue;
      if (replaces) replaced.add(hold);
      else joining.getOrInsert(hold, []).push(row);
    }
    if (replaced.size > 0) await this.#deps.table.dropHolds(replaced);
    if (joining.size > 0) await this.#deps.table.addToHolds(joining);
    return free;
  }
}
