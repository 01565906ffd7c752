/** Sends admin RPCs with failover. It opens no session, which needs a leader, so it also works without one. */
import { parseGivenAddress } from '../../common/endpoints.ts';
import { callError, failoverCodes } from '../calls/call-faults.ts';
import type { CallerOptions, CallOptions } from '../calls/caller.ts';
import type { ConnectionManager } from '../calls/failover/connection-manager.ts';
import { StreamReader } from '../calls/stream/stream-reader.ts';
import { pause, withLinkedSignal, withTimeout } from '../calls/waiting.ts';
import { checkObject } from '../core/argument-types.ts';
import type { ErrorCode } from '../core/error-code.ts';
import { deadlineAfter, invalid } from '../core/numbers.ts';
import { describeTimeout } from '../calls/timeout-errors.ts';
import { checkOptions } from '../core/option-names.ts';
import { invalidArgument, isQuorateError, messageOf, QuorateError } from '../core/quorate-error.ts';
import { onAbort } from '../lib/on-abort.ts';
import type { CallStatus, Connection, Metadata, Stream } from '../transport/transport.ts';
import type { Authenticator } from '../calls/authenticator.ts';

/** Options of every admin call. */
export interface AdminCallOptions extends CallOptions {
  /** Sends the call once, to the member at this `host:port` or URL. Default: any member, with failover. */
  readonly endpoint?: string | undefined;
}

export const ADMIN_CALL_OPTIONS = { signal: true, timeout: true, endpoint: true } as const;

/** A generic service definition, such as `KVDefinition` of `quorate/proto/etcd/kv`. */
export interface RpcService<Name extends string> {
  readonly fullName: string;
  readonly methods: Readonly<Record<Name, RpcMethod>>;
}

interface RpcMethod {
  readonly name: string;
  readonly responseStream?: boolean;
  readonly requestType: { fromPartial(fields: never): unknown; encode(message: never): { finish(): Uint8Array } };
  readonly responseType: { decode(bytes: Uint8Array): unknown };
}

type RequestOf<Method extends RpcMethod> = Parameters<Method['requestType']['fromPartial']>[0];
type ResponseOf<Method extends RpcMethod> = ReturnType<Method['responseType']['decode']>;

/** Makes a unary call. Resolves with the response and with the `host:port` of the member that sent it. */
export type UnaryRpc = <Name extends string, Service extends RpcService<Name>>(
  service: Service,
  method: Name,
  request: RequestOf<Service['methods'][Name]>,
  options?: AdminCallOptions,
) => Promise<{ readonly response: ResponseOf<Service['methods'][Name]>; readonly endpoint: string }>;

export interface AdminRpcDeps extends Pick<CallerOptions, 'rotation' | 'connectionTo' | 'timeoutMs' | 'clock'> {
  readonly connections: ConnectionManager;
  readonly usesTls?: boolean;
  /** The header with the client's name. Writes send it, so that events can name the client. */
  readonly identity?: Metadata;
  /** Undefined for a client without credentials. */
  readonly authenticator: Authenticator | undefined;
  /** Aborted when the client is closed. */
  readonly closed: AbortSignal;
}

interface Call {
  readonly path: string;
  readonly body: Uint8Array;
  readonly isWrite: boolean;
  readonly signal: AbortSignal;
  readonly deadlineAt: number;
}

/** A read fails over to the next member if it gets no response within this time. */
const READ_ATTEMPT_MS = 2_000;
/** A retry needs this much of the timeout left, because a retry that times out makes a write's outcome unknown. */
const RETRY_MIN_MS = 500;
/** Pause before retrying a member that has already failed, for example during a leader election. */
const RETRY_PAUSE_MS = 200;
/** A stream is paused while this many of its messages are unread. */
const BUFFERED_MAX = 16;
/** Error codes that only a running member returns. If all members fail, these are reported before connection errors. */
const PREFERRED_CODES: readonly ErrorCode[] = ['NO_LEADER', 'TIMEOUT', 'NOT_ON_LEARNER', 'STOPPED'];

