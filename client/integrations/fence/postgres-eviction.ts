/**
 * The option `evictStale`. An uncommitted token is invisible, so each transaction publishes its token in advisory locks,
 * which `pg_locks` shows to every role. All state ends with the transaction, and no second connection is needed.
 *
 * The keys of the locks are a protocol between releases and languages: see docs/guides/other-languages.md.
 */
import { isQuorateError, messageOf, propertyOf } from '../../core/quorate-error.ts';
import { sqlStateOf } from '../../core/sql-state.ts';
import { type Logger, warnOnce } from '../../lib/logger.ts';
import { type PgConnection, type PgPool, PgTransaction } from './postgres.ts';
import type { FencedTransactionOptions } from './sql-transaction.ts';

/** How long a claim waits for the fence's row before each search for stale transactions. */
const EVICT_AFTER_MS = 1_000;

const LOCK_NOT_AVAILABLE = '55P03';
const INSUFFICIENT_PRIVILEGE = '42501';
const ADMIN_SHUTDOWN = '57P01';
const UNDEFINED_TABLE = '42P01';
/** The SQLSTATE classes of a missing function, view, setting or permission (42), and of an unsupported feature (0A). */
const UNAVAILABLE = /^(42|0A)/;

/** The pools that cannot publish tokens. Without this record, each transaction would log an error on the server. */
const poolsWithoutLocks = new WeakSet<PgPool>();

/** Each of the two locks has a hash of the table and the fence's name as its first key, and half the token as its second. */
const keyOf = (half: 'high' | 'low'): string => `hashtext('${half}/' || 'fences'::regclass::oid || '/' || $1::text)`;
const settingMs = (name: string): string =>
  `nullif(extract(epoch FROM current_setting('${name}')::interval) * 1000, 0)::int`;

/**
 * Publishes the token and shortens `lock_timeout`. `$3` is the `query_timeout`. OFFSET 0 makes the subquery read the settings
 * before they change. The CASE takes no lock: it fails now if the function of EXIT is unavailable, instead of at the COMMIT.
 */
const PUBLISH = `
  SELECT pg_advisory_xact_lock_shared(${keyOf('high')}, ($2::bigint >> 31)::int),
    pg_advisory_xact_lock_shared(${keyOf('low')}, ($2::bigint & 2147483647)::int),
    CASE WHEN pg_backend_pid() IS NULL THEN pg_advisory_xact_lock(0, 0) END,
    set_config('lock_timeout', least(${EVICT_AFTER_MS}, locks, statements / 2, $3::int / 2)::text, true),
    least(${EVICT_AFTER_MS}, locks, statements / 2, $3::int / 2) AS wait, least(locks, statements) AS total, locks AS original
  FROM (SELECT ${settingMs('lock_timeout')} AS locks, ${settingMs('statement_timeout')} AS statements OFFSET 0) AS settings`;
const RESTORE = "SELECT set_config('lock_timeout', $1, true)";

const FIND_STALE = `
  WITH held AS (
    SELECT pid, classid, objid::bigint FROM pg_locks
    WHERE locktype = 'advisory' AND objsubid = 2 AND mode = 'ShareLock'
      AND database = (SELECT oid FROM pg_database WHERE datname = current_database()))
  SELECT pid FROM held AS high JOIN held AS low USING (pid)
  WHERE high.classid = ${keyOf('high')}::oid AND low.classid = ${keyOf('low')}::oid
    AND (high.objid << 31) + low.objid < $2::bigint`;

/**
 * A transaction takes its session's exit lock before it ends, and EVICT holds that lock from its check to its signal. The
 * session therefore cannot pass to the pool's next user in between.
 */
const EXIT_KEY = "hashtext('quorate fence exit')";
const EXIT = `SELECT pg_advisory_xact_lock(${EXIT_KEY}, pg_backend_pid())`;
/** If `$4` is true, the login role sends the signal. A session belongs to that role even after SET ROLE. */
const EVICT = `
  SELECT 1 WHERE CASE
    WHEN NOT pg_try_advisory_xact_lock(${EXIT_KEY}, $3::int) THEN false
    WHEN $3::int NOT IN (${FIND_STALE}) THEN false
    WHEN $4::bool AND set_config('role', 'none', true) IS NULL THEN false
    ELSE pg_terminate_backend($3::int) END`;

/**
 * A transaction that evicts those with lower tokens, and that those with higher tokens can evict. If the database lacks
 * the prerequisites of eviction, the transaction claims like a `PgTransaction`, or fails if `evictStale` is explicitly true.
 */
export class EvictingTransaction extends PgTransaction {
  readonly #pool: PgPool;
  readonly #connection: PgConnection;
  readonly #logger: Logger;
  readonly #isRequired: boolean;
  #canEvict: boolean;
  #isPublished = false;
  #waitMs = 0;
  #waitedMs = 0;
  /** The connection's own timeout, which limits the sum of the waits. */
  #totalMs = Infinity;

