/**
 * Keeps one record for each piece of work that has had a failed run, and reports the pieces that keep failing. For the item
 * of a work set, it gets only the expiries of leases, because the workers store every other failure.
 */
import type { ItemFailure } from '../../../common/recipes/sets.ts';
import { SERIES_GAP_MS } from '../../../common/work-outcomes.ts';
import type { ByteString } from '../../lib/bytes.ts';
import { NamedRecords, RECORDS_MAX } from './named-records.ts';
import {
  currentItemKeys,
  deletedItems,
  itemText,
  objectOf,
  ownershipOf,
  type Piece,
  type PieceState,
} from './piece.ts';
import { type History, judge, NO_RUNS, type Run, type Series, withoutExpiries, withRun } from './run-history.ts';
import { storedFailure } from './work-set.ts';
import type { ForeignKeys, ProblemItem, StuckWork } from './work-state.ts';

/** After this time without a run, failing work counts as no longer used. */
const REPORTED_MS = 24 * 3_600_000;
/** The most records in all sets and in one. Beyond the total, each further set or election still gets one record. */
export const ITEMS_MAX = { total: 6_000, perSet: 2_000 } as const;
/** Expiries may fill only this share of each limit, because the death of one process can end very many healthy runs. */
const EXPIRY_SHARE = 1 / 2;
const EXPIRED = 'its lease expired, as when the process dies or its event loop is blocked';

/** The client and the error of a reported failure. */
export interface Blame {
  readonly client: string;
  readonly error: string;
}

interface PieceRecord {
  history: History;
  /** The report with the highest token. */
  blame: (Blame & { readonly token: number }) | undefined;
  /** When the last report arrived, or the delay after it ended. */
  activeAt: number;
}

interface Group extends Omit<Piece, 'item'> {
  readonly records: Map<ByteString, PieceRecord>;
  /** Kept beyond the last worker, so that the deletion of an item still ends its finding. */
  itemKeys: ForeignKeys | undefined;
}

export interface Failing extends ProblemItem {
  readonly series: Series;
}

export class FailingWork {
  readonly #state: () => PieceState;
  /** The elections and sets. */
  readonly #groups = new NamedRecords<Group>();
  /** The number of records in all groups. Each `observe` recounts them. */
  #recordCount = 0;

  constructor(state: () => PieceState) {
    this.#state = state;
  }

  /** Returns whether `piece` has a record, because it has recently had a failed run. */
  has(piece: Piece): boolean {
    return this.#groups.get(idOf(piece))?.records.has(piece.item) === true;
  }

