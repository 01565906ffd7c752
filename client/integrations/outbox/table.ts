/** The relay's statements. Each fails once another relay has taken the outbox over, also if it arrives late. */
import { sqlStateOf } from '../../core/sql-state.ts';
import type { Binding } from './binding.ts';
import { DatabaseFailure, type Fields, textLiteral, type Transact } from './database.ts';
import { ROW_BYTES, ROW_COLUMNS, type Row } from './row.ts';
import { READ_SNAPSHOT, ScanStart } from './scan-start.ts';

/** A page has at most this many rows, and ends with the row that reaches this many bytes. */
export const PAGE_MAX = { rows: 1_000, bytes: 4 * 1024 * 1024 } as const;
/** The deadline of the search for rows below the start of the scans. */
const SWEEP_MS = 1_000;
const DUE_HOLDS_MAX = 32;
const COUNTED_ROWS_MAX = 1_000_000;
/** The delay before a hold is retried doubles with each failure, from `baseMs` to 6.4 s. */
const RETRY = { baseMs: 100, failuresMax: 7 } as const;
const SUPERSEDED = 'QF003';
const QUERY_CANCELED = '57014';

const IS_PENDING = 'seq IS NOT NULL AND held_by IS NULL';

export interface Hold {
  readonly name: string;
  /** The retries in a row that have ended with a refusal. */
  readonly failures: number;
}

/** Returns whether a statement has failed because of a rebind, or because another relay has taken the outbox over. */
export function isSuperseded(error: unknown): boolean {
  return hasState(error, SUPERSEDED);
}

function hasState(error: unknown, sqlState: string): boolean {
  return error instanceof DatabaseFailure && sqlStateOf(error.cause) === sqlState;
}

const hasId = (ids: readonly string[]): string => `id = ANY ('{${ids.join(',')}}')`;
const idsOf = (rows: readonly Row[]): readonly string[] => rows.map(({ id }) => id);
const isAmong = (column: string, names: Iterable<string>): string =>
  `${column} = ANY (string_to_array(${textLiteral([...names].join(' '))}, ' '))`;

const page = (condition: string, rows: number): string => `
  SELECT ${ROW_COLUMNS} FROM (
    SELECT *, sum(${ROW_BYTES}) OVER (ORDER BY seq ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING) AS earlier_bytes
    FROM (SELECT * FROM quorate_outbox WHERE ${condition} ORDER BY seq LIMIT ${rows}) AS oldest
  ) AS page WHERE coalesce(earlier_bytes, 0) < ${PAGE_MAX.bytes} ORDER BY page.seq`;

export class OutboxTable {
  readonly #transact: Transact;
  readonly #binding: Binding;
  readonly #epoch: string;
  readonly #start = new ScanStart();

  /** `epoch` is random, and has only hex digits. */
  constructor(transact: Transact, binding: Binding, epoch: string) {
    this.#transact = transact;
    this.#binding = binding;
    this.#epoch = epoch;
  }

