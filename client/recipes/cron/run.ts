import { whenHeld } from '../../api/when-held.ts';
import type { Caller, CallOptions } from '../../calls/caller.ts';
import type { Grant, GrantState } from '../locks/grant.ts';
import { defineHolder, holderOf } from '../../core/holder.ts';
import { printAsJson } from '../../lib/printing.ts';
import type { Guard } from '../../wire/txn-wire.ts';
import type { Attempt } from './schedule-state.ts';

/** The argument of a cron job: its scheduled time and the lock that it runs under. Pass it to {@link Txn.require}. */
export class CronRun {
  /** Marks an argument of `txn.require`. It exists only in the type. */
  declare readonly '~ownership': true;
  /** The scheduled time of this run, regardless of when it really started. */
  readonly scheduledAt: Date;
  /** The attempt number, starting at 1. It is higher if an earlier attempt failed or its instance died. */
  readonly attempt: number;
  /**
   * Aborts whenever the job should return: together with {@link CronRun.signal}, and also with CLOSED when the schedule
   * or the client closes. In that case the run keeps its lock until the job returns, up to `stopTimeout`.
   * To leave the run unfinished, call `run.stopSignal.throwIfAborted()`.
   */
  readonly stopSignal: AbortSignal;
  readonly #grant: Grant;

  /** @internal */
  constructor({ slot, attempt }: Attempt, grant: Grant) {
    this.scheduledAt = new Date(slot);
    this.attempt = attempt;
    this.stopSignal = grant.stopSignal;
    this.#grant = grant;
  }

  /** The fencing token, higher than any earlier run's. A resource can check it to reject a stale run's writes. */
  get token(): number {
    return this.#grant.token;
  }
  /** Aborts with GRANT_LOST when the run loses its lock, after which another instance may run the schedule, or has failed. */
  get signal(): AbortSignal {
    return this.#grant.signal;
  }
  /** See {@link Grant.state}. */
  get state(): GrantState {
    return this.#grant.state;
  }
  /** See {@link Grant.remainingMs}. */
  get remainingMs(): number {
    return this.#grant.remainingMs;
  }
  /** Throws GRANT_LOST or LEASE_AT_RISK unless the run still holds its lock. See {@link Grant.assertHeld}. */
  assertHeld(): void {
    this.#grant.assertHeld();
  }
  /** @internal Implements the function `whenHeld`. */
  whenHeld(options: CallOptions): Promise<void> {
    return whenHeld(this.#grant, options);
  }
  toJSON(): object {
    const { scheduledAt, attempt, token, state, remainingMs } = this;
    return { scheduledAt, attempt, token, state, remainingMs };
  }
  static {
    printAsJson(CronRun);
    defineHolder(this.prototype, (run) => #grant in run && holderOf(run.#grant));
  }
  /** @internal */
  onFenced(guards: readonly Guard[] | undefined, sender: Caller): void {
    this.#grant.onFenced(guards, sender);
  }
  /** @internal */
  get guards(): readonly Guard[] {
    return this.#grant.guards;
  }
}

/** The job of a schedule. A returned promise is awaited. The run counts as failed if the job throws or rejects. */
export type CronJob = (run: CronRun) => unknown;