/** Calls any RPC with the client's transport, failover and login. Use it for RPCs that have no typed method. */
export class AdminRpc {
  readonly #deps: AdminRpcDeps;
  #needsLogin: boolean;

  /** @internal Use `admin.rpc`. */
  constructor(deps: AdminRpcDeps) {
    this.#deps = deps;
    this.#needsLogin = deps.authenticator !== undefined && !('token' in deps.authenticator.metadata());
  }

  /** Makes a call that changes nothing. Without `endpoint`, it retries transient failures until the timeout. */
  readonly read: UnaryRpc = this.#unary(false);
  /** Makes a call that may change state, and retries it only while every attempt is known to have had no effect. */
  readonly write: UnaryRpc = this.#unary(true);

  /**
   * Opens a stream to one member and yields its responses. Leaving the loop cancels the stream. `timeout` limits only
   * the login. `start` sends the requests, and runs a second time if the member rejects the authentication token.
   */
  async *stream<Name extends string, Service extends RpcService<Name>>(
    service: Service,
    name: Name,
    start: (stream: Stream) => void,
    options: AdminCallOptions & { readonly endpoint: string },
  ): AsyncGenerator<ResponseOf<Service['methods'][Name]>, void, undefined> {
    if (typeof start !== 'function') throw invalid('start must be a function that sends the requests', start);
    const { signal, deadlineAt, endpoint = this.#deps.rotation.current } = this.#checked(options ?? {});
    const method = findMethod(service, name);
    for (let mayRetry = true; ; mayRetry = false) {
      await this.#cancelable(signal, (own) => this.#login(own, deadlineAt, endpoint));
      try {
        for await (const bytes of this.#receive(endpoint, `/${service.fullName}/${method.name}`, start, signal)) {
          mayRetry = false;
          yield decode(method, bytes, endpoint, false) as ResponseOf<Service['methods'][Name]>;
        }
        return;
      } catch (error) {
        if (!mayRetry || !this.#invalidatesToken(error)) throw error;
      }
    }
  }

  #unary(isWrite: boolean): UnaryRpc {
    return async (service, name, request, options = {}) => {
      const { signal, deadlineAt, endpoint } = this.#checked(options);
      const method = findMethod(service, name);
      if (method.responseStream === true) throw invalidArgument(`${name} is a streaming method: use rpc.stream`);
      const body = encodeRequest(method, request);
      const [bytes, member] = await this.#cancelable(signal, (own) => {
        const call = { path: `/${service.fullName}/${method.name}`, body, isWrite, signal: own, deadlineAt };
        return endpoint === undefined ? this.#failOver(call) : this.#attempt(call, endpoint);
      }).catch((error: unknown) => {
        const { clock, timeoutMs } = this.#deps;
        throw describeTimeout(error, `the RPC ${method.name}`, options.timeout ?? timeoutMs, { clock });
      });
      return { response: decode(method, bytes, member, isWrite) as never, endpoint: member };
    };
  }

  #checked(options: AdminCallOptions): AdminCallOptions & { readonly deadlineAt: number } {
    checkOptions('this admin call', options, ADMIN_CALL_OPTIONS);
    const { signal, timeout = this.#deps.timeoutMs, endpoint: given } = options;
    if (signal !== undefined && typeof signal?.addEventListener !== 'function') {
      throw invalid('signal must be an AbortSignal', signal);
    }
    const endpoint = typeof given === 'string' ? parseGivenAddress(given, invalidArgument) : undefined;
    if (given !== undefined && endpoint === undefined) throw invalid('endpoint must be one host:port or URL', given);
    return { signal, endpoint, deadlineAt: deadlineAfter(this.#deps.clock.now(), timeout) };
  }

  /** Runs `work` until the caller aborts it (CANCELED) or the client is closed (CLOSED). */
  async #cancelable<T>(signal: AbortSignal | undefined, work: (signal: AbortSignal) => Promise<T>): Promise<T> {
    this.#throwIfAborted(signal);
    try {
      return await withLinkedSignal([signal, this.#deps.closed], work);
    } catch (error) {
      if (isQuorateError(error)) this.#throwIfAborted(signal, error);
      throw error;
    }
  }

  #throwIfAborted(signal: AbortSignal | undefined, error?: QuorateError): void {
    const { outcome = 'notApplied', member } = error ?? {};
    if (signal?.aborted === true) throw new QuorateError('CANCELED', { outcome, member, cause: signal.reason });
    if (this.#deps.closed.aborted) throw new QuorateError('CLOSED', { outcome, member });
  }

  async #failOver(call: Call): Promise<[Uint8Array, string]> {
    const { rotation, clock } = this.#deps;
    const errors = new Map<string | undefined, QuorateError>();
    const round = new Set<string | undefined>();
    for (;;) {
      try {
        return await this.#attempt(call);
      } catch (error) {
        if (!isQuorateError(error) || call.signal.aborted) throw error;
        if (error.outcome !== 'notApplied' || !error.retryable) throw error;
        const { member } = error;
        // Move on after every retryable error: another member may not be overloaded or lagging.
        if (member !== undefined) rotation.failed(member);
        errors.set(member, error);
        round.add(member);
      }
      if (round.has(rotation.current) || this.#needsLogin) {
        round.clear();
        if (call.deadlineAt - clock.now() < RETRY_PAUSE_MS + RETRY_MIN_MS) throw summarize([...errors.values()]);
        await pause(clock, RETRY_PAUSE_MS, call.signal);
      } else if (call.deadlineAt - clock.now() < (errors.has(rotation.current) ? RETRY_MIN_MS : 1)) {
        throw summarize([...errors.values()]);
      }
    }
  }

  /** Sends the call to `endpoint` or to the current member. Logs in again and resends once if the token has expired. */
  async #attempt(call: Call, endpoint?: string): Promise<[Uint8Array, string]> {
    const { rotation } = this.#deps;
    for (let mayRetry = true; ; mayRetry = false) {
      await this.#login(call.signal, call.deadlineAt, endpoint);
      const member = endpoint ?? rotation.current;
      const timeoutMs = Math.min(this.#msUntil(call.deadlineAt), call.isWrite || endpoint ? 2 ** 31 : READ_ATTEMPT_MS);
      const [status, bytes] = await this.#send(call, this.#connectionTo(member, endpoint !== undefined), timeoutMs);
      if (status.name === 'OK' && bytes !== undefined) {
        if (endpoint === undefined) rotation.answered(member);
        return [bytes, member];
      }
      const isTimeout = status.name === 'DEADLINE_EXCEEDED' && status.quorateCode === undefined;
      const error = callError(status, {
        member,
        ...(!call.isWrite && { outcome: 'notApplied' }),
        ...(isTimeout && { detail: `no response within ${Math.ceil(timeoutMs / 100) / 10}s` }),
      });
      // Record an unreachable member even if this call cannot be retried, so that later calls avoid the member.
      if (endpoint === undefined && !call.signal.aborted && failoverCodes.has(error.code))
        rotation.failed(member, error.detail);
      if (!mayRetry || !this.#invalidatesToken(error)) throw error;
    }
  }

  /** A call that names its endpoint may reach another cluster than the client's, so that tools can diagnose both. */
  #connectionTo(member: string, isNamed: boolean): Connection {
    return isNamed ? this.#deps.connections.forCall(member) : this.#deps.connectionTo(member);
  }

  #send(call: Call, connection: Connection, timeoutMs: number): Promise<[CallStatus, Uint8Array | undefined]> {
    const { path, body, signal } = call;
    this.#throwIfAborted(signal);
    return new Promise((resolve) => {
      const metadata = { ...this.#deps.authenticator?.metadata(), ...(call.isWrite && this.#deps.identity) };
      const cancel = connection.unary(path, body, { timeoutMs, metadata }, (status, bytes) => {
        forget();
        resolve([status, bytes]);
      });
      const forget = onAbort(signal, cancel);
    });
  }

  async *#receive(
    member: string,
    path: string,
    start: (stream: Stream) => void,
    signal: AbortSignal | undefined,
  ): AsyncGenerator<Uint8Array, void, undefined> {
    const metadata = this.#deps.authenticator?.metadata() ?? {};
    const reader = new StreamReader(
      (handler) => this.#connectionTo(member, true).stream(path, metadata, handler),
      BUFFERED_MAX,
    );
    const { stream } = reader;
    const forget = onAbort(signal, () => stream.cancel());
    try {
      start(stream);
      for (;;) {
        this.#throwIfAborted(signal);
        const bytes = await reader.read();
        this.#throwIfAborted(signal);
        if (bytes === undefined) break;
        yield bytes;
      }
      const { status } = reader;
      if (status !== undefined && status.name !== 'OK') throw callError(status, { member, outcome: 'notApplied' });
    } finally {
      forget();
      stream.cancel();
    }
  }

  async #login(signal: AbortSignal, deadlineAt: number, endpoint: string | undefined): Promise<void> {
    const { clock, authenticator } = this.#deps;
    if (!this.#needsLogin || authenticator === undefined) return;
    const timeout = this.#msUntil(deadlineAt);
    this.#deps.connections.needBy(deadlineAt);
    await withTimeout(clock, { signal, timeout }, authenticator.login(endpoint), 'no response to the login');
    this.#needsLogin = false;
  }

  /** Returns whether a new login can cure `error`. If so, the next attempt logs in first. */
  #invalidatesToken(error: unknown): boolean {
    if (this.#deps.authenticator === undefined || !isQuorateError(error, 'INVALID_AUTH_TOKEN')) return false;
    this.#needsLogin = true;
    return true;
  }

  #msUntil(deadlineAt: number): number {
    return Math.max(1, deadlineAt - this.#deps.clock.now());
  }
}