  /** Records a run of which the member knows the whole duration. */
  add(piece: Piece, run: Run, blame?: Blame): void {
    const { kind, name, itemKeys } = piece;
    const group: Group = this.#groups.get(idOf(piece)) ?? { kind, name, itemKeys, records: new Map() };
    if (!group.records.has(piece.item) && !this.#admits(group, run)) return;
    if (group.records.size === 0) group.itemKeys = currentItemKeys(this.#state(), group);
    const record = group.records.get(piece.item) ?? { history: NO_RUNS, blame: undefined, activeAt: run.endedAt };
    if (record.history === NO_RUNS) this.#recordCount += 1;
    group.records.set(piece.item, record);
    this.#groups.set(idOf(piece), group);
    record.history = withRun(record.history, run);
    record.activeAt = Math.max(record.activeAt, run.endedAt + (run.delayMs ?? 0));
    if (blame !== undefined && run.token >= (record.blame?.token ?? 0)) record.blame = { ...blame, token: run.token };
  }

  /** Records the end of the last run of an item's owner, which has started after that owner's last error. */
  addLast(piece: Piece, run: Run, blame?: Blame): void {
    const record = this.#groups.get(idOf(piece))?.records.get(piece.item);
    const errors = errorsOf(record, run.token);
    const inheritsBackoff =
      errors === undefined && record !== undefined && failureOf(this.#state(), piece) !== undefined;
    const last = inheritsBackoff ? afterBackoff(run, record) : afterErrors(run, errors);
    const isInSeries = errors !== undefined && last.endedAt - last.startedAt < SERIES_GAP_MS;
    this.add(piece, { ...last, failures: isInSeries ? (errors.failures ?? 1) + 1 : 1 }, blame);
  }

  /** Takes back the expiries of leases whose clients have returned from an outage. */
  excuse(leases: ReadonlySet<bigint>): void {
    for (const { records } of this.#groups.values())
      for (const record of records.values()) record.history = withoutExpiries(record.history, leases);
  }

  /** Notices the runs that last, about which no client reports, and forgets old records. Call it periodically. */
  observe(now: number): void {
    const state = this.#state();
    this.#recordCount = 0;
    for (const [id, group] of this.#groups) {
      const { kind, name, records } = group;
      group.itemKeys = currentItemKeys(state, group);
      const isDeleted = deletedItems(state, group);
      for (const [item, record] of records)
        if (isDeleted(item) || !this.#follow(state, { kind, name, item }, record, now)) records.delete(item);
      if (records.size === 0) this.#groups.delete(id);
      this.#recordCount += records.size;
    }
  }

  /** Returns one problem for each election and partition set, with the newest failure, or only for the one with this prefix. */
  problems(now: number, only?: ByteString): readonly StuckWork[] {
    const state = this.#state();
    return [...this.#groups.values()].flatMap((group): readonly StuckWork[] => {
      if (only !== undefined && only !== `${group.name}/`) return [];
      const failing = group.kind === 'item' ? [] : failingOf(state, group, now);
      const [newest] = failing.toSorted((a, b) => b.series.newest.endedAt - a.series.newest.endedAt);
      if (newest === undefined) return [];
      const { item, client, error, failures } = newest;
      const ageMs = now - failing.reduce((first, { series }) => Math.min(first, series.startedAt), now);
      const problem = { ageMs, client, ...objectOf(group) };
      if (group.kind === 'election') return [{ code: 'election-failing', count: failures, error, ...problem }];
      const items = rarestFirst(failing);
      const count = items.length;
      const text = `${itemText({ ...group, item })}: ${error}`;
      return [{ code: 'partitions-failing', count, error: text, items, ...problem }];
    });
  }

  /** Returns the prefixes of the work sets in which a lease has recently expired. */
  workSets(): readonly ByteString[] {
    return [...this.#groups.values()].flatMap(({ kind, name }) => (kind === 'item' ? `${name}/` : []));
  }

  /** Returns the items of a work set whose processes keep dying, by their IDs. */
  killersOf(
    prefix: ByteString,
    now: number,
  ): Pick<Group, 'itemKeys'> & { readonly items: ReadonlyMap<ByteString, Failing> } {
    const group = this.#groups.get(idOf({ kind: 'item', name: prefix.slice(0, -1) }));
    const failing = group === undefined ? [] : failingOf(this.#state(), group, now);
    return { itemKeys: group?.itemKeys, items: new Map(failing.map((one) => [one.item, one])) };
  }

  /** Whether a piece without a record gets one for `run`. */
  #admits({ records }: Group, { end, startedAt, endedAt }: Run): boolean {
    const isExpiry = end === 'expiry';
    if (end === 'return' || (isExpiry && endedAt - startedAt >= SERIES_GAP_MS)) return false;
    if (records.size === 0) return !isExpiry || this.#groups.size < RECORDS_MAX * EXPIRY_SHARE;
    const share = isExpiry ? EXPIRY_SHARE : 1;
    return records.size < ITEMS_MAX.perSet * share && this.#recordCount < ITEMS_MAX.total * share;
  }

  /** Extends the open run of a piece. Returns whether its record is still needed. */
  #follow(state: PieceState, piece: Piece, record: PieceRecord, now: number): boolean {
    const open = openRunOf(state, piece, record, now);
    if (open !== undefined) {
      record.history = withRun(record.history, open);
      record.activeAt = Math.max(record.activeAt, now);
      return now - open.startedAt < SERIES_GAP_MS;
    }
    const { isFailing } = judge(record.history, { now, isRunning: false });
    return now - record.activeAt < (isFailing ? REPORTED_MS : SERIES_GAP_MS);
  }
}

function idOf({ kind, name }: Omit<Piece, 'item'>): ByteString {
  return `${name}/${kind}`;
}

function errorsOf(record: PieceRecord | undefined, token: number): Run | undefined {
  return record?.history.runs.find((run) => run.token === token && run.end === 'error');
}

/** An owner starts its item again after each error. */
function afterErrors(run: Run, errors: Run | undefined): Run {
  if (errors === undefined) return run;
  return { ...run, startedAt: Math.min(run.endedAt, errors.endedAt + (errors.delayMs ?? 0)) };
}

/** The new owner of an item with a stored failure first waits for the backoff of that failure. */
function afterBackoff(run: Run, { history }: PieceRecord): Run {
  const { delayMs = 0 } = history.runs.findLast(({ token, end }) => token < run.token && end !== 'open') ?? {};
  return { ...run, startedAt: Math.min(run.endedAt, run.startedAt + delayMs) };
}

function failureOf(state: PieceState, { kind, name, item }: Piece): ItemFailure | undefined {
  return kind === 'election' ? undefined : storedFailure(state, `${name}/`, item);
}

/** Returns the run of the current holder, unless that holder has failed or returned, and runs nothing more. */
function openRunOf(state: PieceState, piece: Piece, record: PieceRecord, now: number): Run | undefined {
  const ownership = ownershipOf(state, piece);
  if (ownership === undefined) return undefined;
  const { token, heldMs } = ownership;
  const isLast = ({ end }: Run): boolean => end === 'stall' || (piece.kind === 'election' && end !== 'open');
  if (record.history.runs.some((run) => run.token === token && isLast(run))) return undefined;
  const failure = failureOf(state, piece);
  const open = afterErrors({ token, end: 'open', startedAt: now - heldMs, endedAt: now }, errorsOf(record, token));
  // Only the owner knows when its backoff has ended, also that of an earlier owner. It deletes the failure when a run has lasted.
  return failure === undefined ? open : { ...open, endedAt: open.startedAt };
}

function failingOf(state: PieceState, group: Group, now: number): readonly Failing[] {
  const { kind, name, records } = group;
  // A report can arrive after the deletion of its item.
  const isDeleted = deletedItems(state, group);
  return [...records].flatMap(([item, record]) => {
    const { history, blame } = record;
    const piece = { kind, name, item };
    // Reports about earlier runs can have created the record since the last call of `observe`.
    const open = openRunOf(state, piece, record, now);
    const isRunning = ownershipOf(state, piece) !== undefined;
    const { series, isFailing } = judge(open === undefined ? history : withRun(history, open), { now, isRunning });
    if (series === undefined || !isFailing || isDeleted(item)) return [];
    const { holder, token } = series.newest;
    const isUnreported = holder !== undefined && token !== blame?.token;
    const { client = '', error = '' } = isUnreported ? { client: holder.client, error: EXPIRED } : (blame ?? {});
    return [{ item, failures: series.count, client, error, series }];
  });
}

/** A limit then omits items with a frequent error, such as an outage, and not the one with an error of its own. */
export function rarestFirst(items: readonly ProblemItem[]): readonly ProblemItem[] {
  const byError = Map.groupBy(items, ({ error }) => error);
  return [...byError.values()].sort((a, b) => a.length - b.length).flat();
}
