/**
 * The server side of one Session.Exchange stream, on any transport. The stream carries a client's requests in batches
 * (frames), within a session that deduplicates retried writes. This class registers or resumes the session, executes
 * the requests and sends their replies. It goes through these stages:
 *
 *     first      no frame has arrived yet
 *     opening    the session is being registered or looked up; requests wait
 *     open       requests are executed
 *     leaving    the member is shutting down: requests in flight finish, and new ones are rejected
 *     over       nothing is sent or received any more
 *
 * Reading pauses while too many requests are waiting for their replies to be written.
 */
import { status } from '@grpc/grpc-js';
import type { Leadership as WireLeadership, Open } from '../../../proto/gen/quorate/v1/session.ts';
import { InvariantError } from '../../../common/assert.ts';
import type { Clock } from '../../lib/clock.ts';
import type { Logger } from '../../lib/logger.ts';
import { QuorateError } from '../../lib/quorate-error.ts';
import { traceFields } from '../../lib/trace-context.ts';
import { RequestMemory } from '../../lib/request-memory.ts';
import type { CallStats, MethodStats, Origin } from '../../stats/call-stats.ts';
import type { Member, RequestOptions } from '../../member/member.ts';
import type { Leadership, SessionMember } from '../../member/session-member.ts';
import type { SessionInfo } from '../../state/model/result.ts';
import { type Caller, NOBODY } from '../../state/model/caller.ts';
import { MalformedMessage } from '../framing/codec.ts';
import { wireErrors } from '../call/errors.ts';
import type { LongCalls } from '../call/long-calls.ts';
import type { RequestLimiter } from '../call/request-limiter.ts';
import { FrameAdmission } from './frame-admission.ts';
import type { RequestStats } from './request-stats.ts';
import { type Content, small } from './reply-content.ts';
import { toSessionFailure } from './session-failure.ts';
import { serverFrame, type SizedRequest } from './session-frames.ts';
import { SessionNotices, type SessionNoticesDeps } from './session-notices.ts';
import type { SessionExchange, SessionSink } from './session-port.ts';
import { SessionReplies } from './session-replies.ts';
import type { SessionRequests } from './session-requests.ts';
import { clientOfSession, shortClientName } from '../../../common/client-name.ts';
import type { Sender } from '../../lib/owners.ts';

export const protocolVersion = 1;
/** Maximum requests in flight on one client stream. At this limit, the member stops reading from the stream. */
export const requestsInFlightMax = 1_024;

export interface ExchangeDeps extends Pick<SessionNoticesDeps, 'grants'> {
  readonly member: Pick<Member, 'isLearner'>;
  readonly sessions: SessionMember;
  readonly requests: SessionRequests;
  readonly limiter: RequestLimiter;
  readonly longCalls: LongCalls;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly stats: CallStats;
  readonly statsOf: RequestStats;
}

/** A batch of requests that arrived in one message from the client. */
interface Frame {
  /**
   * The requests of this batch that have not started yet, last one first. Each is removed when it starts, so that a
   * large request is not kept in memory until the whole batch is done.
   */
  readonly unstarted: SizedRequest[];
  readonly settled: number;
  /** Set if the request limiter rejected the frame. All its requests then fail with this error. */
  readonly refusal: QuorateError | undefined;
  /** The encoded size. Unless the frame was rejected, it counts against the memory limit until the last reply. */
  readonly bytes: number;
  /** Holds the heap of the decoded requests until the last reply. */
  readonly admission: FrameAdmission;
  /**
   * The number of requests in this batch whose reply is not written yet, plus one until all of them have started, so
   * that the count cannot reach 0 early.
   */
  unanswered: number;
  /** How many of the unanswered requests wait for a lock. */
  waits: number;
}

interface InFlight {
  readonly number: number;
  readonly frame: Frame;
  readonly isWrite: boolean;
  /** The request's W3C trace context, or '' if the client sent none. */
  readonly traceparent: string;
  readonly methodStats: MethodStats;
  /** True for a wait for a lock, which is left out of the latency metrics. */
  readonly isWait: boolean;
  readonly startedAt: number;
  /** Holds the heap of the result until the reply is written. */
  readonly memory: RequestMemory;
  abandon: () => void;
  /** True once the reply is queued for writing. */
  isAnswered: boolean;
}

