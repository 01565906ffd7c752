/**
 * Registers unary methods and wraps each handler with what they all share: request limits, authorization, decoding and
 * encoding, deadlines, error mapping, metrics and the audit log.
 */
import { status as codes } from '@grpc/grpc-js';
import { ownCopy } from '../../../common/own-copy.ts';
import type { Clock } from '../../lib/clock.ts';
import type { Logger } from '../../lib/logger.ts';
import { QuorateError } from '../../lib/quorate-error.ts';
import { traceFields } from '../../lib/trace-context.ts';
import { decodedBytes } from '../../lib/decoded-bytes.ts';
import { REQUEST_BYTES, RequestMemory } from '../../lib/request-memory.ts';
import type { MethodStats, CallStats } from '../../stats/call-stats.ts';
import type { AuthMember, Credentials } from '../../member/auth/auth-member.ts';
import type { Member, RequestOptions } from '../../member/member.ts';
import type { Action } from '../../state/auth/authorize.ts';
import { type Caller, NOBODY } from '../../state/model/caller.ts';
import { audit } from '../../member/auth/audit.ts';
import { auditTargetOf } from './audit-target.ts';
import { type MethodRegistry, methodPath } from './registry.ts';
import { decodeMessage, encodeMessage, type MessageType } from '../framing/codec.ts';
import { wireStatusOf, type WireStatus } from './errors.ts';
import type { LongCalls } from './long-calls.ts';
import { countedBytesMin, type RequestLimiter } from './request-limiter.ts';
import type { UnaryCall } from './unary-call.ts';
import { FLAT, type MessageShape } from '../framing/wire-check.ts';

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

export interface CallContext extends Pick<UnaryCall, 'valueBytesMax'> {
  /** The size of the encoded request. */
  readonly requestBytes: number;
  readonly credentials: Credentials;
  /** The authenticated user, the deadline and the request's heap reservation, to pass on to the member. */
  readonly options: RequestOptions;
  /** True once the client has canceled the call or disconnected. */
  readonly isGone: boolean;
  /** Reserves memory for a large response until it is sent or abandoned. Throws TOO_MANY_REQUESTS or CANCELED. */
  reserve(bytes: number): void;
  /** Returns `options` plus an AbortSignal for cancellation and deadline. Creating it is costly: for slow work only. */
  abortable(): RequestOptions;
  /**
   * Runs work that may block indefinitely, such as waiting for a lock. Its signal is aborted on cancellation, deadline
   * or shutdown. The call is left out of the latency metrics.
   */
  waiting<T>(work: (options: RequestOptions) => Promise<T>): Promise<T>;
}

/**
 * Handles a decoded request. Returns the response message, or a Buffer if the handler has encoded it itself. A handler
 * encodes a list itself: the messages of all calls that resolve together would otherwise be on the heap at once.
 */
export type UnaryHandler<Request, Response> = (request: Request, context: CallContext) => Promise<Response | Buffer>;

export interface MethodTraits<Request> {
  /** The fields of the request that hold nested messages, for the well-formedness check. Default: none. */
  readonly shape?: MessageShape;
  /** Returns whether a learner may serve this request. Default: never, as in etcd. */
  readonly isForLearners?: (request: Request) => boolean;
  /** True if the call can wait indefinitely. Such calls must leave heap for the requests that end their wait. */
  readonly canWait?: boolean;
  /** An upper bound for the heap that the handler needs without reserving it. Default: 0. */
  readonly workBytes?: number;
  /** The heap that each byte of a packed repeated field needs. Default: the request has no such field. */
  readonly bytesPerPackedByte?: number;
}

/** The traits of a call that waits for a lock, with its abort signal, its listeners or its watcher. */
export const WAITING = { canWait: true, workBytes: 4 * 1024 } as const;

/** A larger request keeps little memory beyond its own size, and can have too many fields to copy one by one. */
const UNSHARED_BYTES_MAX = 16 * 1024;

interface ServedMethod<Request, Response> {
  readonly traits: MethodTraits<Request>;
  readonly path: string;
  readonly rule: AccessRule;
  readonly method: UnaryMethod<Request, Response>;
  readonly handler: UnaryHandler<Request, Response>;
  readonly methodStats: MethodStats;
}