  /** Excludes the statements of all earlier epochs, and deletes the rows that have taken effect. */
  async takeOver(appliedIds: readonly string[]): Promise<void> {
    await this.#transact([
      `UPDATE quorate_outbox_binding SET epoch = '${this.#epoch}' WHERE ${this.#binding.isCurrent}`,
      this.#guard('write'),
      `DELETE FROM quorate_outbox WHERE ${hasId(appliedIds)}`,
    ]);
  }

  /** Returns the pending rows with the lowest `seq`. The caller must delete or hold them before the next call. */
  async readPending(): Promise<{ readonly page: readonly Fields[]; readonly hasHolds: boolean }> {
    const [[snapshot = {}] = [], rows = [], holds = []] = await this.#read(
      READ_SNAPSHOT,
      page(`${IS_PENDING} AND seq >= ${this.#start.sql}`, PAGE_MAX.rows),
      'SELECT FROM quorate_outbox_holds LIMIT 1',
    );
    this.#start.advance(snapshot, rows.at(-1)?.['seq'] ?? undefined);
    return { page: rows, hasHolds: holds.length > 0 };
  }

  /** Starts the next scan at 0 if it would miss a row. Only a manual change, such as `setval`, can cause that. */
  async sweep(): Promise<void> {
    try {
      const [, missed = []] = await this.#read(
        `SET LOCAL statement_timeout = ${SWEEP_MS}`,
        `SELECT FROM quorate_outbox WHERE ${IS_PENDING} AND seq < ${this.#start.sql} ORDER BY seq LIMIT 1`,
      );
      if (missed.length > 0) this.#start.reset();
    } catch (error) {
      if (!hasState(error, QUERY_CANCELED)) throw error;
    }
  }

  async delete(rows: readonly Row[]): Promise<void> {
    await this.#write(`DELETE FROM quorate_outbox WHERE ${hasId(idsOf(rows))}`);
  }

  /** Returns those of `names` that are holds. */
  async holdsAmong(names: ReadonlySet<string>): Promise<Set<string>> {
    const [holds = []] = await this.#read(`SELECT name FROM quorate_outbox_holds WHERE ${isAmong('name', names)}`);
    return new Set(holds.map(({ name }) => String(name)));
  }

  /** Creates the hold `name` for a refused row. */
  async hold(name: string, row: Row, error: string): Promise<void> {
    await this.#write(
      `INSERT INTO quorate_outbox_holds (name, seq, failures, retry_at, error)
       VALUES (${textLiteral(name)}, ${row.seq}, 1, now() + interval '${RETRY.baseMs} ms', ${textLiteral(error)})
       ON CONFLICT (name) DO UPDATE SET seq = least(quorate_outbox_holds.seq, excluded.seq)`,
      `UPDATE quorate_outbox SET held_by = ${textLiteral(name)}, error = ${textLiteral(error)} WHERE ${hasId([row.id])}`,
    );
  }

  /** Adds rows, which are in the order of `seq`, to holds that exist. */
  async addToHolds(rowsByHold: ReadonlyMap<string, readonly Row[]>): Promise<void> {
    const statements = [...rowsByHold].flatMap(([name, rows]) => [
      `UPDATE quorate_outbox SET held_by = ${textLiteral(name)}, error = NULL WHERE ${hasId(idsOf(rows))}`,
      `UPDATE quorate_outbox_holds SET seq = ${rows[0]?.seq} WHERE name = ${textLiteral(name)} AND seq > ${rows[0]?.seq}`,
    ]);
    await this.#write(...statements);
  }

  /** Deletes holds with their rows, which later rows replace. */
  async dropHolds(names: ReadonlySet<string>): Promise<void> {
    await this.#write(
      `DELETE FROM quorate_outbox WHERE ${isAmong('held_by', names)}`,
      `DELETE FROM quorate_outbox_holds WHERE ${isAmong('name', names)}`,
    );
  }

  /**
   * The first hold has been due for longest, so that each gets its turn. Those that have made progress follow, so that many
   * hopeless holds cannot delay a queue that drains.
   */
  async dueHolds(): Promise<readonly Hold[]> {
    const [holds = []] = await this.#read(`
      SELECT name, level::text AS failures FROM generate_series(0, ${RETRY.failuresMax}) AS level, LATERAL (
        SELECT name, retry_at FROM quorate_outbox_holds
        WHERE failures = level AND retry_at <= now() ORDER BY retry_at LIMIT ${DUE_HOLDS_MAX}) AS due
      ORDER BY row_number() OVER (ORDER BY retry_at) > 1, level, retry_at LIMIT ${DUE_HOLDS_MAX}`);
    return holds.map(({ name, failures }) => ({ name: String(name), failures: Number(failures) }));
  }

  async readHeld(name: string, count: number): Promise<readonly Fields[]> {
    const [rows = []] = await this.#read(page(isHeldBy(name), count));
    return rows;
  }

  /** Sets the time of a hold's next retry, or deletes the hold if it has no rows left. */
  async endRetry({ name, failures }: Hold, refused?: { readonly row: Row; readonly error: string }): Promise<void> {
    const isHold = `name = ${textLiteral(name)}`;
    const first = `SELECT seq FROM quorate_outbox WHERE ${isHeldBy(name)} ORDER BY seq LIMIT 1`;
    const statements = [`DELETE FROM quorate_outbox_holds WHERE ${isHold} AND (${first}) IS NULL`];
    let retry = 'failures = 0, retry_at = now()';
    if (refused !== undefined) {
      const count = Math.min(failures + 1, RETRY.failuresMax);
      const error = textLiteral(refused.error);
      retry = `failures = ${count}, retry_at = now() + interval '${RETRY.baseMs * 2 ** (count - 1)} ms', error = ${error}`;
      statements.push(
        `UPDATE quorate_outbox SET error = ${error} WHERE ${hasId([refused.row.id])} AND error IS DISTINCT FROM ${error}`,
      );
    }
    await this.#write(
      ...statements,
      `UPDATE quorate_outbox_holds SET seq = coalesce((${first}), seq), ${retry} WHERE ${isHold}`,
    );
  }

  /** Counts the held rows, and describes the hold that has failed most often. */
  async summarizeHolds(): Promise<{ readonly count: number; readonly error: string }> {
    const [[held] = [], [worst] = []] = await this.#read(
      `SELECT count(*)::text FROM (SELECT FROM quorate_outbox WHERE held_by IS NOT NULL LIMIT ${COUNTED_ROWS_MAX}) AS held`,
      `SELECT name || ': ' || error AS error FROM quorate_outbox_holds ORDER BY failures DESC, retry_at DESC LIMIT 1`,
    );
    return { count: Number(held?.['count']), error: worst?.['error'] ?? '' };
  }

  /** The guard comes last, so that it notices every takeover whose changes the statements have seen. */
  #read(...statements: readonly string[]): ReturnType<Transact> {
    return this.#transact([...statements, this.#guard('read')]);
  }

  #write(...statements: readonly string[]): ReturnType<Transact> {
    return this.#transact([this.#guard('write'), ...statements]);
  }

  /** A write excludes a takeover until it commits. It must be durable, or a crash would bring back rows that no record names. */
  #guard(access: 'read' | 'write'): string {
    const isWrite = access === 'write';
    const makeDurable = `
      IF current_setting('synchronous_commit') = 'off' THEN SET LOCAL synchronous_commit = local; END IF;`;
    return `DO $$ BEGIN
      PERFORM FROM quorate_outbox_binding WHERE epoch = '${this.#epoch}' AND ${this.#binding.isCurrent}${isWrite ? ' FOR SHARE' : ''};
      IF NOT FOUND THEN
        RAISE SQLSTATE '${SUPERSEDED}' USING MESSAGE = 'another relay has taken the outbox over, or its binding has changed';
      END IF;${isWrite ? makeDurable : ''}
    END $$`;
  }
}

/** The hold's `seq` lets the scan skip the index entries of the rows that have left the hold. */
function isHeldBy(name: string): string {
  const hold = textLiteral(name);
  return `held_by = ${hold} AND seq >= (SELECT seq FROM quorate_outbox_holds WHERE name = ${hold})`;
}