  constructor(pool: PgPool, connection: PgConnection, options: FencedTransactionOptions, logger: Logger) {
    super(pool, connection, options.isolationLevel);
    this.#pool = pool;
    this.#connection = connection;
    this.#logger = logger;
    this.#isRequired = options.evictStale === true;
    this.#canEvict = this.#isRequired || !poolsWithoutLocks.has(pool);
  }

  override get remedy(): string {
    const reason = this.#canEvict
      ? 'evictStale cannot end a transaction that has not published a lower token, or that belongs to another role'
      : 'evictStale needs advisory locks and pg_locks, which this connection cannot use';
    return `${reason}. Find the transaction with pg_blocking_pids(), or set idle_in_transaction_session_timeout`;
  }

  override async claim(name: string, token: number): Promise<boolean> {
    if (!this.#canEvict) return super.claim(name, token);
    let timeouts: unknown;
    try {
      this.#isPublished = true;
      [timeouts] = (await this.#connection.query(PUBLISH, [name, token, this.queryTimeoutMs ?? null])).rows;
    } catch (error) {
      if (!UNAVAILABLE.test(sqlStateOf(error))) throw error;
      this.#isPublished = false;
      const lacksFenceTable = sqlStateOf(error) === UNDEFINED_TABLE;
      if (this.#isRequired || lacksFenceTable) throw error;
      poolsWithoutLocks.add(this.#pool);
      this.#canEvict = false;
      await this.rollback();
      await this.begin();
      return super.claim(name, token);
    }
    this.#waitMs = Number(propertyOf(timeouts, 'wait') ?? EVICT_AFTER_MS);
    const clientLimitMs = this.#isRequired ? Infinity : (this.queryTimeoutMs ?? Infinity);
    this.#totalMs = Math.min(Number(propertyOf(timeouts, 'total') ?? Infinity), clientLimitMs);
    if (!(await super.claim(name, token))) return false;
    await this.#connection.query(RESTORE, [propertyOf(timeouts, 'original') ?? 0]);
    return true;
  }

  async unblock(error: unknown, name: string, token: number): Promise<boolean> {
    if (!this.#canEvict || propertyOf(error, 'code') !== LOCK_NOT_AVAILABLE) return false;
    // Outside a transaction, EVICT releases the exit lock even if this process freezes.
    await this.rollback();
    const isOverdue = this.#waitedMs >= this.#totalMs;
    this.#waitedMs += this.#waitMs;
    let hasEvicted = false;
    try {
      for (const row of (await this.#connection.query(FIND_STALE, [name, token])).rows)
        if (await this.#evict(name, token, Number(propertyOf(row, 'pid')))) hasEvicted = true;
    } catch (failure) {
      if (this.#isRequired || !UNAVAILABLE.test(sqlStateOf(failure))) throw failure;
      this.#canEvict = false;
    }
    return this.#waitedMs < this.#totalMs || (hasEvicted && !isOverdue);
  }

  override mayFollowLoss(error: unknown): boolean {
    return this.isBroken || propertyOf(error, 'code') === ADMIN_SHUTDOWN || super.mayFollowLoss(error);
  }

  override commit(): Promise<void> {
    if (!this.#isPublished) return super.commit();
    return super.commit(`${EXIT}; COMMIT`).catch((error: unknown) => {
      // The savepoint remains only if the transaction had failed before.
      this.#isPublished = isQuorateError(error, 'ROLLED_BACK');
      throw error;
    });
  }

  override async rollback(): Promise<void> {
    if (!this.#isPublished) return super.rollback();
    // A failed transaction accepts EXIT only after it has returned to a savepoint.
    await this.#connection.query(`ROLLBACK TO SAVEPOINT quorate_fence; ${EXIT}; ROLLBACK`);
    this.#isPublished = false;
  }

  async #evict(name: string, token: number, pid: number, asLoginRole = false): Promise<boolean> {
    const session = `the PostgreSQL session ${pid}, which had claimed the fence ${JSON.stringify(name)} with a token below ${token}`;
    try {
      if ((await this.#connection.query(EVICT, [name, token, pid, asLoginRole])).rows.length === 0) return false;
      this.#logger.warn(`evictStale terminated ${session}`);
      return true;
    } catch (error) {
      if (propertyOf(error, 'code') !== INSUFFICIENT_PRIVILEGE) throw error;
      if (!asLoginRole) return this.#evict(name, token, pid, true);
      const remedy = 'Use one role for all holders, or grant pg_signal_backend';
      warnOnce(
        this.#logger,
        'eviction denied',
        `evictStale cannot terminate ${session}: ${messageOf(error)}. ${remedy}`,
      );
      return false;
    }
  }
}
