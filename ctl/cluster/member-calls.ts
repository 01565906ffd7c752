/**
 * Single calls of the members' API, of a member that is named or of whichever answers. They need no session, so they also reach members
 * that have no leader.
 */
import { setMaxListeners } from 'node:events';
import { setTimeout as delay } from 'node:timers/promises';
import {
  callError,
  type Connection,
  type ErrorCode,
  GrpcTransport,
  isQuorateError,
  QuorateError,
  type Stream,
} from '@quorate/client';
import { AuthDefinition } from '@quorate/proto/etcd/auth.js';
import { shownDuration } from '../core/duration.js';
import type { Target } from './target.js';

/** As the generated code describes it. */
export interface Method<Request, Response> {
  readonly name: string;
  readonly requestType: {
    fromPartial(request: never): Request;
    encode(request: Request): { finish(): Uint8Array };
  };
  readonly responseType: { decode(bytes: Uint8Array): Response };
}

export interface Service {
  readonly fullName: string;
}

export interface AskOptions {
  /** Sent again only where it surely came to nothing. Default: it changes nothing, and may be sent as often as is needed. */
  readonly isWrite?: boolean;
  /** Default: that of the settings. */
  readonly timeoutMs?: number;
}

export interface AnyOptions extends AskOptions {
  /** Whom to ask, in this order. Default: those that the settings name. */
  readonly addresses?: readonly string[];
}

export interface Answer<Response> {
  readonly response: Response;
  /** Its address. */
  readonly member: string;
}

/** A member that does not answer a read for so long is left for the next one. */
const READ_ATTEMPT_MS = 2_000;
/** With less time left, a member that has said why it cannot is not asked again: a write without an answer may have happened. */
const REPEAT_LEAST_MS = 500;
/** Before all members are asked once more: an election may be under way. */
const PAUSE_MS = 200;
const LOGIN_MS = 2_000;
/** Messages of a stream that nobody has taken: beyond it the member has to wait. */
const WAITING_MAX = 16;

export class MemberCalls {
  readonly #target: Target;
  readonly #transport: GrpcTransport;
  readonly #signal: AbortSignal;
  readonly #connections = new Map<string, Connection>();
  #token: Promise<string | undefined> | undefined;

  constructor(target: Target, signal: AbortSignal) {
    this.#target = target;
    this.#transport = new GrpcTransport(target.tls);
    this.#signal = signal;
    // Each call under way listens, and there are several for each member.
    setMaxListeners(0, signal);
  }

  /** Those that the settings name. */
  get addresses(): readonly string[] {
    return this.#target.addresses;
  }

