/**
 * Sends requests over a session, which applies each write at most once despite retries. It keeps one main stream,
 * preferably to the leader, and batches the requests of one tick into one frame. SessionLedger does the bookkeeping.
 */
import { createDeferred, type Deferred } from '#common/deferred.js';
import type { ErrorCode } from '../../core/error-code.js';
import type { MemberTime } from '../../core/member-time.js';
import { deadlineAfter } from '../../core/numbers.js';
import { QuorateError } from '../../core/quorate-error.js';
import { type Refusal, SessionLedger } from '../../core/session-ledger.js';
import type { Clock, Timer } from '../../lib/clock.js';
import type { Logger } from '../../lib/logger.js';
import type { ResponseReader } from '../../wire/response-reader.js';
import { cancelRequest, freshnessOf, requestsFrame } from '../../wire/client-frames.js';
import type { Request } from '../../wire/request.js';
import {
  eachReply,
  FAILURE_FIELD,
  type Leadership,
  readFailure,
  VOID_FIELD,
  type Welcome,
} from '../../wire/server-frames.js';
import { codeOfFailure } from '../call-faults.js';
import type { Caller, CallerOptions, CallerStats, CallOptions, ClientState, Writes } from '../caller.js';
import {
  describeEnd,
  detectProtocol,
  Exchange,
  type ExchangeEnd,
  HandshakeTimeout,
  needsToken,
  type Protocol,
} from './exchange.js';
import type { History } from '../history.js';
import { KnownLeader, LeaderTimeout } from './leader.js';
import { PendingCall } from '../pending-call.js';
import type { ReadStreamOptions } from './read-stream.js';
import { isLocalRead, ReadBalancer } from './read-balancer.js';
import { Reconnection } from './reconnection.js';
import { SessionKeepalive } from './keepalive.js';
import { PendingCalls } from '../pending-calls.js';

/** The target size of a frame, well below the 2 MiB that members accept by default. One large request may exceed it. */
const FRAME_BYTES_MAX = 512 * 1024;
/** How long the old stream may take to finish its pending requests once a stream to the leader is open. */
const DRAIN_MS = 1_000;
/** A connection attempt that fails within this time was refused, as opposed to unanswered. */
const QUICK_FAILURE_MS = 500;

export interface SessionCallerOptions extends CallerOptions {
  readonly clientName: string;
  readonly logger: Logger;
  readonly history: History;
  readonly memberTime: MemberTime;
}

type MemberExchange = { readonly exchange: Exchange; readonly member: string };

export class SessionCaller implements Caller {
  readonly #options: SessionCallerOptions;
  readonly #clock: Clock;
  readonly #stats: CallerStats;
  readonly #ledger: SessionLedger<PendingCall>;
  readonly #pending: PendingCalls<PendingCall>;
  readonly #readBalancer: ReadBalancer;
  readonly #leader: KnownLeader;
  readonly #leaderTimeout: LeaderTimeout;
  readonly #handshakeTimeout: HandshakeTimeout;
  readonly #keepalive: SessionKeepalive;
  readonly writes: Writes;
  #sessionId = 0n;
  /** The cluster that issued the session. */
  #clusterId = 0n;
  /** The session's gRPC stream and the member that serves it, or undefined while the client is disconnected. */
  #current: MemberExchange | undefined;
  /** A stream whose handshake is in progress. */
  #opening: MemberExchange | undefined;
  /** An open stream that replaces the main stream once the main stream's pending replies have arrived. */
  #successor: (MemberExchange & { readonly welcome: Welcome }) | undefined;
  #drainTimer: Timer | undefined;
  readonly #reconnection: Reconnection;
  #backoffTimer: Timer | undefined;
  #isFlushDue = false;
  #isSending = false;
  #isClosed = false;
  /** Resolves with the protocol that the cluster supports. Set only during `start`, until a member has responded. */
  #detected: Deferred<Protocol> | undefined;

