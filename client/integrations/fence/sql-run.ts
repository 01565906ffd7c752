/** The course of one fenced transaction on a connection: claim, callback, and commit or rollback. */
import type { Holder } from '../../core/holder.ts';
import { assertNotLost } from '../../core/outage-options.ts';
import { isQuorateError, messageOf, propertyOf, QuorateError } from '../../core/quorate-error.ts';
import { sqlStateOf } from '../../core/sql-state.ts';
import { warnEveryMinute } from '../../lib/logger.ts';
import { type Claim, fencedOff, outcomeUnknown } from './claim.ts';
import { lend } from './lent-connection.ts';
import type { LossWatch } from './loss-watch.ts';
import type { SqlTransaction } from './sql-transaction.ts';

/** How long a claim waits before it logs a warning. */
const WARN_AFTER_MS = 3_000;

/** The maximum number of retries for storing the fencing token after serialization conflicts. */
const CONFLICTS_MAX = 1_000;

/** The timeout of a ROLLBACK, which would wait forever behind a cursor that the callback left open. */
const ROLLBACK_MS = 5_000;
/** The timeout of a ROLLBACK after the statement before it was canceled. */
const CANCELED_ROLLBACK_MS = 2_000;

/** How long a claim may still run after the loss of its grant. Only a blocked claim is worth a cancel request. */
const CANCEL_AFTER_MS = 250;

/** ER_CHECKREAD, MariaDB's serialization conflict since 11.6. It has no SQLSTATE of its own. */
const RECORD_CHANGED = 1020;

const ignore = (): void => undefined;

export class SqlRun {
  readonly #transaction: SqlTransaction;
  readonly #claim: Claim;
  readonly #loss: LossWatch;
  readonly #deps: Holder['deps'];
  /** Whether the return of the connection to the pool is done or arranged. */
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
      const beginning = this.#begin();
      await this.#loss
        .race(beginning, () => void this.#abandonAfter(beginning).catch(ignore))
        .finally(() => timer.cancel());
      this.#throwIfLost();
      result = await lend(connection, body, this.#loss, (isConfined) => void this.#abort(isConfined));
      this.#throwIfLost();
      await transaction.assertOpen();
      assertNotLost(this.#claim.grant);
    } catch (error) {
      const mayFollowLoss = transaction.mayFollowLoss?.(error) === true;
      if (mayFollowLoss) this.#loss.check();
      if (!this.#isEnded) {
        this.#isEnded = true;
        await abandon(transaction, error);
      }
      throw mayFollowLoss ? (this.#loss.error ?? error) : error;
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
    for (let conflicts = 0; ;) {
      // Check the lock again, because waiting for the connection or for another transaction may have taken long.
      assertNotLost(grant);
      await transaction.begin();
      this.#throwIfLost();
      try {
        if (await transaction.claim(name, grant.token)) return;
        throw fencedOff(this.#claim, await transaction.readMark(name).catch(ignore));
      } catch (error) {
        this.#throwIfLost();
        if (await transaction.unblock?.(error, name, grant.token)) continue;
        if (!isConflict(error) || conflicts++ === CONFLICTS_MAX) throw error;
        await transaction.rollback();
      }
    }
  }

  /**
   * Cancels a blocked claim, and keeps the connection checked out until the claim has ended. The database keeps a blocked
   * session even after a disconnect, so a replacement would exceed the size of the pool.
   */
  async #abandonAfter(beginning: Promise<void>): Promise<void> {
    const transaction = this.#transaction;
    this.#isEnded = true;
    const ended = beginning.catch(ignore);
    let isReusable = true;
    await within(CANCEL_AFTER_MS, ended)
      .catch(() => transaction.cancel?.())
      .catch(() => (isReusable = false));
    await ended;
    if (isReusable) await abandon(transaction);
    else transaction.discard();
  }

  /**
   * Frees the fence while the callback still runs, and the pool's slot if the connection can be closed. The driver sends
   * `unclaim` after all earlier statements, cursors and streams, so its response proves that the connection is idle.
   */
  async #abort(isConfined: boolean): Promise<void> {
    const transaction = this.#transaction;
    try {
      await transaction.unclaim();
      if (this.#isEnded || !isConfined || !transaction.canClose) return;
      this.#isEnded = true;
      transaction.discard();
    } catch (error) {
      this.#deps.logger.debug('fenced could not end the transaction of a lost lock before its callback', error);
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

/** Rolls back and releases the connection. If the ROLLBACK fails, discards the connection. */
async function abandon(transaction: SqlTransaction, cause?: unknown): Promise<void> {
  const rollback = transaction.rollback();
  try {
    await within(ROLLBACK_MS, rollback, cause);
  } catch (error) {
    // An adapter may have no replacement for a closed connection.
    const hasRolledBack = !transaction.canClose && (await cancelAndRollBack(transaction, rollback));
    if (!hasRolledBack) return transaction.discard(error);
  }
  await transaction.release();
}

/** Cancels the statement that delays `rollback`. Returns whether the transaction has ended. */
async function cancelAndRollBack(transaction: SqlTransaction, rollback: Promise<void>): Promise<boolean> {
  try {
    if ((await transaction.cancel?.()) !== true) return false;
    // The driver's timeout may have dropped the first ROLLBACK, or the cancel request may have hit it.
    const ending = rollback.catch(() => transaction.rollback());
    await within(CANCELED_ROLLBACK_MS, ending);
    return true;
  } catch {
    return false;
  }
}

/** Settles like `work`, or rejects with `reason` after `ms` of real time, in which the database runs. */
function within(ms: number, work: Promise<void>, reason?: unknown): Promise<void> {
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<never>((_resolve, reject) => {
    timer = setTimeout(() => reject(reason), ms);
  });
  return Promise.race([work, late]).finally(() => clearTimeout(timer));
}

async function commit(transaction: SqlTransaction): Promise<void> {
  try {
    await transaction.commit();
  } catch (error) {
    if (isQuorateError(error) || provesRollback(error)) await abandon(transaction);
    else transaction.discard(error);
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