  /** Asks the members in turn until one answers, or the time is over. Rejects with QuorateError. */
  async any<Request, Response>(
    service: Service,
    method: Method<Request, Response>,
    request: Request,
    { isWrite = false, timeoutMs = this.#target.timeoutMs, addresses = this.addresses }: AnyOptions = {},
  ): Promise<Answer<Response>> {
    const deadline = performance.now() + timeoutMs;
    const troubles = new Map<string, QuorateError>();
    for (;;) {
      for (const member of addresses) {
        const left = Math.max(1, deadline - performance.now());
        if (troubles.has(member) && left < REPEAT_LEAST_MS) throw allOf([...troubles.values()]);
        const attemptMs = isWrite ? left : Math.min(left, READ_ATTEMPT_MS);
        try {
          const response = await this.at(member, service, method, request, { isWrite, timeoutMs: attemptMs });
          return { response, member };
        } catch (error) {
          if (!isQuorateError(error) || !error.retryable || error.outcome === 'unknown') throw error;
          troubles.set(member, error);
        }
      }
      if (performance.now() + PAUSE_MS >= deadline) throw allOf([...troubles.values()]);
      await delay(PAUSE_MS, undefined, { signal: this.#signal });
    }
  }

  /** Asks one member, once. */
  async at<Request, Response>(
    member: string,
    service: Service,
    method: Method<Request, Response>,
    request: Request,
    { isWrite = false, timeoutMs = this.#target.timeoutMs }: AskOptions = {},
  ): Promise<Response> {
    const path = `/${service.fullName}/${method.name}`;
    const body = method.requestType.encode(request).finish();
    const send = async (): Promise<Uint8Array> => {
      const metadata = await this.#metadata(member);
      return this.#unary(member, path, body, { timeoutMs, metadata, isWrite });
    };
    let answer: Uint8Array;
    try {
      answer = await send();
    } catch (error) {
      // Tokens end, and change with the users. Whoever has no login cannot get another one.
      if (!isQuorateError(error, 'INVALID_AUTH_TOKEN') || this.#target.auth === undefined) throw error;
      this.#token = undefined;
      answer = await send();
    }
    return method.responseType.decode(answer);
  }

  /** The messages that one request brings. Leaving the loop ends the call. */
  async *messages<Request, Response>(
    member: string,
    service: Service,
    method: Method<Request, Response>,
    requests: (stream: Stream) => void,
  ): AsyncGenerator<Response, void, undefined> {
    const metadata = await this.#metadata(member);
    const waiting: Uint8Array[] = [];
    let end: (() => void) | undefined;
    let wake = (): void => undefined;
    const stream = this.#to(member).stream(`/${service.fullName}/${method.name}`, metadata, {
      onMessage: (bytes) => {
        waiting.push(bytes);
        if (waiting.length >= WAITING_MAX) stream.pause();
        wake();
      },
      onEnd: (status) => {
        end = () => {
          if (status.name !== 'OK') throw callError(status, { member, outcome: 'notApplied' });
        };
        wake();
      },
    });
    const leave = (): void => stream.cancel();
    this.#signal.addEventListener('abort', leave, { once: true });
    try {
      requests(stream);
      for (;;) {
        this.#signal.throwIfAborted();
        const bytes = waiting.shift();
        if (bytes !== undefined) yield method.responseType.decode(bytes);
        else if (end !== undefined) return end();
        else {
          stream.resume();
          await new Promise<void>((resolve) => (wake = resolve));
        }
      }
    } finally {
      this.#signal.removeEventListener('abort', leave);
      stream.cancel();
    }
  }

  close(): void {
    for (const connection of this.#connections.values()) connection.close();
  }

  #to(member: string): Connection {
    let connection = this.#connections.get(member);
    if (connection === undefined) {
      connection = this.#transport.connect(member);
      this.#connections.set(member, connection);
    }
    return connection;
  }

  #unary(
    member: string,
    path: string,
    body: Uint8Array,
    options: { timeoutMs: number; metadata: Readonly<Record<string, string>>; isWrite: boolean },
  ): Promise<Uint8Array> {
    this.#signal.throwIfAborted();
    return new Promise((resolve, reject) => {
      const cancel = this.#to(member).unary(path, body, options, (status, answer) => {
        this.#signal.removeEventListener('abort', cancel);
        if (status.name === 'OK' && answer !== undefined) return resolve(answer);
        if (this.#signal.aborted) return reject(this.#signal.reason);
        const isLate =
          status.quorateCode === undefined &&
          /DEADLINE_EXCEEDED|no connection in time/.test(`${status.name} ${status.text}`);
        reject(
          callError(status, {
            member,
            ...(!options.isWrite && { outcome: 'notApplied' }),
            ...(isLate && { detail: `no answer within ${shownDuration(options.timeoutMs)}` }),
          }),
        );
      });
      this.#signal.addEventListener('abort', cancel, { once: true });
    });
  }

  async #metadata(member: string): Promise<Readonly<Record<string, string>>> {
    this.#token ??= this.#login(member);
    const token = await this.#token.catch((error: unknown) => {
      // Another member may do better.
      this.#token = undefined;
      throw error;
    });
    return token === undefined ? {} : { token };
  }

  async #login(member: string): Promise<string | undefined> {
    const { auth } = this.#target;
    if (auth === undefined) return undefined;
    const { authenticate } = AuthDefinition.methods;
    const body = authenticate.requestType.encode({ name: auth.user, password: auth.password }).finish();
    const path = `/${AuthDefinition.fullName}/${authenticate.name}`;
    try {
      const answer = await this.#unary(member, path, body, { timeoutMs: LOGIN_MS, metadata: {}, isWrite: false });
      return authenticate.responseType.decode(answer).token;
    } catch (error) {
      // A cluster without users takes everybody.
      if (isQuorateError(error, 'AUTH_NOT_ENABLED')) return undefined;
      throw error;
    }
  }
}

/** What says most of why nothing works: members that are there and have no leader, rather than those that are gone. */
const telling: readonly ErrorCode[] = ['NO_LEADER', 'TIMEOUT', 'NOT_ON_LEARNER', 'STOPPED'];

function allOf(troubles: readonly QuorateError[]): QuorateError {
  const [first] = troubles;
  const worst = troubles.find(({ code }) => telling.includes(code)) ?? first;
  if (worst === undefined) throw new Error('somebody was asked');
  const detail = troubles.map(
    ({ member, detail: reason, message }) => `${member}: ${reason === '' ? message : reason}`,
  );
  return new QuorateError(worst.code, { detail: detail.join('; '), outcome: 'notApplied' });
}
