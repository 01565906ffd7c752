/**
 * Sends requests over a session, which applies each write at most once despite retries. It keeps one main stream,
 * preferably to the leader, and batches the requests of one tick into one frame. SessionLedger does the bookkeeping.
 */
import { assert } from '../../../common/assert.ts';
import type { ErrorCode } from '../../core/error-code.ts';
import { SESSION_WINDOW } from '../../core/load-control.ts';
import type { MemberTime } from '../../core/member-time.ts';
import { deadlineAfter } from '../../core/numbers.ts';
import { QuorateError } from '../../core/quorate-error.ts';
import { type Refusal, SessionLedger } from '../../core/session-ledger.ts';
import type { Clock, Timer } from '../../lib/clock.ts';
import type { Logger } from '../../lib/logger.ts';
import type { ResponseReader } from '../../wire/response-reader.ts';
import { cancelRequest, freshnessOf, requestsFrame } from '../../wire/client-frames.ts';
import { readNotice } from '../../wire/grant-wire.ts';
import type { Request } from '../../wire/request.ts';
import {
  eachReply,
  FAILURE_FIELD,
  NOTICE_FIELD,
  readFailure,
  VOID_FIELD,
  type Welcome,
} from '../../wire/server-frames.ts';
import { codeOfFailure } from '../call-faults.ts';
import type { Caller, CallerOptions, CallerStats, CallOptions, ClientState, Writes } from '../caller.ts';
import { Failover, type FailoverOptions, LINK_PROBLEMS } from '../failover/failover.ts';
import { codeOfEnd, describeEnd, type LinkEnd } from '../failover/link-end.ts';
import type { Link } from '../failover/link.ts';
import { detectProtocol, EXCHANGE, Exchange, type Protocol } from './exchange.ts';
import type { GrantNotices } from './grant-notices.ts';
import type { History } from '../history.ts';
import { LeaderMove } from './leader.ts';
import type { DroppedCalls } from '../dropped-calls.ts';
import { PendingCall } from '../pending-call.ts';
import { isLocalRead, ReadBalancer } from './read-balancer.ts';
import { SessionKeepalive, type SessionRenewals } from './keepalive.ts';
import { PendingCalls } from '../pending-calls.ts';
import { warnOfRefusal, warnOfRefusedLink } from '../refusal-warnings.ts';

/** The target size of a frame, well below the 2 MiB that members accept by default. One large request may exceed it. */
const FRAME_BYTES_MAX = 512 * 1024;
/** How long the old stream may take to finish its pending requests once a stream to the leader is open. */
const DRAIN_MS = 1_000;
const CLOSED_DETAIL = 'the client was closed before the call finished';

export interface SessionCallerOptions extends CallerOptions, FailoverOptions {
  readonly logger: Logger;
  readonly dropped: DroppedCalls;
  readonly history: History;
  readonly memberTime: MemberTime;
  readonly notices: GrantNotices;
  readonly renewals: SessionRenewals;
}

export class SessionCaller implements Caller {
  readonly #options: SessionCallerOptions;
  readonly #clientName: string;
  readonly #clock: Clock;
  readonly #stats: CallerStats;
  readonly #ledger: SessionLedger<PendingCall>;
  readonly #pending: PendingCalls<PendingCall>;
  readonly #readBalancer: ReadBalancer;
  readonly #leaderMove: LeaderMove;
  readonly #failover: Failover<Exchange>;
  readonly #keepalive: SessionKeepalive;
  readonly writes: Writes;
  #sessionId = 0n;
  /** The cluster that issued the session. */
  #clusterId = 0n;
  /** An open stream that replaces the main stream once the main stream's pending replies have arrived. */
  #successor: Link | undefined;
  #drainTimer: Timer | undefined;
  #backoffTimer: Timer | undefined;
  /** Why the last login has failed, until the session is connected again. */
  #loginError: QuorateError | undefined;
  #isServed = false;
  #isFlushDue = false;
  #isSending = false;
  #isClosed = false;
  /** Resolves with the protocol that the cluster supports. Set only during `start`, until a member has responded. */
  #detected: PromiseWithResolvers<Protocol> | undefined;