  constructor(options: SessionCallerOptions) {
    this.#options = options;
    this.#clock = options.clock;
    this.#stats = options.stats;
    this.#ledger = new SessionLedger(options.random);
    this.#pending = new PendingCalls(options, (call) => {
      const detail =
        this.#current === undefined ? `no member could be reached: ${options.rotation.failureSummary}` : '';
      this.#giveUp(call, 'DEADLINE_EXCEEDED', detail);
    });
    this.writes = this.#pending.writes;
    this.#readBalancer = new ReadBalancer(options.rotation.addresses, options.clock, {
      optionsFor: (member) => this.#streamOptions(member),
      onResponse: (call, reader) => this.#pending.resolve(call, reader),
      onRefusal: (call, refusal) => this.#refuse(call, refusal),
      onReturned: (call) => {
        call.place = 'fresh';
        this.#submit(call);
      },
    });
    this.#reconnection = new Reconnection({
      ...options,
      connect: () => this.#connect(options.rotation.current),
      onRefused: (error) => this.#onNoToken(error),
    });
    this.#handshakeTimeout = new HandshakeTimeout(() => options.rotation.addresses.length);
    this.#leader = new KnownLeader(options.rotation, options.onEvent);
    this.#leaderTimeout = new LeaderTimeout(options.clock, () => this.#retryMove());
    this.#keepalive = new SessionKeepalive(options.clock, (call) => {
      if (this.#pending.isClosing) return;
      this.#pending.addBackground();
      this.#submit(call);
    });
  }

  #streamOptions(member: string): ReadStreamOptions {
    const { connectionTo, tokens } = this.#options;
    const sessionId = this.#sessionId;
    return { ...this.#options, member, connection: connectionTo(member), metadata: tokens.metadata(), sessionId };
  }

  /** Tries members until one responds, for at most `leftMs`. `timeoutMs` is only for the error message. */
  async start(leftMs: number, timeoutMs = leftMs): Promise<Protocol> {
    const opening = createDeferred<Protocol>();
    const timer = this.#clock.setTimer(() => {
      const detail = `no member answered within ${timeoutMs} ms: ${this.#options.rotation.failureSummary}`;
      opening.reject(new QuorateError('UNAVAILABLE', { outcome: 'notApplied', detail }));
    }, leftMs);
    this.#detected = opening;
    this.#connect(this.#options.rotation.current);
    try {
      return await opening.promise;
    } catch (error) {
      this.#end();
      throw error;
    } finally {
      timer.cancel();
      this.#detected = undefined;
    }
  }

  call<Result>(request: Request<Result>, { signal, timeout = this.#options.timeoutMs }: CallOptions): Promise<Result> {
    const refusal = this.#pending.admissionError(request, signal);
    if (refusal !== undefined) return Promise.reject(refusal);
    return new Promise((resolve, reject) => {
      const { seen } = this.#options.history;
      const call = new PendingCall(request, freshnessOf(request, seen), resolve as (response: unknown) => void, reject);
      call.deadlineAt = deadlineAfter(this.#clock.now(), timeout);
      if (signal !== undefined) call.watch(signal, () => this.#giveUp(call, 'CANCELED', '', signal.reason));
      this.#pending.add(call);
      const main = isLocalRead(request, seen) ? this.#current?.member : undefined;
      if (main === undefined || !this.#readBalancer.take(call, main)) this.#submit(call);
    });
  }

  #submit(call: PendingCall): void {
    call.giveUp = () => this.#ledger.giveUp(call);
    this.#ledger.submit(call);
    this.#flushSoon();
  }

  async close(timeoutMs: number): Promise<void> {
    const deadlineAt = this.#clock.now() + timeoutMs;
    this.#pending.isClosing = true;
    // Do not wait for long polls, which can take indefinitely, or for keepalives, which no caller awaits.
    this.#rejectAll([
      ...this.#ledger.pendingEntries().filter(({ isLongPoll }) => isLongPoll),
      ...this.#keepalive.calls,
    ]);
    if (this.#pending.count > 0 && !this.#isClosed) await this.#pending.drained(timeoutMs);
    const exchange = this.#current?.exchange;
    this.#current = undefined;
    this.#end();
    await exchange?.closeSession(this.#ledger.nextNumber(), deadlineAt - this.#clock.now());
  }

  /** See `Client.abandon`. */
  abandon(detail: string | undefined): void {
    this.#pending.isClosing = true;
    if (detail !== undefined) this.#rejectAll(this.#ledger.pendingEntries(), 'CLOSED', detail);
  }

  get state(): ClientState {
    if (this.#current === undefined) return 'reconnecting';
    return this.#leaderTimeout.hasLeader ? 'connected' : 'leaderless';
  }

  count(): void {
    this.#stats.inFlight = this.#ledger.inFlightCount;
    this.#stats.waiting = this.#ledger.waitingCount;
  }

  #end(): void {
    if (this.#isClosed) return;
    this.#pending.isClosing = true;
    this.#isClosed = true;
    this.#reconnection.stop();
    for (const timer of [this.#backoffTimer, this.#drainTimer]) timer?.cancel();
    this.#keepalive.stop();
    this.#leaderTimeout.stop();
    this.#pending.stop();
    this.#readBalancer.close();
    this.#detected?.reject(new QuorateError('CLOSED'));
    this.#leaveStreams();
    this.#rejectAll(this.#ledger.pendingEntries());
  }

  #rejectAll(
    calls: readonly PendingCall[],
    code: ErrorCode = 'CLOSED',
    detail = 'the client was closed before the call finished',
  ): void {
    for (const call of calls) this.#giveUp(call, code, detail);
  }

  #connect(member: string): void {
    if (this.#isClosed) return;
    const startedAt = this.#clock.now();
    const options = { ...this.#streamOptions(member), handshakeTimeout: this.#handshakeTimeout };
    const exchange: Exchange = new Exchange(options, {
      onWelcome: (welcome) => this.#onWelcome(exchange, member, welcome),
      onReplies: (bytes) => this.#onReplies(bytes),
      onLeadership: (leadership) => this.#onLeadership(member, leadership),
      onEnd: (end) => this.#onEnd(exchange, member, end, this.#clock.now() - startedAt < QUICK_FAILURE_MS),
      // A frame that is stuck in the send buffer counts too: even if its calls were canceled, it blocks later frames.
      expectsReply: () => this.#ledger.inFlightCount > 0 || this.#isSending,
      onSilence: () => {
        if (this.#ledger.inFlightCount > 0 && !this.#ledger.isReplyDue) this.#keepalive.probe();
      },
    });
    this.#opening = { exchange, member };
  }

  #onWelcome(exchange: Exchange, member: string, welcome: Welcome): void {
    // Two clusters can give this client the same session ID, but their sequence numbers and cached replies differ.
    if (this.#sessionId !== 0n && welcome.clusterId !== this.#clusterId) {
      this.#leaveSession();
      return this.#reconnection.again();
    }
    this.#opening = undefined;
    if (this.#current === undefined) return this.#use(exchange, member, welcome);
    // Drain the current stream first, so that switching members leaves no write with an unknown outcome.
    this.#successor = { exchange, member, welcome };
    this.#drainTimer = this.#clock.setTimer(() => this.#switchToSuccessor(), DRAIN_MS);
    if (!this.#ledger.isReplyDue) this.#switchToSuccessor();
  }

  #switchToSuccessor(): void {
    const successor = this.#successor;
    if (successor === undefined) return;
    this.#drainTimer?.cancel();
    this.#successor = undefined;
    this.#current?.exchange.leave();
    this.#ledger.streamLost();
    this.#use(successor.exchange, successor.member, successor.welcome);
  }

  #use(exchange: Exchange, member: string, welcome: Welcome): void {
    this.#options.history.observeClusterId(welcome.clusterId);
    const isNew = this.#sessionId !== welcome.sessionId;
    this.#sessionId = welcome.sessionId;
    this.#clusterId = welcome.clusterId;
    if (isNew) this.#ledger.begin(welcome);
    else this.#ledger.resume(welcome);
    this.#current = { exchange, member };
    this.#pending.requestBytesMax = welcome.requestBytesMax;
    this.#options.rotation.answered(member);
    this.#isSending = false;
    this.#options.logger.debug('connected', { member, sessionId: welcome.sessionId });
    this.#options.onEvent({ kind: 'connected', member });
    this.#detected?.resolve('session');
    this.#keepalive.keepSession(welcome.sessionTtlMs);
    this.#onLeadership(member, welcome.leadership);
    this.#flush();
  }

  #onEnd(exchange: Exchange, member: string, end: ExchangeEnd, isQuick: boolean): void {
    const { rotation, logger, onEvent } = this.#options;
    const isExpired = end.kind === 'goodbye' && end.refusal.code === 'SESSION_EXPIRED';
    // A member that reports an expired session is healthy, so a sole endpoint gets its second try for the new session.
    if (isExpired) rotation.answered(member);
    rotation.failed(member, describeEnd(end), isQuick);
    if (this.#opening?.exchange === exchange) this.#opening = undefined;
    if (this.#successor?.exchange === exchange) {
      this.#drainTimer?.cancel();
      this.#successor = undefined;
    }
    const wasCurrent = this.#current?.exchange === exchange;
    if (wasCurrent) {
      this.#current = undefined;
      this.#ledger.streamLost();
      this.#stats.reconnects += 1;
    }
    const isRefused = needsToken(end);
    if ((!isRefused && this.#detectProtocol(end)) || this.#isClosed) return;
    if (isExpired) this.#leaveSession();
    if (end.kind === 'status' && end.status.quorateCode === 'MULTIPLE_CLUSTERS')
      this.#rejectAll(this.#ledger.pendingEntries(), 'MULTIPLE_CLUSTERS', end.status.text);
    // The move to another member failed, but the current stream still works. Try again later.
    if (this.#current !== undefined) {
      if (isRefused) this.#options.tokens.refresh().catch(() => undefined);
      return this.#leaderTimeout.missed();
    }
    if (this.#successor !== undefined) return this.#switchToSuccessor();
    if (this.#opening !== undefined) return;
    const reason = describeEnd(end);
    logger.debug('connection lost', { member, reason });
    onEvent({ kind: 'reconnecting', member, reason });
    this.#reconnection.again(isRefused, rotation.isInterleaved);
  }

  /** Handles a failed token refresh. A permanent error rejects the pending calls, but not later ones. */
  #onNoToken(error: QuorateError): void {
    this.#detected?.reject(error);
    if (!error.retryable) this.#rejectAll(this.#ledger.pendingEntries(), error.code, error.detail);
  }

  /** Settles a pending `start` and returns true, if the server has no sessions (etcd) or the error is fatal. */
  #detectProtocol(end: ExchangeEnd): boolean {
    const found = this.#detected === undefined ? undefined : detectProtocol(end);
    if (found === undefined) return false;
    if (found instanceof QuorateError) this.#detected?.reject(found);
    else this.#detected?.resolve(found);
    return true;
  }

  #onLeadership(member: string, leadership: Leadership): void {
    this.#leader.update(leadership);
    if (this.#current?.member !== member) return;
    this.#leaderTimeout.update(leadership.leaderId !== 0n);
    if (this.#leader.address !== undefined) this.#moveTo(this.#leader.address);
  }

  #retryMove(): void {
    const { rotation } = this.#options;
    const member = this.#current?.member;
    if (member === undefined) return;
    if (this.#leader.address === undefined) rotation.failed(member);
    this.#moveTo(this.#leader.address ?? rotation.current);
  }

  /** Opens a stream to `member`. The current stream stays in use until the new one is ready. */
  #moveTo(member: string): void {
    if (member !== this.#current?.member && (this.#opening ?? this.#successor) === undefined) this.#connect(member);
  }

  #flushSoon(): void {
    if (this.#isFlushDue) return;
    this.#isFlushDue = true;
    this.#clock.defer(() => {
      this.#isFlushDue = false;
      this.#flush();
    });
  }

  #flush(): void {
    // While a frame is being sent, new requests accumulate for the next frame.
    if (this.#current === undefined || this.#successor !== undefined || this.#isSending) return;
    const now = this.#clock.now();
    // Number the Cancel requests first, because request numbers must increase within a stream.
    const cancels = this.#ledger.takeCancels().map((number) => cancelRequest(this.#ledger.nextNumber(), number));
    const calls = this.#ledger.take(now, FRAME_BYTES_MAX);
    if (cancels.length + calls.length === 0) return this.#flushWhenAllowed(now);
    const { exchange, member } = this.#current;
    for (const call of calls) {
      call.markSent(member, now);
      if (call.isWrite) this.#keepalive.wroteAt = now;
      if (call.attempts > 1) this.#stats.retries += 1;
    }
    const requests = cancels.length === 0 ? calls : [...cancels, ...calls];
    this.#stats.sent += calls.length;
    this.#stats.frames += 1;
    this.#isSending = true;
    exchange.send(requestsFrame(requests, this.#ledger.settled), () => {
      this.#isSending = false;
      if (this.#ledger.waitingCount > 0) this.#flush();
    });
  }

  #flushWhenAllowed(now: number): void {
    const { backoffUntil } = this.#ledger;
    if (backoffUntil <= now || this.#ledger.waitingCount === 0) return;
    this.#backoffTimer?.cancel();
    this.#backoffTimer = this.#clock.setTimer(() => this.#flush(), backoffUntil - now);
  }

  #onReplies(bytes: Uint8Array): void {
    this.#reconnection.resetBackoff();
    let isExpired = false;
    const now = this.#clock.now();
    const time = eachReply(bytes, this.#options.namespaceLength, (number, field, reader) => {
      if (field === FAILURE_FIELD) isExpired = this.#onRefusal(number, readFailure(reader)) || isExpired;
      else this.#onResponse(number, field, reader);
    });
    this.#options.memberTime.update(time.timeMs, now, time.leadMs);
    if (isExpired) {
      this.#leaveSession();
      return this.#reconnection.again();
    }
    if (this.#successor !== undefined && !this.#ledger.isReplyDue) return this.#switchToSuccessor();
    if (this.#ledger.waitingCount > 0) this.#flushSoon();
  }

  #onResponse(number: number, field: number, reader: ResponseReader): void {
    const call = this.#ledger.answered(number);
    if (call === undefined) return;
    if (call.isVoid) {
      // A no-op with the same sequence number was sent in place of this write, either because the write failed with
      // `call.refusal` or because its caller gave up. In the second case, no result is needed.
      if (call.refusal === undefined) return;
      if (field === VOID_FIELD) {
        call.outcome = 'notApplied';
        return this.#refuse(call, call.refusal);
      }
    }
    this.#pending.resolve(call, reader);
  }

  /** Handles an error reply. Returns true if the session has expired. */
  #onRefusal(number: number, refusal: Refusal): boolean {
    const { verdict, entry } = this.#ledger.refused(number, refusal, this.#clock.now());
    if (verdict === 'rejected' && entry !== undefined) this.#refuse(entry, refusal);
    if (verdict === 'again')
      this.#options.onEvent({ kind: 'retry', member: this.#current?.member ?? '', code: refusal.code });
    return verdict === 'expired';
  }

  /** Closes the streams of an expired session. Writes with an unknown outcome fail; other requests continue. */
  #leaveSession(): void {
    this.#leaveStreams();
    this.#drainTimer?.cancel();
    this.#sessionId = 0n;
    this.#readBalancer.leaveAll();
    for (const call of this.#ledger.expired()) {
      call.outcome = 'unknown';
      this.#pending.reject(call, 'SESSION_EXPIRED', '');
    }
    for (const call of this.#ledger.pendingEntries()) call.forgetSeen();
    this.#options.history.verify();
    this.#options.onEvent({ kind: 'sessionExpired' });
  }

  #leaveStreams(): void {
    for (const stream of [this.#current, this.#opening, this.#successor]) stream?.exchange.leave();
    [this.#current, this.#opening, this.#successor] = [undefined, undefined, undefined];
  }

  #giveUp(call: PendingCall, code: ErrorCode, detail: string, cause?: unknown): void {
    call.outcome = call.giveUp();
    this.#pending.reject(call, code, detail, cause);
    this.#flushSoon();
  }

  #refuse(call: PendingCall, refusal: Refusal): void {
    const { code, detail } = codeOfFailure(refusal);
    this.#options.history.saw(refusal.revision);
    if (call.fallBack(code)) this.#ledger.resubmit(call);
    else this.#pending.reject(call, code, detail);
  }
}
