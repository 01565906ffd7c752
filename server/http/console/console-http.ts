/**
 * Serves the web console under `/console/`: its static files, the login, and the API that its page calls. The login
 * cookie holds an auth token of its own, which every member accepts until the logout, also without a leader.
 */
import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { AuthDefinition } from '../../../proto/gen/etcd/auth.ts';
import { parseCookie, stringifySetCookie } from 'cookie';
import { QuorateError } from '../../lib/quorate-error.ts';
import type { HeapAccount } from '../../lib/heap-account.ts';
import { CONSOLE_CODE_BYTES } from '../../lib/memory-budget.ts';
import { RequestMemory } from '../../lib/request-memory.ts';
import { BadBody, readBody } from '../body.ts';
import type { ApiDeps } from '../caller.ts';
import { type Exchange, reply, replyAndDiscardRequest } from '../reply.ts';
import { CallFailed, Calls } from '../rest/calls.ts';
import { JSON_TYPE, text } from '../routes.ts';
import { type ConsoleFiles, loadConsole } from './console-files.ts';
import type { ConsoleAccess, ConsoleReply } from './console-port.ts';
import { assertRoomToParse } from '../json-room.ts';
import { isLocal } from './local-request.ts';
import { meteredTransport } from './metered-transport.ts';

export interface ConsoleDeps {
  /** The value of `--console`. */
  readonly mode: 'auto' | 'read-only' | 'on';
  readonly clusterId: bigint;
  /** Resolves once the member knows the logins and logouts of its peers. Rejects with NO_LEADER during startup. */
  readonly ready: () => Promise<void>;
  /** Returns the token of a new login for the user of an ordinary auth token. Throws TOO_MANY_REQUESTS. */
  readonly logIn: (authToken: string) => string;
  /** Revokes the token of a login. Resolves once the reachable members refuse it. */
  readonly logOut: (token: string) => Promise<void>;
  /** Identifies the user. Throws USER_EMPTY or INVALID_AUTH_TOKEN if a login is needed. */
  readonly open: (token: string | undefined, socket: Socket) => Omit<ConsoleAccess, 'readOnlyReason'>;
}

const HEADERS = {
  'content-security-policy':
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; " +
    "form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'",
  'cross-origin-opener-policy': 'same-origin',
  'cross-origin-resource-policy': 'same-origin',
  'referrer-policy': 'no-referrer',
} as const;
/** A page of another origin cannot send this header, because the CORS headers never allow it. That prevents CSRF. */
const CSRF_HEADER = 'quorate-console';
const BODY_BYTES_MAX = 1024 * 1024;
/** The most views, and the most actions, that the member works on at a time. An open page loads one view. */
const REQUESTS_MAX = 16;
/** The heap of a view or an action without its large responses: its clients, a chunk of a stream, and a screen. */
const WORK_BYTES = 1024 * 1024;
const LOGIN_MS = 5_000;
const API_PATH = /^api\/(login|logout|view|action)(?:\/([a-z-]{1,32}))?$/;

export class ConsoleHttp {
  readonly #deps: ConsoleDeps & ApiDeps;
  /** Browsers send a cookie to all ports of a host, so its name includes the cluster's ID. */
  readonly #cookie: string;
  #loading: Promise<ConsoleFiles | undefined> | undefined;
  readonly #onLoaded: () => void;
  readonly #requests = { view: 0, action: 0 };

  constructor(deps: ConsoleDeps & ApiDeps) {
    this.#deps = deps;
    this.#onLoaded = deps.heap.expectCode(CONSOLE_CODE_BYTES);
    this.#cookie = `quorate-${deps.clusterId.toString(16)}`;
  }

  /** Responds to a request for `/console` or a path below it. */
  async answer(exchange: Exchange): Promise<void> {
    const { request, response } = exchange;
    for (const [name, value] of Object.entries(HEADERS)) response.setHeader(name, value);
    // `--cors` opens the gateway and the REST API to other sites, but never the console.
    response.removeHeader('access-control-allow-origin');
    const [, path] = /^\/console\/([^?]*)/.exec(request.url ?? '') ?? [];
    if (path === undefined) return reply(exchange, text(308, ''), { location: 'console/' });
    const loaded = await this.#load();
    if (loaded === undefined) return replyAndDiscardRequest(exchange, text(404, 'the web console is not installed\n'));
    const [, kind, name = ''] = API_PATH.exec(path) ?? [];
    if (kind === undefined) return serveFile(exchange, loaded, path);
    if (request.method !== 'POST')
      return replyAndDiscardRequest(exchange, text(405, 'only POST is allowed\n'), { allow: 'POST' });
    const { status, body } = await this.#call(exchange, loaded, kind, name).catch(errorReply);
    const answer = { status, type: JSON_TYPE, body: JSON.stringify(body) };
    if (request.readableEnded) reply(exchange, answer);
    else replyAndDiscardRequest(exchange, answer);
  }

  /** Loads the console once. After a failure, the next request tries again. */
  #load(): Promise<ConsoleFiles | undefined> {
    return (this.#loading ??= loadConsole()
      .finally(this.#onLoaded)
      .catch((error: unknown) => {
        this.#loading = undefined;
        throw error;
      }));
  }