export interface CallsDeps {
  readonly methods: MethodRegistry;
  readonly limiter: RequestLimiter;
  readonly longCalls: LongCalls;
  readonly member: Pick<Member, 'expectsLeader' | 'isLearner'>;
  readonly auth: Pick<AuthMember, 'callerOf' | 'nameOf' | 'allow' | 'allowLocally'>;
  /** Returns the access rule of a method path. Throws if there is none. */
  readonly ruleOf: (path: string) => AccessRule;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly stats: CallStats;
}

export class UnaryCalls {
  readonly #deps: CallsDeps;

  constructor(deps: CallsDeps) {
    this.#deps = deps;
  }

  serve<Request, Response>(
    service: { readonly fullName: string },
    method: UnaryMethod<Request, Response>,
    handler: UnaryHandler<Request, Response>,
    traits: MethodTraits<Request> = {},
  ): void {
    const { methods, ruleOf, stats } = this.#deps;
    const path = methodPath(service, method);
    const methodStats = stats.method(path, 'unary');
    const served = { path, rule: ruleOf(path), method, handler, traits, methodStats };
    methods.unary.set(path, (call) => void this.#serve(call, served));
  }

  /** Serves one call. Rejects only with an InvariantError, which is left unhandled so that it ends the process. */
  async #serve<Request, Response>(call: UnaryCall, served: ServedMethod<Request, Response>): Promise<void> {
    const bytes = call.request.length;
    const { limiter, member, clock, auth, logger } = this.#deps;
    const { method, handler, traits, methodStats, path } = served;
    const startedAt = clock.now();
    methodStats.started += 1;
    let context: Context | undefined;
    let caller = NOBODY;
    const fail = (status: WireStatus): void => {
      this.#deps.stats.refused(status.quorateCode ?? '', status.quorateDetail ?? '', call.credentials, caller);
      const hasWaited = context?.hasWaited === true;
      // A deadline that expires while waiting for a lock counts as a cancellation, so that it does not trigger alerts.
      const code = hasWaited && status.code === codes.DEADLINE_EXCEEDED ? codes.CANCELLED : status.code;
      methodStats.end(code, clock.now() - startedAt, hasWaited, 0, call.credentials);
      call.fail(status);
    };
    try {
      limiter.enter(bytes);
    } catch (error) {
      return fail(wireStatusOf(error));
    }
    let encoded: Buffer;
    let user = '';
    let target: string | undefined;
    const memory = new RequestMemory(limiter.heap, traits.canWait === true ? 'low' : undefined);
    try {
      admit(memory, call.request, traits);
      // A denied call is audited too, so its target is read before the permission check.
      if (served.rule === 'change')
        target = auditTargetOf(decodeMessage(method.requestType, call.request, traits.shape));
      if (served.rule !== 'anybody') {
        caller = auth.callerOf(call.credentials);
        // Get the user name for the audit log now, because the call may invalidate the caller's own token.
        if (served.rule === 'change') user = auth.nameOf(caller);
        await this.#authorize(caller, served.rule);
      }
      const request = decodeMessage(method.requestType, call.request, traits.shape);
      if (traits.canWait === true) unshareBytes(call, request as Record<string, unknown>);
      if (member.isLearner && traits.isForLearners?.(request) !== true) throw new QuorateError('NOT_ON_LEARNER');
      if (call.requiresLeader && !member.expectsLeader) throw new QuorateError('NO_LEADER');
      context = new Context(call, caller, memory, this.#deps);
      const response = await handler(request, context);
      encoded = Buffer.isBuffer(response) ? response : encodeMessage(method.responseType, response);
      if (served.rule === 'change') audit(logger, { path, user, target, credentials: call.credentials }, 'done');
    } catch (error) {
      limiter.leave(bytes + (context?.reserved ?? 0));
      const status = this.#statusOf(error, method.name, call.credentials);
      if (served.rule === 'change')
        audit(logger, { path, user, target, credentials: call.credentials }, status.details);
      return fail(status);
    } finally {
      memory.close();
      this.#deps.stats.clients?.requested(1, call.credentials, caller);
    }
    const held = bytes + context.reserved;
    if (encoded.length < countedBytesMin || call.isClosed) limiter.leave(held);
    else leaveOnceSent(limiter, call, held, context.reserved === 0 ? encoded.length : 0);
    methodStats.end(0, clock.now() - startedAt, context.hasWaited, encoded.length, call.credentials);
    call.respond(encoded);
  }

  /** Rejects unless the caller has the permission that the method's access rule requires. */
  async #authorize(caller: Caller, rule: AccessRule): Promise<void> {
    const { auth } = this.#deps;
    const action = ACTIONS[rule];
    if (rule === 'userHere' || rule === 'rootHere') await auth.allowLocally(ACTIONS[rule], { caller });
    else if (action !== undefined) await auth.allow(action, { caller });
  }

