/** The course of one fenced transaction on a connection: claim, callback, and commit or rollback. */
import type { Holder } from '../../core/holder.js';
import { assertNotLost } from '../../core/outage-options.js';
import { isQuorateError, messageOf, propertyOf, QuorateError } from '../../core/quorate-error.js';
import { warnEveryMinute } from '../../lib/logger.js';
import { type Claim, fencedOff, outcomeUnknown } from './claim.js';
import { lend } from './lent-connection.js';
import type { LossWatch } from './loss-watch.js';
import type { SqlTransaction } from './sql-transaction.js';

/** How long a claim waits before it logs a warning. */
const WARN_AFTER_MS = 3_000;

/** The maximum number of retries for storing the fencing token after serialization conflicts. */
const CONFLICTS_MAX = 1_000;

/** The timeout of a ROLLBACK, which would wait forever behind a cursor that the callback left open. */
const ROLLBACK_MS = 5_000;

/** ER_CHECKREAD, MariaDB's serialization conflict since 11.6. It has no SQLSTATE of its own. */
const RECORD_CHANGED = 1020;

const ignore = (): void => undefined;

export class SqlRun {
  readonly #transaction: SqlTransaction;
  readonly #claim: Claim;
  readonly #loss: LossWatch;
  readonly #deps: Holder['deps'];
  #isEnded = false;

  constructor(transaction: SqlTransaction, claim: Claim, loss: LossWatch, deps: Holder['deps']) {
    this.#transaction = transaction;
    this.#claim = claim;
    this.#loss = loss;
    this.#deps = deps;
  }

  async run<Result>(connection: object, body: (tx: object) => Promise<Result>): Promise<Result> {
    const transaction = this.#transaction;
    let result: Result;
    try {
      const timer = this.#deps.clock.setTimer(() => this.#warnOfWait(), WARN_AFTER_MS, { unref: true });
      await this.#begin().finally(() => timer.cancel());
      this.#throwIfLost();
      result = await lend(connection, body, this.#loss, () => this.#abort());
      if (this.#isEnded || !transaction.canClose) this.#throwIfLost();
      await transaction.assertOpen();
      assertNotLost(this.#claim.grant);
    } catch (error) {
      const mayBeEvicted = transaction.mayBeEvicted?.(error) === true;
      if (mayBeEvicted) this.#loss.check();
      if (!this.#isEnded) await abandon(transaction);
      throw mayBeEvicted ? (this.#loss.error ?? error) : error;
    }
    await commit(transaction);
    return result;
  }

  /**
   * Begins the transaction and stores the fencing token. At isolation levels above READ COMMITTED, this fails with a
   * serialization conflict if it had to wait for another transaction that updated the token. The user's callback has not
   * run yet, so the conflict is retried.
   */
  async #begin(): Promise<void> {
    const transaction = this.#transaction;
    const { name, grant } = this.#claim;
    for (let conflicts = 0; ; ) {
      // Check the lock again, because waiting for the connection or for another transaction may have taken long.
      assertNotLost(grant);
      await transaction.begin();
      this.#throwIfLost();
      try {
        const claiming = transaction.claim(name, grant.token);
        const claimed = transaction.canClose ? this.#loss.race(claiming, () => this.#abort(claiming)) : claiming;
        if (!(await claimed)) throw fencedOff(this.#claim);
        return;
      } catch (error) {
        if (await transaction.unblock?.(error, name, grant.token)) continue;
        if (!isConflict(error) || conflicts++ === CONFLICTS_MAX) throw error;
        await transaction.rollback();
      }
    }
  }

  /**
   * Ends the transaction while its claim or callback still runs. The connection is destroyed in the same tick, so that no
   * statement can follow the ROLLBACK, and the pool cannot hand the connection on.
   */
  #abort(claiming?: Promise<unknown>): void {
    const transaction = this.#transaction;
    if (!transaction.canClose) return;
    this.#isEnded = true;
    const rollingBack = transaction.rollback().then(() => 'overtook', ignore);
    // A fake pool may neither queue statements nor close connections, and then its claim still gets the row.
    if (claiming !== undefined)
      Promise.race([claiming, rollingBack])
        .then((first) => (first === 'overtook' ? claiming.then(() => transaction.rollback()) : undefined))
        .catch(ignore);
    try {
      transaction.discard();
    } catch (error) {
      // This runs in an abort listener, where an exception would end the process.
      this.#deps.logger.warn('fenced could not close the connection of a lost lock', error);
    }
  }

  #throwIfLost(): void {
    if (this.#loss.error !== undefined) throw this.#loss.error;
  }

  #warnOfWait(): void {
    const { logger, clock } = this.#deps;
    const { name, grant } = this.#claim;
    const detail = `${JSON.stringify(name)}, token ${grant.token}. Another transaction, such as that of a paused former holder, probably locks its row. ${this.#transaction.remedy}`;
    warnEveryMinute(logger, clock.now(), `fenced has waited ${WARN_AFTER_MS} ms to claim a fence`, detail);
  }
}

/** Rolls back and releases the connection. If the ROLLBACK fails, destroys the connection, which also rolls back. */
async function abandon(transaction: SqlTransaction): Promise<void> {
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<never>((_resolve, reject) => {
    timer = setTimeout(reject, ROLLBACK_MS);
  });
  try {
    await Promise.race([transaction.rollback(), late]);
  } catch {
    return transaction.discard();
  } finally {
    clearTimeout(timer);
  }
  await transaction.release();
}

async function commit(transaction: SqlTransaction): Promise<void> {
  try {
    await transaction.commit();
  } catch (error) {
    transaction.discard();
    if (isQuorateError(error)) throw error;
    if (provesRollback(error)) throw new QuorateError('ROLLED_BACK', { detail: messageOf(error), cause: error });
    throw outcomeUnknown(`COMMIT: ${messageOf(error)}`, { cause: error });
  }
  await transaction.release();
}

/**
 * Returns whether a COMMIT error proves a rollback: a deferred constraint (SQLSTATE class 23), a conflict (40) or a
 * trigger's exception (P0). 40003 is excluded because it means "statement completion unknown".
 */
function provesRollback(error: unknown): boolean {
  const state = sqlStateOf(error);
  return /^(23|40|P0)[0-9A-Z]{3}$/.test(state) && state !== '40003';
}

/** Returns whether the database aborted the transaction because of a serialization conflict or a deadlock. */
function isConflict(error: unknown): boolean {
  return ['40001', '40P01'].includes(sqlStateOf(error)) || propertyOf(error, 'errno') === RECORD_CHANGED;
}

/** Returns an error's SQLSTATE, or '' if it has no code. `mysql2` stores it in `sqlState`, and `pg` in `code`. */
function sqlStateOf(error: unknown): string {
  const state = propertyOf(error, 'sqlState') ?? propertyOf(error, 'code');
  return typeof state === 'string' ? state : '';
}