  async #call(exchange: Exchange, { api }: ConsoleFiles, kind: string, name: string): Promise<ConsoleReply> {
    const { request } = exchange;
    const { headers, socket } = request;
    if (headers[CSRF_HEADER] === undefined || (headers['sec-fetch-site'] ?? 'same-origin') !== 'same-origin')
      return failure(403, `only the console's own page may call its API, with the header ${CSRF_HEADER}`);
    // The body is read first, so that slow senders cannot use up REQUESTS_MAX.
    const params = parsed(await readBody(request, BODY_BYTES_MAX, this.#deps), this.#deps.heap);
    await this.#deps.ready();
    if (kind === 'login') return this.#login(exchange, params);
    if (kind === 'logout') {
      await this.#revokeCookie(request);
      return this.#setCookie(exchange, '', { maxAge: 0 });
    }
    const member = this.#deps.open(this.#tokenOf(request), socket);
    const access = { ...member, readOnlyReason: this.#readOnlyReason(request, member.user) };
    const pool = kind === 'view' ? 'view' : 'action';
    if (this.#requests[pool] >= REQUESTS_MAX)
      return failure(503, `the console is busy with ${REQUESTS_MAX} other requests`);
    this.#requests[pool] += 1;
    const memory = new RequestMemory(this.#deps.heap);
    try {
      memory.admitUpTo(WORK_BYTES);
      if (kind !== 'view') return await api.act(name, params, access);
      return await api.view(name, params, { ...access, transport: meteredTransport(access.transport, memory) });
    } finally {
      memory.close();
      this.#requests[pool] -= 1;
    }
  }

  #readOnlyReason(request: IncomingMessage, user: string | undefined): string | undefined {
    const { mode } = this.#deps;
    if (mode === 'read-only') return 'The member runs with --console=read-only.';
    if (mode === 'auto' && user === undefined && !isLocal(request))
      return "Without authentication, actions work only at localhost on the member's own machine, or with --console=on.";
    return undefined;
  }

  async #login(exchange: Exchange, params: unknown): Promise<ConsoleReply> {
    const { user: name, password } = Object(params) as Readonly<Record<string, unknown>>;
    if (typeof name !== 'string' || typeof password !== 'string')
      return failure(400, 'a login needs the strings user and password');
    const calls = new Calls(exchange, this.#deps);
    const { token } = await calls.unary(
      AuthDefinition,
      AuthDefinition.methods.authenticate,
      { name, password },
      LOGIN_MS,
    );
    // The new cookie replaces the old one, whose login could then never be ended.
    await this.#revokeCookie(exchange.request);
    return this.#setCookie(exchange, this.#deps.logIn(token));
  }

  async #revokeCookie(request: IncomingMessage): Promise<void> {
    const token = this.#tokenOf(request);
    if (token !== undefined) await this.#deps.logOut(token);
  }

  /** Without a `Path`, the browser sends the cookie only to the API, wherever a proxy has mounted it. */
  #setCookie({ request, response }: Exchange, value: string, lifetime: { maxAge?: number } = {}): ConsoleReply {
    const isSecure = request.socket instanceof TLSSocket || request.headers.origin?.startsWith('https:') === true;
    response.setHeader(
      'set-cookie',
      stringifySetCookie({
        name: this.#cookie,
        value,
        ...lifetime,
        httpOnly: true,
        sameSite: 'strict',
        secure: isSecure,
      }),
    );
    return { status: 200, body: {} };
  }

  #tokenOf({ headers }: IncomingMessage): string | undefined {
    return parseCookie(headers.cookie ?? '')[this.#cookie] || undefined;
  }
}

function serveFile(exchange: Exchange, { files }: ConsoleFiles, path: string): void {
  const { method, headers } = exchange.request;
  const file = files.get(path);
  if (file === undefined) return replyAndDiscardRequest(exchange, text(404, 'not found\n'));
  if (method !== 'GET' && method !== 'HEAD')
    return replyAndDiscardRequest(exchange, text(405, 'only GET and HEAD are allowed\n'));
  const isGzipped = /\bgzip\b(?!;q=0(?:,|$))/.test(String(headers['accept-encoding']));
  const answer = { status: 200, type: file.type, body: isGzipped ? file.gzipped : file.body };
  reply(exchange, answer, { vary: 'accept-encoding', ...(isGzipped && { 'content-encoding': 'gzip' }) });
}

function parsed(body: Buffer, heap: HeapAccount): unknown {
  const json = body.toString();
  assertRoomToParse(json, heap);
  try {
    return JSON.parse(json);
  } catch {
    return undefined;
  }
}

function failure(status: number, error: string): ConsoleReply {
  return { status, body: { error } };
}

function errorReply(error: unknown): ConsoleReply {
  if (error instanceof BadBody) return failure(error.status, error.message);
  if (error instanceof QuorateError && error.code === 'TOO_MANY_REQUESTS') return failure(503, error.detail);
  if (error instanceof QuorateError)
    return error.code === 'NO_LEADER' ? failure(503, error.detail) : failure(401, 'log in first');
  if (!(error instanceof CallFailed)) throw error;
  const { quorateCode: code, text: reason } = error.status;
  if (code === 'AUTHENTICATION_FAILED' || code === 'NO_PASSWORD_USER')
    return failure(401, 'wrong user name or password');
  return failure(code === 'TOO_MANY_REQUESTS' ? 429 : code === 'AUTH_NOT_ENABLED' ? 400 : 503, reason);
}
