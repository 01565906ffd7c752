import { ownCopy } from '../../../common/own-copy.ts';
import type { Op } from '../../api/txn.ts';
import { whenHeld } from '../../api/when-held.ts';
import type { Caller, CallOptions } from '../../calls/caller.ts';
import { defineHolder, holderOf } from '../../core/holder.ts';
import { stillHeld } from '../../core/lock-loss.ts';
import { CALL_OPTIONS, usableOptions } from '../../core/option-names.ts';
import { QuorateError } from '../../core/quorate-error.ts';
import { printAsJson } from '../../lib/printing.ts';
import { onAbort } from '../../lib/on-abort.ts';
import { checkBytesOfAnyRealm } from '../../api/requests.ts';
import { type Bytes, bufferFrom } from '../../wire/bytes.ts';
import type { KeyValue } from '../../wire/key-value.ts';
import type { Guard } from '../../wire/txn-wire.ts';
import { traceFailure } from '../supervision/callback-trace.ts';
import type { Grant, GrantState } from '../locks/grant.ts';
import type { TermReport } from './term-report.ts';

const RESIGN_OPTIONS = { to: true, ...CALL_OPTIONS } as const;

/** One period of leadership, which is unrelated to Raft terms. */
export class Term implements AsyncDisposable {
  /** Marks an argument of `txn.require`. It exists only in the type. */
  declare readonly '~ownership': true;
  readonly #grant: Grant;
  /** Only the term of a callback has signals of its own, which abort while the grant is held. */
  readonly #ending: AbortController | undefined;
  readonly #stopping: AbortController | undefined;
  readonly #report: TermReport | undefined;
  #isStopped = false;

  /** @internal Only the term of a callback has a `report`. */
  constructor(grant: Grant, report?: TermReport) {
    this.#grant = grant;
    if (report === undefined) return;
    this.#report = report;
    this.#ending = new AbortController();
    this.#stopping = new AbortController();
    onAbort(grant.signal, () => this.#ending?.abort(grant.signal.reason));
    for (const signal of [this.signal, grant.stopSignal]) onAbort(signal, () => this.#stopping?.abort(signal.reason));
  }

  /** The fencing token, which is higher than that of every earlier term. */
  get token(): number {
    return this.#grant.token;
  }
  /**
   * Aborts with GRANT_LOST when the leadership is lost. In `lead`, it also aborts when the callback has ended, and when the
   * client starts closing. The leader then still has its term, so `isLockLost` is false for the reason.
   */
  get signal(): AbortSignal {
    return this.#ending?.signal ?? this.#grant.signal;
  }
  /**
   * Aborts only when the leadership is lost, or has been resigned for a new campaign after an error. Pass it to calls that
   * should finish while the client closes.
   */
  get lostSignal(): AbortSignal {
    return this.#grant.signal;
  }
  /**
   * Aborts whenever the callback should return: together with {@link Term.signal}, and also when the `signal` option of
   * `lead` aborts. In that case the term lasts until the callback has returned, unless `forceResign` is set.
   */
  get stopSignal(): AbortSignal {
    return this.#stopping?.signal ?? this.#grant.stopSignal;
  }
  /** See {@link Grant.state}. */
  get state(): GrantState {
    return this.#grant.state;
  }
  /** See {@link Grant.remainingMs}. */
  get remainingMs(): number {
    return this.#grant.remainingMs;
  }
  /** The unique ID of this candidacy, in the form that {@link Term.resign} takes as `to`. */
  get attempt(): string {
    return this.#grant.attempt;
  }
  /** Returns the entry that a key of the `read` option had at the start of this term. See {@link Grant.entry}. */
  entry(key: Bytes): KeyValue | null {
    return this.#grant.entry(key);
  }
  /** Throws GRANT_LOST or LEASE_AT_RISK unless this candidate still leads. See {@link Grant.assertHeld}. */
  assertHeld(): void {
    this.#grant.assertHeld();
  }
  /** @internal Implements the function `whenHeld`. */
  whenHeld(options: CallOptions = {}): Promise<void> {
    return whenHeld(this.#grant, options);
  }
  /** Publishes a new value to observers. Rejects with GRANT_LOST or GRANT_NOT_FOUND if the term has ended. */
  proclaim(value: Bytes, options: CallOptions = {}): Promise<void> {
    return this.#grant.proclaim(valueFrom(value), options);
  }
  /**
   * Gives up the leadership, and resolves with false if it was already lost. `to` is the candidacy ID (`attempt`) of
   * the candidate to lead next; if it is not waiting, the call rejects with GRANT_NOT_FOUND and the term continues.
   */
  resign(settings: { readonly to?: string } & CallOptions = {}): Promise<boolean> {
    const { logger } = holderOf(this.#grant).deps;
    const { to = '', ...options } = usableOptions(logger, 'term.resign', settings, RESIGN_OPTIONS);
    return to === '' ? this.#grant.release(options) : this.#grant.handOver(to, options);
  }
  /** Returns an operation that resigns together with a transaction's writes. See {@link Grant.releaseOp}. */
  releaseOp(): Op<undefined> {
    return this.#grant.releaseOp();
  }
  /** Resigns at the end of an `await using` block. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.resign();
  }
  toJSON(): object {
    return this.#grant.toJSON();
  }
  static {
    defineHolder(this.prototype, (term) => #grant in term && holderOf(term.#grant));
    printAsJson(Term);
  }
  /** @internal Aborts `signal` because the client is closing. Applications call `resign`, or return from the callback. */
  stop(): void {
    this.#isStopped = true;
    this.#ending?.abort(stillHeld('the client is closing'));
    this.#grant.requestStop(this.signal.reason);
  }
  /**
   * @internal Traces and reports an error that the callback catches itself. It is a method because the callback
   * can come from another copy of this package, which does not know this term.
   */
  recordError(error: unknown, staysCandidate: boolean): void {
    traceFailure(this, error);
    if (staysCandidate && this.state !== 'lost') this.#report?.failed(error);
  }
  /** @internal Stops the work that the ended callback has left running, before another process can lead. */
  abortSignals(): void {
    // The reason of `stopSignal` is an AbortError, which background work takes for a normal stop.
    this.#stopping?.abort();
    this.#ending?.abort(stillHeld('the callback has ended, and the leader resigns'));
  }
  /** @internal Aborts `lostSignal` after the resignation, so that a last write that uses it can still finish. */
  abortAfterError(): void {
    const detail = 'the callback has failed, and the leader resigns';
    this.#grant.abortAfterRelease(new QuorateError('GRANT_LOST', { detail, outcome: 'unknown' }));
  }
  /** @internal */
  get isStopped(): boolean {
    return this.#isStopped;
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

/** Checks and copies the value that a leader publishes. */
export function valueFrom(value: Bytes): Buffer {
  checkBytesOfAnyRealm('value', value);
  return ownCopy(bufferFrom(value));
}
