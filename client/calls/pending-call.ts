/** The state of one pending call. It settles the caller's promise exactly once. */
import { type ErrorCode, errorCodes } from '../core/error-code.ts';
import { UINT32_MAX } from '../core/numbers.ts';
import type { Revision } from '../core/ids.ts';
import type { LoadKind } from '../core/load-control.ts';
import type { Outcome } from '../core/outcome.ts';
import { QuorateError } from '../core/quorate-error.ts';
import { LedgerEntry } from '../core/session-ledger.ts';
import { onAbort } from '../lib/on-abort.ts';
import {
  framedLengthMax,
  type FramedRequest,
  linearizableFreshness,
  isSessionFreshness,
  requestFields,
} from '../wire/client-frames.ts';
import type { CallTrace, Request } from '../wire/request.ts';

const EMPTY = Buffer.alloc(0);

export class PendingCall extends LedgerEntry implements FramedRequest {
  readonly isWrite: boolean;
  override readonly isLongPoll: boolean;
  override readonly isLowPriority: boolean;
  /** Undefined for the requests of locks and leases. They are never dropped, because other clients may wait for them. */
  readonly loadKind: LoadKind | undefined;
  readonly isOptional: boolean;
  readonly frameBytesMax: number;
  readonly decode: Request<unknown>['decode'];
  freshness: Buffer | undefined;
  field: number;
  body: Buffer;
  readonly traceparent: string | undefined;
  /** The monotonic time at which the application made the call. */
  startedAt = 0;
  /** The timeout that is sent to the member. `markSent` sets it each time the request is sent. */
  timeoutMs = 0;
  /** The address of the member that the request was last sent to. */
  member: string | undefined;
  /** Cancels the call on the stream that currently owns it, and returns the outcome so far. */
  giveUp: () => Outcome = () => this.outcome;
  readonly #resolve: (response: unknown) => void;
  readonly #reject: (error: QuorateError) => void;
  readonly #trace: CallTrace | undefined;
  #forgetSignal: (() => void) | undefined;

  constructor(
    request: Request<unknown>,
    freshness: Buffer | undefined,
    resolve: (response: unknown) => void,
    reject: (error: QuorateError) => void,
    field = requestFields[request.variant ?? request.kind],
  ) {
    super();
    this.isWrite = request.isWrite;
    this.isLongPoll = request.kind === 'grantAwait';
    this.isLowPriority = request.isLowPriority === true;
    this.loadKind = loadKindOf(request);
    this.isOptional = request.isOptional === true;
    this.body = request.body;
    this.decode = request.decode;
    this.field = field;
    this.freshness = freshness;
    this.traceparent = request.traceparent;
    this.#trace = request.trace;
    this.frameBytesMax = framedLengthMax(this);
    this.#resolve = resolve;
    this.#reject = reject;
  }

  override becomeVoid(): void {
    super.becomeVoid();
    this.field = requestFields.void;
    this.body = EMPTY;
  }

  /** Makes a `session` read linearizable, because after a restore the revision that it waits for may not exist. */
  forgetSeen(): void {
    if (isSessionFreshness(this.freshness)) this.freshness = linearizableFreshness;
  }

  /**
   * Records the member and computes the timeout for the next attempt. Only the client enforces the timeout of a write: if
   * the member dropped the write, the gap in the sequence numbers would make all later writes fail and be resent.
   */
  markSent(member: string, now: number): void {
    this.member = member;
    this.timeoutMs = this.isWrite ? 0 : Math.min(Math.max(1, Math.ceil(this.deadlineAt - now)), UINT32_MAX);
  }

  /** Calls `callback` if the signal is aborted before the call settles. */
  watch(signal: AbortSignal, callback: () => void): void {
    this.#forgetSignal = onAbort(signal, callback);
  }

  /** Resolves the call. `revision` is from the response header, or 0 if there is none. */
  resolve(response: unknown, revision: Revision): void {
    if (this.#trace !== undefined && revision > 0) this.#trace.revision = revision;
    this.#end(this.isWrite ? 'applied' : 'notApplied');
    this.#resolve(response);
  }

  reject(code: ErrorCode, detail: string, cause?: unknown): void {
    const { attempts, member } = this;
    const outcome = this.isWrite ? this.outcome : 'notApplied';
    // A call that timed out without any effect is retryable.
    const isLate = code === 'DEADLINE_EXCEEDED' && outcome === 'notApplied';
    const retryable = isLate || (errorCodes[code].retryable && outcome !== 'applied');
    const facts = { detail, outcome, attempts, member, retryable };
    this.fail(new QuorateError(code, cause === undefined ? facts : { ...facts, cause }));
  }

  fail(error: QuorateError): void {
    this.#end(error.outcome);
    this.#reject(error);
  }

  #end(outcome: Outcome): void {
    this.#forgetSignal?.();
    if (this.#trace === undefined) return;
    this.#trace.attempts = this.attempts;
    this.#trace.member = this.member;
    this.#trace.outcome = outcome;
  }
}

function loadKindOf({ kind, isFenced, isWrite }: Request<unknown>): LoadKind | undefined {
  if (kind.startsWith('grant') || kind.startsWith('lease')) return undefined;
  return isFenced === true ? 'fenced' : isWrite ? 'write' : 'read';
}
