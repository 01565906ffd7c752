/**
 * Sends each request as a unary RPC, for servers without sessions, such as etcd. These servers do not deduplicate
 * requests, so a write is only retried if all its earlier attempts are known not to have been applied.
 */
import { backoffMs } from '../core/backoff.js';
import type { ErrorCode } from '../core/error-code.js';
import type { MemberRotation } from '../core/member-rotation.js';
import { outcomeAfter } from '../core/outcome.js';
import { deadlineAfter } from '../core/numbers.js';
import { QuorateError } from '../core/quorate-error.js';
import { RetryBudget } from '../core/retry-budget.js';
import type { Clock, Timer } from '../lib/clock.js';
import { createDeferred, type Deferred } from '../lib/deferred.js';
import type { Random } from '../lib/random.js';
import type { CallStatus, Connection, Metadata } from '../transport/transport.js';
import { ResponseReader } from '../wire/response-reader.js';
import { MalformedMessage } from '../wire/byte-reader.js';
import type { Request, RequestKind } from '../wire/request.js';
import { admissionError } from './admission.js';
import { faultOf } from './call-faults.js';
import type { Caller, CallerEvent, CallerStats, CallOptions } from './caller.js';
import { Deadlines } from './deadlines.js';
import type { History } from './history.js';
import { PendingCall } from './pending-call.js';
import { PendingWrites } from './pending-writes.js';
import { withTimeout } from './waiting.js';

/** The gRPC method for each request kind, or undefined if the request needs a session. */
const methods: Readonly<Record<RequestKind, string | undefined>> = {
  range: '/etcdserverpb.KV/Range',
  put: '/etcdserverpb.KV/Put',
  deleteRange: '/etcdserverpb.KV/DeleteRange',
  txn: '/etcdserverpb.KV/Txn',
  compact: '/etcdserverpb.KV/Compact',
  leaseGrant: '/etcdserverpb.Lease/LeaseGrant',
  leaseRevoke: '/etcdserverpb.Lease/LeaseRevoke',
  leaseTimeToLive: '/etcdserverpb.Lease/LeaseTimeToLive',
  grantAcquire: undefined,
  grantRelease: undefined,
  grantProclaim: undefined,
  grantAwait: undefined,
};

/** The timeout for one attempt of a read, after which the read is retried on the next member. */
const READ_ATTEMPT_MS = 2_000;

/** Supplies the auth token as gRPC metadata. */
export interface Tokens {
  metadata(): Metadata;
  /** Fetches a new token after a member rejected the current one. Rejects with QuorateError. */
  refresh(preferredMember?: string): Promise<void>;
}

export interface UnaryCallerOptions {
  readonly rotation: MemberRotation;
  readonly connectionTo: (address: string) => Connection;
  readonly tokens: Tokens;
  readonly namespaceLength: number;
  readonly timeoutMs: number;
  readonly clock: Clock;
  readonly random: Random;
  readonly stats: CallerStats;
  readonly history: Pick<History, 'saw'>;
  readonly onEvent: (event: CallerEvent) => void;
}

/** A pending unary call, with the state of its current attempt. */
class UnaryCall extends PendingCall {
  readonly method: string;
  /** Cancels the attempt in flight. Undefined between attempts. */
  cancel: (() => void) | undefined;
  timer: Timer | undefined;
  /** The number of failed attempts, including those that were never sent. */
  failures = 0;
  /** The error for a call that is being canceled. It is reported once the transport knows if the request was sent. */
  ending: { readonly code: ErrorCode; readonly detail: string; readonly cause: unknown } | undefined;
  isOver = false;

  constructor(
    method: string,
    request: Request<unknown>,
    resolve: (response: unknown) => void,
    reject: (error: QuorateError) => void,
  ) {
    super(request, undefined, resolve, reject);
    this.method = method;
  }
}

export class UnaryCaller implements Caller {
  readonly #options: UnaryCallerOptions;
  readonly #clock: Clock;
  readonly #stats: CallerStats;
  readonly #deadlines: Deadlines<UnaryCall>;
  readonly #budget = new RetryBudget();
  readonly #calls = new Set<UnaryCall>();
  readonly writes = new PendingWrites<UnaryCall>();
  #isClosing = false;
  #idle: Deferred<void> | undefined;

  constructor(options: UnaryCallerOptions) {
    this.#options = options;
    this.#clock = options.clock;
    this.#stats = options.stats;
    this.#deadlines = new Deadlines(options.clock, (call) => this.#expire(call));
  }

