/**
 * Between gRPC and the handlers of unary RPCs: bytes in, bytes out, limits, deadlines, errors. grpc-js is given
 * functions that pass bytes through, so that decoding, encoding and their errors are ours and cost what we make them.
 */
import { status as codes } from '@grpc/grpc-js';
import type { Clock } from '../../lib/clock.js';
import type { Logger } from '../../lib/logger.js';
import { QuorateError } from '../../lib/quorate-error.js';
import { traceFields } from '../../lib/trace-context.js';
import type { MethodStats, CallStats } from '../../stats/call-stats.js';
import type { AuthMember, Credentials } from '../../member/auth/auth-member.js';
import type { Member, RequestOptions } from '../../member/member.js';
import type { Action } from '../../state/auth/authorize.js';
import { type Caller, NOBODY } from '../../state/model/caller.js';
import { audit } from './audit.js';
import { type MethodRegistry, methodPath } from './registry.js';
import { decodeMessage, encodeMessage, type MessageType } from '../framing/codec.js';
import { wireStatusOf, type WireStatus } from './errors.js';
import type { LongCalls } from './long-calls.js';
import { countedBytesMin, type RequestGate } from './request-limiter.js';
import type { UnaryCall } from './unary-call.js';
import { FLAT, type MessageShape } from '../framing/wire-check.js';

/**
 * The permission that a method requires before its handler runs.
 * - `anybody`: none, not even a token.
 * - `request`: the member checks the permissions for the keys or objects that the request names.
 * - `user`: any authenticated user. `root`: the root role. `change`: the root role, and the call is audited.
 * - `userHere`, `rootHere`: like `user` and `root`, but checked against local state when there is no leader, so that
 *   operators can diagnose a cluster without a leader.
 */
export type AccessRule = 'anybody' | 'request' | 'user' | 'root' | 'change' | 'userHere' | 'rootHere';

/** A unary method of a generated service definition. */
export interface UnaryMethod<Request, Response> {
  readonly name: string;
  readonly requestType: MessageType<Request>;
  readonly requestStream: false;
  readonly responseType: MessageType<Response>;
  readonly responseStream: false;
}

export interface CallContext {
  /** Of the message as it came in. */
  readonly requestBytes: number;
  /** Who makes the call, as it says. */
  readonly credentials: Credentials;
  /** The caller and its deadline, for the member. */
  readonly options: RequestOptions;
  /** Nobody waits for the answer any more. */
  readonly isGone: boolean;
  /** Room for an answer that is about to be made, until it is sent or given up. Throws TOO_MANY_REQUESTS. */
  reserve(bytes: number): void;
  /** For work that is worth ending when the caller is gone: costs more than a small request. */
  abortable(): RequestOptions;
  /** For work that may wait as long as others like. Its signal is aborted, with the reason, once nobody waits for it. */
  waiting<T>(work: (options: RequestOptions) => Promise<T>): Promise<T>;
}

/** Answers with a message, or with its bytes where it encodes better by itself. */
export type UnaryHandler<Request, Response> = (request: Request, context: CallContext) => Promise<Response | Buffer>;

export interface MethodTraits<Request> {
  /** Where the request holds messages, for the check that it is well-formed; default: nowhere. */
  readonly shape?: MessageShape;
  /** Reads what comes most faster than the generated code, to the same result. Undefined: that must read it. */
  readonly read?: (message: Buffer) => Request | undefined;
  /** Whether a learner serves it too; default: never, as in etcd. */
  readonly isForLearners?: (request: Request) => boolean;
}

const never = (): boolean => false;
const unread = (): undefined => undefined;

interface ServedMethod<Request, Response> extends Required<MethodTraits<Request>> {
  readonly path: string;
  readonly rule: AccessRule;
  readonly method: UnaryMethod<Request, Response>;
  readonly handler: UnaryHandler<Request, Response>;
  readonly measure: MethodStats;
}

export interface CallsPorts {
  readonly methods: MethodRegistry;
  readonly gate: RequestGate;
  readonly longCalls: LongCalls;
  readonly member: Pick<Member, 'isReady' | 'isLearner'>;
  readonly auth: Pick<AuthMember, 'callerOf' | 'nameOf' | 'allow' | 'allowLocally'>;
  /** Throws for a path that has none. */
  readonly ruleOf: (path: string) => AccessRule;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly measures: CallStats;
}

export class UnaryCalls {
  readonly #ports: CallsPorts;

  constructor(ports: CallsPorts) {
    this.#ports = ports;
  }

