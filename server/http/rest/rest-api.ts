/** The REST API for keys, watches and locks, for curl and scripts. It calls the same services as gRPC clients do. */
import type { Clock } from '../../lib/clock.js';
import type { LocalStatus } from '../../rpc/call/in-process.js';
import { BadBody, bodyOf } from '../body.js';
import type { Caller } from '../caller.js';
import { type Exchange, reply, replyAndDiscardRequest } from '../reply.js';
import { text } from '../routes.js';
import { statusCodes } from '../statuses.js';
import { CallFailed, Calls } from './calls.js';
import { deleteKey, readKey, writeKey } from './keys.js';
import { listKeys } from './list.js';
import { type OwnLeases, releaseLock, renewLock, showLock, takeLock } from './locks.js';
import { BadRequest, Target } from './target.js';
import { watchKeys } from './watch.js';

export interface RestApiParts {
  readonly inProcess: Caller['inProcess'];
  readonly leases: OwnLeases;
  readonly clock: Clock;
  readonly messageBytesMax: number;
}

type Serve = (exchange: Exchange, target: Target, calls: Calls) => void | Promise<void>;

const RENEW = /\/renew$/;

export class RestApi {
  readonly #parts: RestApiParts;
  /** The handlers, by first path segment and HTTP method. */
  readonly #handlers: Readonly<Record<string, Readonly<Record<string, Serve>>>>;

  constructor(parts: RestApiParts) {
    this.#parts = parts;
    const { clock, leases, messageBytesMax } = parts;
    const read: Serve = (exchange, target, calls) =>
      target.has('list') ? listKeys(exchange, target, calls) : readKey(exchange, target, calls);
    // Makes a handler that ignores the body wait until the whole request has arrived, so an aborted request has no
    // effect.
    const whenComplete =
      (serve: Serve): Serve =>
      async (exchange, target, calls) => {
        await bodyOf(exchange.request, messageBytesMax, clock);
        await serve(exchange, target, calls);
      };
    this.#handlers = {
      kv: {
        GET: read,
        HEAD: read,
        PUT: async (exchange, target, calls) =>
          writeKey(exchange, target, calls, await bodyOf(exchange.request, messageBytesMax, clock)),
        DELETE: whenComplete(deleteKey),
      },
      watch: {
        GET: (exchange, target, calls) =>
          watchKeys(exchange, target, { calls, clock, refuse: (status) => refuse(exchange, status) }),
      },
      locks: {
        GET: showLock,
        HEAD: showLock,
        POST: whenComplete((exchange, target, calls) => takeLock(exchange, target, { calls, clock, leases })),
        PUT: whenComplete(renewLock),
        DELETE: whenComplete(releaseLock),
      },
    };
  }

  /**
   * Serves a request, or returns undefined if its path is not part of this API. Rejects only on an unexpected error.
   */
  answer(exchange: Exchange): Promise<void> | undefined {
    const { method = '', url = '' } = exchange.request;
    const [, area = '', rest = '', query = ''] = /^\/([a-z]+)\/([^?]*)\??(.*)$/s.exec(url) ?? [];
    const serves = Object.hasOwn(this.#handlers, area) ? this.#handlers[area] : undefined;
    if (serves === undefined) return undefined;
    // PUT on a lock is valid only for /locks/NAME/renew.
    const methods = Object.keys(serves).filter((each) => area !== 'locks' || each !== 'PUT' || RENEW.test(rest));
    const serve = methods.includes(method) ? serves[method] : undefined;
    if (serve === undefined) {
      reply(exchange, text(405, `${method} is not allowed for this path\n`), { allow: methods.join(', ') });
      return Promise.resolve();
    }
    return this.#serve(
      exchange,
      () => new Target(method === 'PUT' && area === 'locks' ? rest.replace(RENEW, '') : rest, query),
      serve,
    );
  }

  async #serve(exchange: Exchange, targetOf: () => Target, serve: Serve): Promise<void> {
    try {
      await serve(exchange, targetOf(), new Calls(exchange, this.#parts.inProcess));
    } catch (error) {
      if (error instanceof CallFailed) refuse(exchange, error.status);
      else if (error instanceof BadRequest) reply(exchange, text(400, `${error.message}\n`));
      else if (error instanceof BadBody) replyAndDiscardRequest(exchange, text(error.status, `${error.message}\n`));
      else throw error;
    }
  }
}

/** Advice that is appended to etcd's error text, by error code. */
const hints: Readonly<Record<string, string>> = {
  USER_EMPTY: ': log in at /v3/auth/authenticate, and send the token as Authorization',
};

function refuse(
  exchange: Exchange,
  status: Pick<LocalStatus, 'name' | 'text' | 'quorateCode' | 'quorateDetail'>,
): void {
  const { name, text: message, quorateCode: code = '', quorateDetail: detail = '' } = status;
  const more = hints[code] ?? (detail === '' ? '' : `: ${detail}`);
  reply(exchange, text(httpStatusOf(name, code), `${message}${more}\n`), code === '' ? {} : { 'quorate-code': code });
}

function httpStatusOf(name: LocalStatus['name'], code: string): number {
  if (code === 'USER_EMPTY') return 401;
  // The write may have been applied. A 503 would imply that it was not, and proxies would retry it.
  return code === 'OUTCOME_UNKNOWN' ? 504 : statusCodes[name].http;
}