  call<Result>(request: Request<Result>, { signal, timeout = this.#options.timeoutMs }: CallOptions): Promise<Result> {
    const admission = {
      isClosing: this.#isClosing,
      waiting: this.#calls.size,
      requestBytes: request.body.length,
      requestBytesMax: Infinity,
    };
    const refusal = admissionError(admission, signal);
    if (refusal !== undefined) return Promise.reject(refusal);
    const method = methods[request.kind];
    if (method === undefined) {
      const detail = `${request.kind} needs a Quorate server with session support`;
      return Promise.reject(new QuorateError('UNSUPPORTED', { detail }));
    }
    this.#budget.deposit();
    return new Promise((resolve, reject) => {
      const call = new UnaryCall(method, request, resolve as (response: unknown) => void, reject);
      call.deadlineAt = deadlineAfter(this.#clock.now(), timeout);
      if (signal !== undefined) call.watch(signal, () => this.#giveUp(call, 'CANCELED', '', signal.reason));
      this.#calls.add(call);
      this.writes.begin(call);
      this.#deadlines.add(call);
      this.#attempt(call);
    });
  }

  async close(timeoutMs: number): Promise<void> {
    this.#isClosing = true;
    if (this.#calls.size > 0) {
      this.#idle ??= createDeferred();
      await withTimeout(this.#clock, { timeout: timeoutMs }, this.#idle.promise).catch(() => undefined);
    }
    for (const call of this.#calls) this.#giveUp(call, 'CLOSED', 'the client was closed before the call finished');
    this.#deadlines.stop();
  }

  /** Updates `inFlight` and `waiting` in the statistics. */
  count(): void {
    this.#stats.inFlight = this.#calls.size;
    this.#stats.waiting = 0;
  }

  #attempt(call: UnaryCall): void {
    if (call.isOver) return;
    const { rotation, connectionTo, tokens, namespaceLength } = this.#options;
    const member = rotation.current;
    call.member = member;
    call.attempts += 1;
    this.#stats.sent += 1;
    this.#stats.frames += 1;
    if (call.attempts > 1) this.#stats.retries += 1;
    const remainingMs = Math.max(1, call.deadlineAt - this.#clock.now());
    const attemptMs = call.isWrite ? remainingMs : Math.min(remainingMs, READ_ATTEMPT_MS);
    const { traceparent } = call;
    const metadata = traceparent === undefined ? tokens.metadata() : { ...tokens.metadata(), traceparent };
    const options = { timeoutMs: Math.min(attemptMs, 2 ** 31), metadata };
    const cancel = connectionTo(member).unary(call.method, call.body, options, (status, response) => {
      if (call.cancel !== cancel) return;
      call.cancel = undefined;
      if (call.isOver) return;
      if (status.name === 'OK' && response !== undefined)
        this.#answered(call, member, new ResponseReader(response, namespaceLength));
      else this.#failed(call, member, status);
    });
    call.cancel = cancel;
  }

  #answered(call: UnaryCall, member: string, reader: ResponseReader): void {
    let response: unknown;
    try {
      response = call.decode(reader);
    } catch (error) {
      if (!(error instanceof MalformedMessage)) throw error;
      call.outcome = 'applied';
      return this.#reject(call, 'UNRECOGNIZED', error.message);
    }
    this.#options.history.saw(reader.revision);
    this.#options.rotation.answered(member);
    this.#finish(call);
    this.writes.answered(call);
    call.resolve(response, reader.revision);
  }

  #failed(call: UnaryCall, member: string, status: CallStatus): void {
    const fault = faultOf(status);
    const { ending } = call;
    if (ending !== undefined) {
      call.outcome = outcomeAfter(call.outcome, status.wasSent ? 'lost' : 'notSent');
      if (!status.wasSent) call.attempts -= 1;
      return this.#reject(call, ending.code, ending.detail, ending.cause);
    }
    call.outcome = outcomeAfter(call.outcome, fault.end);
    if (fault.end === 'notSent') call.attempts -= 1;
    call.failures += 1;
    if (fault.shouldFailOver) this.#options.rotation.failed(member, fault.detail);
    if (fault.code === 'INVALID_AUTH_TOKEN' && this.#mayRetry(call)) return this.#retryWithNewToken(call);
    const pauseMs = backoffMs(call.failures, this.#options.random);
    const isInTime = this.#clock.now() + pauseMs < call.deadlineAt;
    if (!fault.retryable || !isInTime || !this.#mayRetry(call)) {
      const detail = fault.end === 'notSent' ? this.#options.rotation.failureSummary : fault.detail;
      return this.#reject(call, fault.code, detail);
    }
    this.#options.onEvent({ kind: 'retry', member, code: fault.code });
    call.timer = this.#clock.setTimer(() => this.#attempt(call), pauseMs);
  }

  /** Returns whether a retry is safe and within the retry budget. Unsent requests do not use the budget. */
  #mayRetry(call: UnaryCall): boolean {
    if (call.isWrite && call.outcome !== 'notApplied') return false;
    return call.attempts === 0 || this.#budget.withdraw();
  }

  #retryWithNewToken(call: UnaryCall): void {
    this.#options.tokens.refresh().then(
      () => this.#attempt(call),
      (error: QuorateError) => {
        if (!call.isOver) this.#reject(call, error.code, error.detail);
      },
    );
  }

  #expire(call: UnaryCall): void {
    const { rotation } = this.#options;
    // The member did not respond before the deadline, so send the next call to another member.
    if (call.cancel !== undefined && call.member !== undefined) rotation.failed(call.member, 'no answer in time');
    this.#giveUp(call, 'DEADLINE_EXCEEDED', rotation.failureSummary);
  }

  #giveUp(call: UnaryCall, code: ErrorCode, detail: string, cause?: unknown): void {
    if (call.cancel === undefined) return this.#reject(call, code, detail, cause);
    call.ending ??= { code, detail, cause };
    call.cancel();
  }

  #reject(call: UnaryCall, code: ErrorCode, detail: string, cause?: unknown): void {
    this.#finish(call);
    this.writes.rejected(call);
    call.reject(code, detail, cause);
  }

  #finish(call: UnaryCall): void {
    call.isOver = true;
    call.timer?.cancel();
    this.#deadlines.remove(call);
    this.#calls.delete(call);
    if (this.#calls.size === 0) this.#idle?.resolve();
  }
}
