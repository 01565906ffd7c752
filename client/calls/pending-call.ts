/** A call that its caller waits for. Settles its promise exactly once. */
import { type ErrorCode, errorCodes } from '../core/error-code.js';
import { UINT32_MAX } from '../core/numbers.js';
import type { Revision } from '../core/ids.js';
import type { Outcome } from '../core/outcome.js';
import { QuorateError } from '../core/quorate-error.js';
import { LedgerEntry } from '../core/session-ledger.js';
import { onAbort } from '../lib/on-abort.js';
import {
  framedLengthMax,
  type FramedRequest,
  linearizableFreshness,
  isSessionFreshness,
  requestFields,
} from '../wire/client-frames.js';
import type { CallTrace, Request } from '../wire/request.js';
import type { Decode } from './caller.js';

const EMPTY = Buffer.alloc(0);

export class PendingCall extends LedgerEntry implements FramedRequest {
  readonly isWrite: boolean;
  override readonly isLongPoll: boolean;
  override readonly isLowPriority: boolean;
  readonly frameBytesMax: number;
  readonly decode: Decode;
  freshness: Buffer | undefined;
  field: number;
  body: Buffer;
  readonly traceparent: string | undefined;
  /** What the member is told; set when it is sent. */
  timeoutMs = 0;
  /** The member that it was sent to last. */
  member: string | undefined;
  /** Tells whoever sends it that nobody waits for it any more, and what can be said of the outcome then. */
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
    field = requestFields[request.kind],
  ) {
    super();
    this.isWrite = request.isWrite;
    this.isLongPoll = request.kind === 'grantAwait';
    this.isLowPriority = request.isLowPriority === true;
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

  /** What the client has seen counts no more: the whole cluster is asked. */
  forgetSeen(): void {
    if (isSessionFreshness(this.freshness)) this.freshness = linearizableFreshness;
  }

  /**
   * It is about to be sent. A void takes as long as it takes: the time of the caller is over, and a void that the member
   * gave up for it could never settle what it is there to settle.
   */
  markSent(member: string, now: number): void {
    this.member = member;
    const leftMs = Math.max(1, Math.ceil(this.deadlineAt - now));
    // Longer than the wire can say: this client alone ends it.
    this.timeoutMs = this.isVoid || leftMs > UINT32_MAX ? 0 : leftMs;
  }

  /** Calls `callback` when the signal is aborted before the call is over. */
  watch(signal: AbortSignal, callback: () => void): void {
    this.#forgetSignal = onAbort(signal, callback);
  }

  /** `revision`: the one that the answer shows; 0: it shows none. */
  resolve(response: unknown, revision: Revision): void {
    this.#unwatch();
    if (this.#trace !== undefined) {
      if (revision > 0) this.#trace.revision = revision;
      this.#note(this.#trace, this.isWrite ? 'applied' : 'notApplied');
    }
    this.#resolve(response);
  }

  reject(code: ErrorCode, detail: string, cause?: unknown): void {
    this.#unwatch();
    const { attempts, member } = this;
    const outcome = this.isWrite ? this.outcome : 'notApplied';
    if (this.#trace !== undefined) this.#note(this.#trace, outcome);
    // Nothing happened and the time was too short: the same call may well succeed later.
    const isLate = code === 'DEADLINE_EXCEEDED' && outcome === 'notApplied';
    const retryable = isLate || (errorCodes[code].retryable && outcome !== 'applied');
    const facts = { detail, outcome, attempts, member, retryable };
    this.#reject(new QuorateError(code, cause === undefined ? facts : { ...facts, cause }));
  }

  #note(trace: CallTrace, outcome: Outcome): void {
    trace.attempts = this.attempts;
    trace.member = this.member;
    trace.outcome = outcome;
  }

  #unwatch(): void {
    this.#forgetSignal?.();
    this.#forgetSignal = undefined;
  }
}