const noop = (): void => undefined;
/** The errors that mean that the client is not authenticated, or that its token is no longer valid. */
const LOGIN_CODES: ReadonlySet<string> = new Set(['USER_EMPTY', 'INVALID_AUTH_TOKEN']);

export class Exchange implements SessionExchange {
  readonly #sink: SessionSink;
  readonly #deps: ExchangeDeps;
  readonly #caller: Caller;
  readonly #address: string;
  readonly #origin: Origin;
  #sender: Sender;
  readonly #replies: SessionReplies;
  readonly #notices: SessionNotices;
  readonly #inFlight = new Map<number, InFlight>();
  /** The request batches from the client in which some requests have not started yet. */
  readonly #unread: Frame[] = [];
  #stage: 'first' | 'opening' | 'open' | 'leaving' | 'over' = 'first';
  #session = 0;
  #settled = 0;
  #lastNumber = 0;
  #isPaused = false;
  #isHalfClosed = false;
  #goodbye: QuorateError | undefined;
  #lastLeadership = '';
  #stopListening = noop;
  #unsubscribe = noop;
  #disconnect = noop;

  constructor(sink: SessionSink, deps: ExchangeDeps, caller: Caller, origin: Origin) {
    const { limiter, clock, longCalls } = deps;
    this.#caller = caller;
    this.#address = origin.address();
    this.#origin = origin;
    this.#sender = origin;
    this.#sink = sink;
    this.#deps = deps;
    this.#replies = new SessionReplies({
      sink,
      limiter,
      clock,
      time: () => deps.sessions.time(),
      idle: () => this.#maybeEnd(),
      failed: (error) => this.#onUnexpectedError(error),
    });
    this.#notices = new SessionNotices({ grants: deps.grants, replies: this.#replies, heap: limiter.heap, caller });
    this.#unsubscribe = longCalls.subscribe((error) => this.#leave(error));
  }

  receive(bytes: Buffer): void {
    if (this.#stage === 'leaving' || this.#stage === 'over') return;
    const admission = new FrameAdmission(this.#deps.limiter.heap);
    try {
      const frame = admission.read(bytes);
      if (frame.kind === 'requests') return this.#take(frame.requests, Number(frame.settled), bytes.length, admission);
      admission.close();
      if (frame.kind === 'open') this.#open(frame.open);
      else throw new QuorateError('UNIMPLEMENTED', 'this member does not support this kind of frame');
    } catch (error) {
      admission.close();
      if (error instanceof MalformedMessage) this.#end(new QuorateError('INVALID_FRAME', error.message));
      else if (error instanceof QuorateError) this.#end(error);
      else throw error;
    }
  }

  halfClosed(): void {
    this.#isHalfClosed = true;
    this.#maybeEnd();
  }

  drained(): void {
    this.#replies.drained();
  }

  close(): void {
    if (this.#stage === 'over') return;
    this.#stage = 'over';
    this.#stopListening();
    this.#unsubscribe();
    this.#disconnect();
    this.#replies.close();
    this.#notices.close();
    for (const { abandon, memory } of this.#inFlight.values()) {
      abandon();
      memory.close();
    }
    const open = [...this.#inFlight.values()].map(({ frame }) => frame);
    for (const frame of new Set([...open, ...this.#unread])) this.#leaveLimiter(frame);
    this.#inFlight.clear();
    this.#unread.length = 0;
  }

  // The handshake that opens the stream.

  #open({ protocolVersion: version, sessionId, clientName }: Open): void {
    if (this.#stage !== 'first') throw new QuorateError('INVALID_FRAME', 'the exchange is already open');
    if (version !== protocolVersion) {
      throw new QuorateError('UNSUPPORTED_VERSION', `${version}, this member speaks ${protocolVersion}`);
    }
    if (this.#deps.member.isLearner) throw new QuorateError('NOT_ON_LEARNER');
    this.#stage = 'opening';
    const client = shortClientName(clientOfSession(clientName));
    this.#sender = { address: () => this.#address, clientName: () => client };
    this.#flow();
    const { sessions } = this.#deps;
    const found =
      sessionId === 0n
        ? sessions.register(clientName, { caller: this.#caller })
        : this.#find(Number(sessionId), clientName);
    found.then(
      (session) => {
        if (session === undefined) this.#end(new QuorateError('SESSION_EXPIRED', `session ${sessionId}`));
        else this.#welcome(session);
      },
      (error: unknown) => this.#endFor(error),
    );
  }

  /** Looks up a session to resume. The client name must match too, because a new cluster reuses session IDs. */
  async #find(id: number, clientName: string): Promise<SessionInfo | undefined> {
    const session = await this.#deps.sessions.find(id, { caller: this.#caller });
    if (session === undefined) return undefined;
    const isNamed = clientName !== '' && session.clientName !== '';
    const isSame = session.clientName === clientName;
    // A session that was opened before authentication was enabled has no owner to check. An authenticated user may
    // resume it only by presenting its client name, which is hard to guess.
    const predatesAuth = this.#caller !== NOBODY && session.user === 0;
    return (predatesAuth ? isNamed && isSame : !isNamed || isSame) ? session : undefined;
  }

  #welcome({ id, ttlMs, applied, settled }: SessionInfo): void {
    if (this.#stage !== 'opening') return;
    const { sessions } = this.#deps;
    this.#stage = 'open';
    this.#session = id;
    this.#disconnect = sessions.connect(id);
    this.#settled = settled;
    const leadership = leadershipToWire(sessions.leadership);
    this.#lastLeadership = leadershipKey(leadership);
    const value = {
      protocolVersion,
      sessionId: BigInt(id),
      clusterId: sessions.clusterId,
      memberId: sessions.memberId,
      leadership,
      sessionTtlMs: BigInt(ttlMs),
      windowReplies: sessions.window.replies,
      windowBytes: BigInt(sessions.window.bytes),
      requestsInFlight: requestsInFlightMax,
      appliedSequence: BigInt(applied),
      requestBytesMax: this.#deps.requests.bytesMax,
    };
    this.#replies.begin(serverFrame({ $case: 'welcome', value }));
    this.#stopListening = sessions.onLeadershipChange((changed) => this.#notifyLeadership(changed));
    this.#proceed();
  }

  #notifyLeadership(changed: Leadership): void {
    const leadership = leadershipToWire(changed);
    const text = leadershipKey(leadership);
    if (text === this.#lastLeadership) return;
    this.#lastLeadership = text;
    this.#replies.notify(serverFrame({ $case: 'leadership', value: leadership }));
  }

  // Requests

  #take(requests: readonly SizedRequest[], settled: number, bytes: number, admission: FrameAdmission): void {
    if (this.#stage === 'first') throw new QuorateError('INVALID_FRAME', 'requests before the exchange is opened');
    if (!Number.isSafeInteger(settled)) throw new QuorateError('INVALID_FRAME', `settled up to ${settled}`);
    this.#deps.stats.clients?.requested(requests.length, this.#sender, this.#caller);
    let refusal: QuorateError | undefined;
    try {
      this.#deps.limiter.enter(bytes);
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      refusal = error;
    }
    this.#unread.push({
      unstarted: requests.toReversed(),
      settled,
      refusal,
      bytes,
      admission,
      unanswered: requests.length + 1,
      waits: 0,
    });
    this.#proceed();
  }

  /** Starts queued requests until the in-flight limit is reached. */
  #proceed(): void {
    for (let frame = this.#unread[0]; frame !== undefined; frame = this.#unread[0]) {
      this.#settled = Math.max(this.#settled, frame.settled);
      while (this.#stage === 'open' && this.#hasRoom) {
        const request = frame.unstarted.pop();
        if (request === undefined) break;
        this.#start(request, frame);
      }
      if (this.#stage !== 'open' || frame.unstarted.length > 0) break;
      this.#unread.shift();
      this.#answered(frame);
    }
    this.#flow();
    this.#maybeEnd();
  }

  get #hasRoom(): boolean {
    return this.#inFlight.size < requestsInFlightMax;
  }

  #start(sized: SizedRequest, frame: Frame): void {
    const { number: wireNumber, request, timeoutMs } = sized.request;
    const number = Number(wireNumber);
    if (!Number.isSafeInteger(number) || number <= this.#lastNumber) {
      this.#end(new QuorateError('INVALID_FRAME', `request ${wireNumber} after request ${this.#lastNumber}`));
      return;
    }
    this.#lastNumber = number;
    if (request?.$case === 'cancel') {
      this.#cancel(Number(request.value.number));
      this.#answered(frame);
      return;
    }
    const entry = this.#enter(sized, frame);
    const refusal = frame.refusal ?? sized.refusal;
    if (refusal !== undefined) {
      this.#fail(entry, refusal);
      return;
    }
    const caller = this.#caller;
    const address = this.#address;
    const deadline = timeoutMs === 0 ? undefined : this.#deps.clock.now() + timeoutMs;
    const { memory } = entry;
    const options: RequestOptions =
      deadline === undefined ? { caller, address, memory } : { caller, address, memory, deadline };
    const writer = { session: this.#session, settled: this.#settled };
    const { answer, abandon } = this.#deps.requests.start(sized, writer, options);
    entry.abandon = abandon;
    void answer.then(
      (content) => this.#reply(entry, content),
      (error: unknown) => this.#fail(entry, error),
    );
  }

  #enter({ request }: Pick<SizedRequest, 'request'>, frame: Frame): InFlight {
    const entry: InFlight = {
      number: Number(request.number),
      frame,
      isWrite: request.sequence !== 0n,
      traceparent: request.traceparent,
      methodStats: this.#deps.statsOf(request.request?.$case),
      isWait: request.request?.$case === 'grantAwait',
      startedAt: this.#deps.clock.now(),
      memory: new RequestMemory(this.#deps.limiter.heap),
      abandon: noop,
      isAnswered: false,
    };
    if (entry.isWait) frame.waits += 1;
    this.#inFlight.set(entry.number, entry);
    return entry;
  }

  #record({ methodStats, isWait, startedAt, traceparent }: InFlight, code: status): void {
    const origin = traceparent === '' ? this.#origin : { address: () => this.#address, traceparent: () => traceparent };
    methodStats.end(code, this.#deps.clock.now() - startedAt, isWait, 0, origin);
  }

  /** Cancels a request in flight. If its reply is already queued, the client still receives the reply. */
  #cancel(number: number): void {
    const entry = this.#inFlight.get(number);
    if (entry === undefined || entry.isAnswered) return;
    this.#inFlight.delete(number);
    this.#record(entry, status.CANCELLED);
    entry.abandon();
    entry.memory.close();
    this.#answered(entry.frame, entry.isWait);
  }

  #reply(entry: InFlight, content: Content, code = status.OK): void {
    if (this.#inFlight.get(entry.number) !== entry) return;
    this.#record(entry, code);
    entry.isAnswered = true;
    if (code !== status.OK) entry.memory.close();
    this.#replies.add({ number: entry.number, content, written: () => this.#written(entry) });
    if (content.kind === 'small' && content.subscription !== undefined) this.#notices.subscribe(content.subscription);
  }

  #fail(entry: InFlight, error: unknown): void {
    if (error instanceof InvariantError) throw error;
    const known = error instanceof QuorateError ? error : this.#unexpected(error, entry.traceparent);
    // On an auth error, end the stream so that the client logs in again and resends. Failing only this write would
    // leave a gap in the session's write sequence numbers.
    if (LOGIN_CODES.has(known.code)) return this.#end(known);
    this.#deps.stats.refused(known.code, known.detail, this.#sender, this.#caller);
    const failure = toSessionFailure(known, entry.isWrite, this.#deps.sessions.revision);
    this.#reply(entry, small({ $case: 'failure', value: failure }), wireErrors[known.code].status);
  }

  #unexpected(error: unknown, traceparent?: string): QuorateError {
    const trace = traceFields(traceparent);
    this.#deps.logger.error('request failed with an unexpected error', { method: 'Exchange', error, ...trace });
    return new QuorateError('OUTCOME_UNKNOWN', 'internal error');
  }

  #written({ number, frame, memory, isWait }: InFlight): void {
    memory.close();
    // The request is no longer in flight if the stream closed while earlier replies were being handled.
    if (!this.#inFlight.delete(number)) return;
    this.#answered(frame, isWait);
    this.#proceed();
  }

  #answered(frame: Frame, isWait = false): void {
    if (isWait) frame.waits -= 1;
    frame.unanswered -= 1;
    if (frame.unanswered === 0) this.#leaveLimiter(frame);
    else if (frame.unanswered === frame.waits) frame.admission.keepWaits(frame.waits);
  }

  #leaveLimiter({ refusal, bytes, admission }: Frame): void {
    admission.close();
    if (refusal === undefined) this.#deps.limiter.leave(bytes);
  }

  #flow(): void {
    const isReading = this.#stage === 'first' || this.#stage === 'open';
    const mustPause = !isReading || this.#unread.length > 0 || !this.#hasRoom;
    if (mustPause === this.#isPaused || this.#stage === 'over') return;
    this.#isPaused = mustPause;
    if (mustPause) this.#sink.pause();
    else this.#sink.resume();
  }

  // Shutdown

  /** Handles member shutdown: rejects the requests that have not started, and ends after those in flight. */
  #leave(error: QuorateError): void {
    if (this.#stage !== 'open') {
      this.#end(error);
      return;
    }
    this.#stage = 'leaving';
    this.#goodbye = error;
    this.#flow();
    for (const frame of this.#unread.splice(0)) this.#refuseRest(frame, error);
    // A lock's long poll would keep the client on this member, unable to write, until the shutdown closes the stream.
    for (const { number, isWait } of this.#inFlight.values()) if (isWait) this.#cancel(number);
    this.#maybeEnd();
  }

  #refuseRest(frame: Frame, error: QuorateError): void {
    for (const { request } of frame.unstarted.reverse()) {
      const number = Number(request.number);
      if (request.request?.$case === 'cancel' || this.#inFlight.has(number)) {
        this.#answered(frame);
        continue;
      }
      this.#fail(this.#enter({ request }, frame), error);
    }
    this.#answered(frame);
  }

  #maybeEnd(): void {
    const isLeaving = this.#stage === 'leaving' || this.#isHalfClosed;
    if (!isLeaving || this.#stage === 'opening' || this.#stage === 'over') return;
    if (this.#inFlight.size > 0 || this.#unread.length > 0 || !this.#replies.isIdle) return;
    this.#end(this.#goodbye);
  }

  #endFor(error: unknown): void {
    if (error instanceof InvariantError) throw error;
    const known = error instanceof QuorateError ? error : this.#unexpected(error);
    this.#deps.stats.clients?.refused(known.code, known.detail, this.#sender, this.#caller);
    this.#end(known);
  }

  #onUnexpectedError(error: unknown): void {
    if (this.#stage !== 'over') this.#endFor(error);
  }

  /** Ends the stream at once, sending the error `goodbye` first if given. Requests in flight get no reply. */
  #end(goodbye: QuorateError | undefined): void {
    if (this.#stage === 'over') return;
    if (goodbye !== undefined)
      this.#sink.write(serverFrame({ $case: 'goodbye', value: { failure: toSessionFailure(goodbye, false) } }));
    this.close();
    this.#sink.end();
  }
}

function leadershipToWire({ leader, term, members }: Leadership): WireLeadership {
  const clientUrls = members.find(({ id }) => id === leader)?.clientUrls ?? [];
  const memberUrls = members.flatMap((member) => member.clientUrls);
  return { leaderId: leader, term: BigInt(term), clientUrls: [...clientUrls], memberUrls };
}

function leadershipKey({ leaderId, term, clientUrls, memberUrls }: WireLeadership): string {
  return `${leaderId}/${term}/${clientUrls.join()}/${memberUrls.join()}`;
}