  constructor(options: SessionCallerOptions, clientName: string) {
    this.#options = options;
    this.#clientName = clientName;
    this.#clock = options.clock;
    this.#stats = options.stats;
    this.#ledger = new SessionLedger(options.random);
    options.load.requests = () => this.#ledger.backlog;
    this.#pending = new PendingCalls(options, (call) => this.#expire(call));
    this.writes = this.#pending.writes;
    this.#readBalancer = new ReadBalancer({
      ...options,
      session: () => ({ clientName, clock: options.clock, sessionId: this.#sessionId }),
      onResponse: (call, reader) => this.#pending.resolve(call, reader),
      onRefusal: (call, refusal) => this.#refuse(call, refusal),
      onReturned: (call) => {
        call.place = 'fresh';
        this.#submit(call);
      },
    });
    this.#failover = new Failover(options, {
      method: EXCHANGE,
      blocksCalls: true,
      create: (link) => this.#createExchange(link),
      onSwitch: (exchange, left) => {
        if (left !== undefined) this.#reportLoss(left.member, left.reason, true);
        this.#use(exchange, left?.member);
      },
      onEnd: ({ link }, end, wasCurrent) => this.#onEnd(link, end, wasCurrent),
      onChange: () => {
        this.#reportDeadlines();
        this.#readBalancer.hedge(this.#failover.all, () => this.#ledger.pendingEntries());
        const [only, other] = this.#failover.all;
        if (only?.link.state === 'serving' && only.link.isReady && other === undefined)
          options.rotation.select(only.link.member);
      },
      onLoginFailed: (error) => this.#onNoToken(error),
    });
    this.#leaderMove = new LeaderMove(options, (address) => {
      if (address !== undefined && this.#current !== undefined) this.#failover.moveTo(address);
      if (this.#successor?.isClosed === true) this.#endDrain();
    });
    this.#keepalive = new SessionKeepalive(options.clock, (call) => {
      if (this.#pending.isClosing) return;
      call.startedAt = this.#clock.now();
      this.#pending.addBackground(call);
      this.#submit(call);
    });
    options.renewals.send = (lease, done) => this.state === 'connected' && this.#keepalive.renew(lease, done);
  }

  /** The session's main stream, or undefined while the client is disconnected. */
  get #current(): Link | undefined {
    return this.#failover.current?.link;
  }

  /** Tries members until one responds, for at most `leftMs`. `timeoutMs` is only for the error message. */
  async start(leftMs: number, timeoutMs = leftMs): Promise<Protocol> {
    const opening = Promise.withResolvers<Protocol>();
    const timer = this.#clock.setTimer(() => {
      const detail = `no member answered within ${timeoutMs} ms: ${this.#options.rotation.failureSummary}`;
      opening.reject(new QuorateError('UNAVAILABLE', { outcome: 'notApplied', detail }));
    }, leftMs);
    this.#detected = opening;
    this.#options.connections.needBy(this.#clock.now() + leftMs);
    this.#failover.start();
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
      const { history, load, dropped } = this.#options;
      const { seen } = history;
      const call = new PendingCall(request, freshnessOf(request, seen), resolve as (response: unknown) => void, reject);
      call.startedAt = this.#clock.now();
      call.deadlineAt = deadlineAfter(call.startedAt, timeout);
      if (call.loadKind !== undefined && load.drops(call.startedAt, timeout, call.loadKind))
        return dropped.add({ deadlineAt: call.deadlineAt, signal, reject: (error) => call.fail(error) });
      if (signal !== undefined) call.watch(signal, () => this.#giveUp(call, 'CANCELED', '', signal.reason));
      this.#pending.add(call);
      this.#leaderMove.called(call.startedAt);
      const main = isLocalRead(request, seen) ? this.#current?.member : undefined;
      if (main === undefined || !this.#readBalancer.take(call, main)) this.#submit(call);
    });
  }

  #submit(call: PendingCall): void {
    call.giveUp = () => this.#ledger.giveUp(call, this.state === 'connected' && !this.#pending.isClosing);
    this.#ledger.submit(call);
    if (!this.#isServed && !call.isOptional) this.#options.connections.needBy(call.deadlineAt);
    if (!call.isWrite) this.#readBalancer.hedge(this.#failover.all, () => [call]);
    this.#flushSoon();
  }

  /** The connection policy knows the calls' deadlines only while the session has no serving member. */
  #reportDeadlines(): void {
    const { connections } = this.#options;
    const isServed = this.#failover.state === 'connected';
    if (isServed === this.#isServed) return;
    this.#isServed = isServed;
    if (isServed) connections.policy.calls.clear();
    else for (const call of this.#ledger.pendingEntries()) if (!call.isOptional) connections.needBy(call.deadlineAt);
  }

  async close(timeoutMs: number): Promise<void> {
    const deadlineAt = this.#clock.now() + timeoutMs;
    this.#pending.isClosing = true;
    this.#options.notices.close(CLOSED_DETAIL);
    // Do not wait for long polls, which can take indefinitely, or for keepalives, which no caller awaits.
    this.#rejectAll([
      ...this.#ledger.pendingEntries().filter(({ isLongPoll }) => isLongPoll),
      ...this.#keepalive.calls,
    ]);
    const isPipelined = this.#flushIfOptional();
    if (!isPipelined && this.#pending.count > 0 && !this.#isClosed) await this.#pending.drained(timeoutMs);
    const exchange = this.#failover.current;
    this.#failover.stop(exchange);
    if (!isPipelined) this.#end();
    await exchange?.closeSession(this.#ledger.nextNumber(), deadlineAt - this.#clock.now(), (number, field, reader) => {
      if (field !== FAILURE_FIELD) this.#onResponse(number, field, reader);
    });
    this.#end();
  }

  /** Sends the pending calls and returns true if all are optional, so that the end of the session can follow at once. */
  #flushIfOptional(): boolean {
    const optional = this.#ledger.pendingEntries().filter(({ isOptional }) => isOptional);
    if (optional.length === 0 || optional.length < this.#pending.count) return false;
    this.#flush();
    return optional.every(({ place }) => place === 'inFlight');
  }

  /** See `Client.abandon`. */
  abandon(detail: string | undefined): void {
    this.#pending.isClosing = true;
    if (detail === undefined) return;
    this.#rejectAll(this.#ledger.pendingEntries(), 'CLOSED', detail);
    this.#options.notices.close(detail);
  }

  get state(): ClientState {
    return this.#failover.current?.welcome?.leadership.leaderId === 0n ? 'leaderless' : this.#failover.state;
  }

  get lastFailure(): string | undefined {
    const link = this.#current;
    if (link === undefined) return this.#describeUnreachable();
    if (this.state === 'connected') return undefined;
    const problem = LINK_PROBLEMS[this.state === 'leaderless' ? 'leaderless' : link.state];
    return problem && `${link.member}: ${problem}`;
  }

  count(): void {
    this.#stats.inFlight = this.#ledger.inFlightCount;
    this.#stats.waiting = this.#ledger.waitingCount;
  }

  #end(): void {
    if (this.#isClosed) return;
    this.#pending.isClosing = true;
    this.#isClosed = true;
    this.#failover.stop();
    for (const timer of [this.#backoffTimer, this.#drainTimer]) timer?.cancel();
    this.#keepalive.stop();
    this.#leaderMove.reset();
    this.#pending.stop();
    this.#readBalancer.leaveAll();
    this.#detected?.reject(new QuorateError('CLOSED'));
    this.#rejectAll(this.#ledger.pendingEntries());
    this.#options.notices.close(CLOSED_DETAIL);
  }

  #rejectAll(calls: readonly PendingCall[], code: ErrorCode = 'CLOSED', detail = CLOSED_DETAIL): void {
    for (const call of calls) this.#giveUp(call, code, detail);
  }

  #createExchange(link: Link): Exchange {
    const { clock, notices, renewals } = this.#options;
    const sessionId = this.#sessionId;
    // The handshake may miss the writes that another stream completes from now on.
    const { lastApplied } = this.#ledger;
    const isWaiting = (): boolean => this.#ledger.inFlightCount + notices.size > 0;
    return new Exchange(
      link,
      { clientName: this.#clientName, clock, sessionId },
      {
        onWelcome: (welcome) => {
          const isResumed = welcome.sessionId === sessionId && welcome.clusterId === this.#clusterId;
          if (isResumed && welcome.appliedSequence < lastApplied) renewals.onRollback?.();
          this.#onWelcome(link, welcome);
        },
        onReplies: (bytes) => this.#onReplies(link, bytes),
        onLeadership: (leadership) => link === this.#current && this.#leaderMove.update(leadership),
        // A frame that is stuck in the send buffer counts too: even if its calls were canceled, it blocks later frames.
        // A wait for a lock counts only without heartbeats, where a probe then checks the member.
        expectsReply: () => this.#isSending || (link.heartbeat === undefined ? isWaiting() : this.#ledger.isReplyDue),
        onSilence: () => {
          if (isWaiting() && !this.#ledger.isReplyDue) this.#keepalive.probe();
        },
      },
    );
  }

  #onWelcome(link: Link, welcome: Welcome): void {
    // Two clusters can give this client the same session ID, but their sequence numbers and cached replies differ.
    if (this.#sessionId !== 0n && welcome.clusterId !== this.#clusterId) return this.#leaveSession(link);
    // Each stream that was opened before the first Welcome registers a session of its own.
    if (this.#sessionId !== 0n && welcome.sessionId !== this.#sessionId)
      return link.fail({ kind: 'left', reason: 'another stream has opened the session first', code: 'UNAVAILABLE' });
    if (this.#failover.state !== 'connected') return link.markReady();
    // Drain the current stream first, so that a move to the leader leaves no write with an unknown outcome.
    this.#successor = link;
    this.#drainTimer?.cancel();
    this.#drainTimer = this.#clock.setTimer(() => this.#endDrain(), DRAIN_MS);
    if (!this.#ledger.isReplyDue) this.#endDrain();
  }

  /** Offers the successor, if any, to the failover, and resumes sending. */
  #endDrain(): void {
    const successor = this.#successor;
    if (successor === undefined) return;
    this.#drainTimer?.cancel();
    this.#successor = undefined;
    successor.markReady();
    this.#flushSoon();
  }

  /** Continues the session on a new main stream. `suspect` is the member that the client has left, if it was not serving. */
  #use({ link: { member, heartbeat }, welcome }: Exchange, suspect: string | undefined): void {
    assert(welcome !== undefined, 'a session stream is ready only after its handshake');
    this.#options.rotation.select(member);
    if (heartbeat === undefined) this.#options.connections.expectHeartbeats(false);
    this.#streamLost();
    this.#drainTimer?.cancel();
    this.#successor = undefined;
    this.#loginError = undefined;
    const isNew = this.#sessionId !== welcome.sessionId;
    this.#sessionId = welcome.sessionId;
    if (welcome.clusterId !== this.#clusterId) this.#leaderMove.forgetTerm();
    this.#clusterId = welcome.clusterId;
    this.#options.history.clusterId = welcome.clusterId;
    if (isNew) this.#ledger.begin(welcome);
    else this.#ledger.resume(welcome);
    this.#pending.requestBytesMax = welcome.requestBytesMax;
    this.#isSending = false;
    this.#options.logger.debug('connected', { member, sessionId: String(welcome.sessionId) });
    this.#options.onEvent({ kind: 'connected', member });
    this.#detected?.resolve('session');
    this.#keepalive.keepSession(welcome.sessionTtlMs);
    this.#leaderMove.update(welcome.leadership, suspect);
    this.#flush();
  }

  #onEnd(link: Link, end: LinkEnd, wasCurrent: boolean): void {
    if (wasCurrent) this.#streamLost();
    if (this.#detectProtocol(end)) return this.#failover.stop();
    warnOfRefusedLink(this.#options, end);
    if (codeOfEnd(end) === 'SESSION_EXPIRED') this.#leaveSession(link);
    // If the main stream remains, a move to another member has failed. Try again later.
    if (this.#current !== undefined) this.#leaderMove.missed();
    else this.#reportLoss(link.member, describeEnd(end), wasCurrent);
    if (wasCurrent || link === this.#successor) this.#endDrain();
  }

  #streamLost(): void {
    this.#ledger.streamLost();
    this.#options.load.reset(this.#clock.now());
    this.#options.notices.streamLost();
  }

  #reportLoss(member: string, reason: string, wasCurrent: boolean): void {
    if (wasCurrent) this.#stats.reconnects += 1;
    this.#options.logger.debug('connection lost', { member, reason });
    this.#options.onEvent({ kind: 'reconnecting', member, reason });
  }

  /** Handles a failed token refresh. A permanent error rejects the pending calls, but not later ones. */
  #onNoToken(error: QuorateError): void {
    this.#loginError = error;
    this.#detected?.reject(error);
    if (!error.retryable) this.#rejectAll(this.#ledger.pendingEntries(), error.code, error.detail);
  }

  /** Settles a pending `start` and returns true, if the server has no sessions (etcd) or the error is fatal. */
  #detectProtocol(end: LinkEnd): boolean {
    const found = this.#detected === undefined ? undefined : detectProtocol(end);
    if (found === undefined) return false;
    if (found instanceof QuorateError) this.#detected?.reject(found);
    else this.#detected?.resolve(found);
    return true;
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
    this.#options.renewals.beforeFrame?.(now);
    // Number the Cancel requests first, because request numbers must increase within a stream.
    const cancels = this.#ledger.takeCancels().map((number) => cancelRequest(this.#ledger.nextNumber(), number));
    const calls = this.#ledger.take(now, FRAME_BYTES_MAX);
    if (cancels.length + calls.length === 0) return this.#flushWhenAllowed(now);
    const link = this.#current;
    for (const call of calls) {
      call.markSent(link.member, now);
      if (call.isWrite) this.#keepalive.wroteAt = now;
      if (call.attempts > 1) this.#stats.retries += 1;
    }
    const requests = cancels.length === 0 ? calls : [...cancels, ...calls];
    this.#stats.sent += calls.length;
    this.#stats.frames += 1;
    this.#isSending = true;
    link.send(requestsFrame(requests, this.#ledger.settled), () => {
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

  #onReplies(link: Link, bytes: Uint8Array): void {
    this.#failover.resetBackoff();
    const { load } = this.#options;
    let isExpired = false;
    const now = this.#clock.now();
    const time = eachReply(bytes, this.#options.namespaceLength, (number, field, reader) => {
      const call = this.#ledger.find(number);
      if (call?.isLongPoll === false) load.answered(call, now);
      if (field === FAILURE_FIELD) isExpired = this.#onRefusal(number, readFailure(reader)) || isExpired;
      else if (field === NOTICE_FIELD) this.#onNotice(reader);
      else this.#onResponse(number, field, reader);
    });
    this.#options.memberTime.update(time.timeMs, now, time.leadMs);
    if (isExpired) return this.#leaveSession(link);
    if (this.state === 'connected') load.responded(now);
    if (this.#successor !== undefined && !this.#ledger.isReplyDue) return this.#endDrain();
    if (this.#ledger.waitingCount > 0) this.#flushSoon();
  }

  #onNotice(reader: ResponseReader): void {
    this.#options.notices.receive(readNotice(reader));
    // The revision lets the new holder's reads with `session` consistency see the previous holder's writes.
    this.#options.history.saw(reader.revision);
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
    // NO_SPACE is not retried, so the caller reports it.
    if (refusal.code !== 'NO_SPACE') warnOfRefusal(this.#options, 'request', refusal);
    if (verdict === 'rejected' && entry !== undefined) this.#refuse(entry, refusal);
    if (verdict === 'again')
      this.#options.onEvent({ kind: 'retry', member: this.#current?.member ?? '', code: refusal.code });
    return verdict === 'expired';
  }

  /**
   * Replaces an expired session. Writes with an unknown outcome fail; other requests continue. The new session
   * starts at the member of `link`, which is known to respond.
   */
  #leaveSession(link: Link): void {
    this.#sessionId = 0n;
    this.#failover.restart(link);
    this.#endDrain();
    this.#readBalancer.leaveAll();
    for (const call of this.#ledger.expired()) {
      call.outcome = 'unknown';
      this.#pending.reject(call, 'SESSION_EXPIRED', '');
    }
    for (const call of this.#ledger.pendingEntries()) call.forgetSeen();
    this.#options.history.verify();
    this.#options.onEvent({ kind: 'sessionExpired' });
  }

  #expire(call: PendingCall): void {
    const { load, dropped } = this.#options;
    const detail = this.#current === undefined ? this.#describeUnreachable() : '';
    const giveUp = (): void => this.#giveUp(call, 'DEADLINE_EXCEEDED', detail);
    if (!call.isLongPoll && this.state === 'connected') load.missed(call, call.attempts > 0);
    if (this.#ledger.backlog >= SESSION_WINDOW) dropped.withFewStacks(giveUp);
    else giveUp();
  }

  #describeUnreachable(): string {
    const login = this.#loginError === undefined ? '' : `. The last login failed with ${this.#loginError.message}`;
    // A member without a leader does not answer the handshake, but reports its state in heartbeats.
    const waiting = this.#failover.all.find(({ link }) => link.state === 'leaderless');
    const leader = waiting === undefined ? '' : `. The member at ${waiting.link.member} has no leader`;
    return `no member could be reached: ${this.#options.rotation.failureSummary}${leader}${login}`;
  }

  #giveUp(call: PendingCall, code: ErrorCode, detail: string, cause?: unknown): void {
    call.outcome = call.giveUp();
    this.#pending.reject(call, code, detail, cause);
    this.#flushSoon();
  }

  #refuse(call: PendingCall, refusal: Refusal): void {
    const { code, detail } = codeOfFailure(refusal);
    this.#options.history.saw(refusal.revision);
    this.#pending.reject(call, code, detail);
  }
}