  serve<Request, Response>(
    service: { readonly fullName: string },
    method: UnaryMethod<Request, Response>,
    handler: UnaryHandler<Request, Response>,
    { shape = FLAT, read = unread, isForLearners = never }: MethodTraits<Request> = {},
  ): void {
    const { methods, ruleOf, measures } = this.#ports;
    const path = methodPath(service, method);
    const measure = measures.method(path, 'unary');
    const served = { path, rule: ruleOf(path), method, handler, shape, read, isForLearners, measure };
    methods.unary.set(path, (call) => void this.#serve(call, served));
  }

  /** Rejects with an InvariantError only: nobody may catch that. */
  async #serve<Request, Response>(call: UnaryCall, served: ServedMethod<Request, Response>): Promise<void> {
    const bytes = call.request.length;
    const { gate, member, clock, auth, logger } = this.#ports;
    const { method, handler, shape, measure, path } = served;
    const begunAt = clock.now();
    measure.started += 1;
    let context: Context | undefined;
    const refuse = (status: WireStatus): void => {
      this.#ports.measures.refused(status.quorateCode ?? '');
      const isPatient = context?.hasWaited === true;
      // Whoever waits for a lock as long as it likes and leaves has met no failure: alerts on failed calls count deadlines.
      const code = isPatient && status.code === codes.DEADLINE_EXCEEDED ? codes.CANCELLED : status.code;
      measure.end(code, clock.now() - begunAt, isPatient, 0, call.credentials);
      call.fail(status);
    };
    try {
      gate.enter(bytes);
    } catch (error) {
      return refuse(wireStatusOf(error));
    }
    let answer: Buffer;
    let caller = NOBODY;
    let user = '';
    try {
      if (served.rule !== 'anybody') {
        caller = auth.callerOf(call.credentials);
        // Now, because the call may end the login of its own caller.
        if (served.rule === 'change') user = auth.nameOf(caller);
        await this.#admit(caller, served.rule);
      }
      const request = served.read(call.request) ?? decodeMessage(method.requestType, call.request, shape);
      if (member.isLearner && !served.isForLearners(request)) throw new QuorateError('NOT_ON_LEARNER');
      if (call.requiresLeader && !member.isReady) throw new QuorateError('NO_LEADER');
      context = new Context(call, caller, this.#ports);
      const response = await handler(request, context);
      answer = Buffer.isBuffer(response) ? response : encodeMessage(method.responseType, response);
      if (served.rule === 'change') audit(logger, { path, user, credentials: call.credentials }, 'done');
    } catch (error) {
      gate.leave(bytes + (context?.reserved ?? 0));
      const status = this.#statusOf(error, method.name, call.credentials);
      if (served.rule === 'change') audit(logger, { path, user, credentials: call.credentials }, status.details);
      return refuse(status);
    }
    const held = bytes + context.reserved;
    if (answer.length < countedBytesMin || call.isClosed) gate.leave(held);
    else leaveOnceSent(gate, call, held, context.reserved === 0 ? answer.length : 0);
    measure.end(0, clock.now() - begunAt, context.hasWaited, answer.length, call.credentials);
    call.respond(answer);
  }

  /** Rejects unless the caller may call this at all. */
  async #admit(caller: Caller, rule: AccessRule): Promise<void> {
    const { auth } = this.#ports;
    const action = ACTIONS[rule];
    if (rule === 'userHere' || rule === 'rootHere') await auth.allowLocally(ACTIONS[rule], { caller });
    else if (action !== undefined) await auth.allow(action, { caller });
  }

  #statusOf(error: unknown, method: string, { traceparent }: Credentials) {
    const status = wireStatusOf(error);
    if (status.isUnforeseen) {
      const trace = traceFields(traceparent?.());
      this.#ports.logger.error('a request failed for no foreseen reason', { method, error, ...trace });
    }
    return status;
  }
}

/** What must be allowed whatever the request says. */
const ACTIONS = {
  anybody: undefined,
  request: undefined,
  user: { kind: 'anyUser' },
  root: { kind: 'administer' },
  change: { kind: 'administer' },
  userHere: { kind: 'anyUser' },
  rootHere: { kind: 'administer' },
} as const satisfies Readonly<Record<AccessRule, Action | undefined>>;

class Context implements CallContext {
  readonly requestBytes: number;
  readonly credentials: Credentials;
  readonly options: RequestOptions;
  /** Stays so while the answer is made, also when the caller has gone: it takes its memory until then. */
  reserved = 0;
  hasWaited = false;
  readonly #call: UnaryCall;
  readonly #ports: Pick<CallsPorts, 'clock' | 'gate' | 'longCalls'>;

  constructor(call: UnaryCall, caller: Caller, ports: Pick<CallsPorts, 'clock' | 'gate' | 'longCalls'>) {
    this.#call = call;
    this.#ports = ports;
    this.requestBytes = call.request.length;
    this.credentials = call.credentials;
    this.options = call.deadline === undefined ? { caller } : { caller, deadline: call.deadline };
  }

  get isGone(): boolean {
    return this.#call.isClosed;
  }

  reserve(bytes: number): void {
    const { gate } = this.#ports;
    if (this.isGone) throw new QuorateError('CANCELED');
    gate.reserve(bytes);
    this.reserved += bytes;
  }

  abortable(): RequestOptions {
    return { ...this.options, signal: this.#aborter().signal };
  }

  async waiting<T>(work: (options: RequestOptions) => Promise<T>): Promise<T> {
    this.hasWaited = true;
    const aborter = this.#aborter();
    const forget = this.#ports.longCalls.attend((error) => aborter.abort(error));
    try {
      const { caller = NOBODY } = this.options;
      return await work({ caller, signal: aborter.signal });
    } finally {
      forget();
    }
  }

  #aborter(): AbortController {
    const aborter = new AbortController();
    const { clock } = this.#ports;
    const { deadline } = this.options;
    const abort = (reason: QuorateError): void => aborter.abort(reason);
    // Taken back while it was looked at: nobody tells of that any more.
    if (this.#call.isClosed) {
      abort(new QuorateError('CANCELED'));
      return aborter;
    }
    const late = (): void => abort(new QuorateError('DEADLINE_EXCEEDED'));
    const timer = deadline === undefined ? undefined : clock.setTimer(late, deadline - clock.now());
    this.#call.onClosed(() => {
      timer?.cancel();
      abort(new QuorateError('CANCELED'));
    });
    return aborter;
  }
}

/** A member that stops waits for it. `held`: of the request, and reserved. `answerBytes`: that no room was reserved for. */
function leaveOnceSent(gate: RequestGate, call: UnaryCall, held: number, answerBytes: number): void {
  gate.hold(answerBytes);
  call.onClosed(() => {
    gate.release(answerBytes);
    gate.leave(held);
  });
}