function findMethod(service: RpcService<string>, name: string): RpcMethod {
  const methods = service?.methods;
  if (methods === undefined) throw invalid('the service must be a definition such as KVDefinition', service);
  const method = Object.hasOwn(methods, name) ? methods[name] : undefined;
  if (method === undefined) throw invalid(`the method must be one of ${Object.keys(methods).join(', ')}`, name);
  return method;
}

function encodeRequest({ name, requestType }: RpcMethod, request: unknown): Uint8Array {
  // Without its `range_end`, a request would read or delete a single key.
  const field = Object.keys(Object(request) as object).find((one) => one.includes('_'));
  if (field !== undefined)
    throw invalidArgument(`${name} has no field ${JSON.stringify(field)}: fields are in camelCase`);
  try {
    return requestType.encode(requestType.fromPartial(request as never) as never).finish();
  } catch (cause) {
    checkObject(`the ${name} request must be an object`, request);
    throw invalidArgument(`a field of the ${name} request has the wrong type: ${messageOf(cause)}`, { cause });
  }
}

function decode(method: RpcMethod, bytes: Uint8Array, member: string, isWrite: boolean): unknown {
  try {
    return method.responseType.decode(bytes);
  } catch (cause) {
    const detail = `cannot decode the response to ${method.name}`;
    throw new QuorateError('UNRECOGNIZED', { detail, member, cause, outcome: isWrite ? 'applied' : 'notApplied' });
  }
}

/** Combines the last error of each member into one. */
function summarize(errors: readonly QuorateError[]): QuorateError {
  const { code = 'UNAVAILABLE', member } =
    errors.find((error) => PREFERRED_CODES.includes(error.code)) ?? errors[0] ?? {};
  // Prefix each error with its member's address, unless it has one already, as the error of a failed login does.
  const reasons = errors.map((error) =>
    error.detail.includes(`${error.member}: `) ? error.detail : `${error.member}: ${error.detail || error.message}`,
  );
  return new QuorateError(code, { detail: [...new Set(reasons)].join('; '), member, outcome: 'notApplied' });
}
