/**
 * Sends each request as a unary RPC, for servers without sessions, such as etcd. These servers do not deduplicate
 * requests, so a write is only retried if all its earlier attempts are known not to have been applied.
 */
import { backoffDelayMs, backoffMs, type BackoffPolicy } from '../core/backoff.ts';
import type { ErrorCode } from '../core/error-code.ts';
import { outcomeAfter } from '../core/outcome.ts';
import { deadlineAfter } from '../core/numbers.ts';
import { LOGIN_CODES, QuorateError } from '../core/quorate-error.ts';
import { RetryBudget } from '../core/retry-budget.ts';
import type { Clock, Timer } from '../lib/clock.ts';
import type { CallStatus } from '../transport/transport.ts';
import { ResponseReader } from '../wire/response-reader.ts';
import type { Request, RequestKind } from '../wire/request.ts';
import { classifyStatus } from './call-faults.ts';
import type { Caller, CallerOptions, CallerStats, CallOptions, Writes } from './caller.ts';
import { PendingCall } from './pending-call.ts';
import { PendingCalls } from './pending-calls.ts';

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

/** The timeout for the first attempt of a read. It doubles for each round over the members, in case the read is slow. */
const READ_TIMEOUT: BackoffPolicy = { baseMs: 2_000, maxMs: Infinity };

/** A pending unary call, with the state of its current attempt. */
class UnaryCall extends PendingCall {
  /** Cancels the attempt in flight. Undefined between attempts. */
  cancel: (() => void) | undefined;
  timer: Timer | undefined;
  /** The number of failed attempts, including those that were never sent. */
  failures = 0;
  /** The error for a call that is being canceled. It is reported once the transport knows if the request was sent. */
  ending: { readonly code: ErrorCode; readonly detail: string; readonly cause: unknown } | undefined;
}

export class UnaryCaller implements Caller {
  readonly #options: CallerOptions;
  readonly #clock: Clock;
  readonly #stats: CallerStats;
  readonly #pending: PendingCalls<UnaryCall>;
  readonly #budget = new RetryBudget();
  /** The gRPC method of each pending call. */
  readonly #calls = new Map<UnaryCall, string>();
  readonly writes: Writes;
  /** Why the last login has failed, until a login or a call succeeds. */
  #loginError: QuorateError | undefined;

  constructor(options: CallerOptions) {
    this.#options = options;
    this.#clock = options.clock;
    this.#stats = options.stats;
    this.#pending = new PendingCalls(options, (call) => this.#expire(call));
    this.writes = this.#pending.writes;
  }

  call<Result>(request: Request<Result>, { signal, timeout = this.#options.timeoutMs }: CallOptions): Promise<Result> {
    const refusal = this.#pending.admissionError(request, signal);
    if (refusal !== undefined) return Promise.reject(refusal);
    const method = methods[request.kind];
    if (method === undefined) {
      const detail = `${request.kind} needs a Quorate server with session support`;
      return Promise.reject(new QuorateError('UNSUPPORTED', { detail }));
    }
    this.#budget.deposit();
    return new Promise((resolve, reject) => {
      const call = new UnaryCall(request, undefined, resolve as (response: unknown) => void, reject);
      call.deadlineAt = deadlineAfter(this.#clock.now(), timeout);
      if (signal !== undefined) call.watch(signal, () => this.#giveUp(call, 'CANCELED', '', signal.reason));
      this.#calls.set(call, method);
      this.#pending.add(call);
      this.#attempt(call);
    });
  }

  async close(timeoutMs: number): Promise<void> {
    this.#pending.isClosing = true;
    if (this.#calls.size > 0) await this.#pending.drained(timeoutMs);
    for (const call of this.#calls.keys())
      this.#giveUp(call, 'CLOSED', 'the client was closed before the call finished');
    this.#pending.stop();
  }

  /** Only pending calls show that a failure persists, because this caller has no stream that it observes. */
  get lastFailure(): string | undefined {
    const { rotation } = this.#options;
    if (this.#loginError !== undefined) return `the last login failed with ${this.#loginError.message}`;
    const isFailing = this.#calls.size > 0 && rotation.reasons.some((reason) => reason !== undefined);
    return isFailing ? rotation.failureSummary : undefined;
  }

  /** Updates `inFlight` and `waiting` in the statistics. */
  count(): void {
    this.#stats.inFlight = this.#calls.size;
    this.#stats.waiting = 0;
  }

  #attempt(call: UnaryCall): void {
    const method = this.#calls.get(call);
    if (method === undefined) return;
    const { rotation, connectionTo, tokens, namespaceLength } = this.#options;
    const member = rotation.current;
    call.member = member;
    call.attempts += 1;
    this.#stats.sent += 1;
    this.#stats.frames += 1;
    if (call.attempts > 1) this.#stats.retries += 1;
    const remainingMs = Math.max(1, call.deadlineAt - this.#clock.now());
    const readMs = backoffDelayMs(READ_TIMEOUT, Math.ceil(call.attempts / rotation.addresses.length));
    const attemptMs = call.isWrite ? remainingMs : Math.min(remainingMs, readMs);
    const { traceparent } = call;
    const metadata = traceparent === undefined ? tokens.metadata() : { ...tokens.metadata(), traceparent };
    const options = { timeoutMs: Math.min(attemptMs, 2 ** 31), metadata };
    const cancel = connectionTo(member).unary(method, call.body, options, (status, response) => {
      if (call.cancel !== cancel) return;
      call.cancel = undefined;
      if (!this.#calls.has(call)) return;
      if (status.name !== 'OK' || response === undefined) return this.#failed(call, member, status);
      this.#calls.delete(call);
      this.#loginError = undefined;
      if (this.#pending.resolve(call, new ResponseReader(response, namespaceLength))) rotation.answered(member);
    });
    call.cancel = cancel;
  }

  #failed(call: UnaryCall, member: string, status: CallStatus): void {
    const fault = classifyStatus(status);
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
    // A password change invalidates the token of all calls at once, so a first retry does not use the budget.
    if (fault.code === 'INVALID_AUTH_TOKEN' && (call.failures === 1 || this.#mayRetry(call)))
      return this.#retryWithNewToken(call);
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
      () => {
        this.#loginError = undefined;
        this.#attempt(call);
      },
      (error: QuorateError) => {
        this.#loginError = error;
        if (!this.#calls.has(call)) return;
        if (!error.retryable || !LOGIN_CODES.has(error.code)) return this.#reject(call, error.code, error.detail);
        call.failures += 1;
        const pauseMs = backoffMs(call.failures, this.#options.random);
        call.timer = this.#clock.setTimer(() => this.#retryWithNewToken(call), pauseMs);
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
    call.timer?.cancel();
    this.#calls.delete(call);
    this.#pending.reject(call, code, detail, cause);
  }
}