  #statusOf(error: unknown, method: string, { traceparent }: Credentials) {
    const status = wireStatusOf(error);
    if (status.isUnexpected) {
      const trace = traceFields(traceparent?.());
      this.#deps.logger.error('request failed with an unexpected error', { method, error, ...trace });
    }
    return status;
  }
}

/** Reserves the heap for decoding and executing a request. Throws TOO_MANY_REQUESTS. */
function admit<Request>(memory: RequestMemory, request: Buffer, traits: MethodTraits<Request>): void {
  const { shape = FLAT, workBytes, bytesPerPackedByte = 0 } = traits;
  memory.admit(REQUEST_BYTES + decodedBytes(request, shape) + request.length * bytesPerPackedByte);
  if (workBytes !== undefined) memory.admitUpTo(workBytes);
}

/** The permission that each access rule requires, regardless of the request's content. */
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
  /** Bytes reserved for the response. They stay reserved while it is being encoded, even if the client has left. */
  reserved = 0;
  hasWaited = false;
  readonly #call: UnaryCall;
  readonly #deps: CallsDeps;

  constructor(call: UnaryCall, caller: Caller, memory: RequestMemory, deps: CallsDeps) {
    this.#call = call;
    this.#deps = deps;
    this.requestBytes = call.request.length;
    this.credentials = call.credentials;
    this.options = call.deadline === undefined ? { caller, memory } : { caller, memory, deadline: call.deadline };
  }

  get valueBytesMax(): number | undefined {
    return this.#call.valueBytesMax;
  }

  get isGone(): boolean {
    return this.#call.isClosed;
  }

  reserve(bytes: number): void {
    if (this.isGone) throw new QuorateError('CANCELED');
    this.#deps.limiter.reserve(bytes);
    this.reserved += bytes;
  }

  abortable(): RequestOptions {
    return { ...this.options, signal: this.#aborter().signal };
  }

  async waiting<T>(work: (options: RequestOptions) => Promise<T>): Promise<T> {
    this.hasWaited = true;
    const aborter = this.#aborter();
    const unsubscribe = this.#deps.longCalls.subscribe((error) => aborter.abort(error));
    try {
      const { caller = NOBODY } = this.options;
      return await work({ caller, signal: aborter.signal });
    } finally {
      unsubscribe();
    }
  }

  #aborter(): AbortController {
    const aborter = new AbortController();
    const { clock } = this.#deps;
    const { deadline } = this.options;
    // The call closed during the authorization check, so `onClosed` would never fire.
    if (this.#call.isClosed) {
      aborter.abort(new QuorateError('CANCELED'));
      return aborter;
    }
    const expire = (): void => aborter.abort(new QuorateError('DEADLINE_EXCEEDED'));
    const timer = deadline === undefined ? undefined : clock.setTimer(expire, deadline - clock.now());
    this.#call.onClosed(() => {
      timer?.cancel();
      aborter.abort(new QuorateError('CANCELED'));
    });
    return aborter;
  }
}

/**
 * Keeps a call counted in `limiter` until its large response is sent, so that shutdown waits for it. `held` is the
 * bytes already counted for the call; `responseBytes` is the response size if not yet counted.
 */
function leaveOnceSent(limiter: RequestLimiter, call: UnaryCall, held: number, responseBytes: number): void {
  limiter.hold(responseBytes);
  call.onClosed(() => limiter.leave(held + responseBytes));
}

/** Copies a request and its decoded fields out of the Buffer pool, whose block the call would keep for its whole wait. */
function unshareBytes(call: UnaryCall, fields: Record<string, unknown>): void {
  if (call.request.length > UNSHARED_BYTES_MAX) return;
  call.request = ownCopy(call.request);
  const copy = (value: unknown): unknown => (Buffer.isBuffer(value) && value.length > 0 ? ownCopy(value) : value);
  for (const name in fields) {
    const value = fields[name];
    fields[name] = Array.isArray(value) ? value.map(copy) : copy(value);
  }
}
