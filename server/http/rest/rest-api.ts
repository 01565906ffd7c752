/** The REST API for keys, watches, locks and elections. It calls the same services as gRPC clients do. */
import type { Logger } from '../../lib/logger.js';
import { QuorateError } from '../../lib/quorate-error.js';
import { localStatusOf } from '../../rpc/call/in-process.js';
import { BadBody, readBody } from '../body.js';
import type { ApiDeps } from '../caller.js';
import { type Exchange, reply, replyAndDiscardRequest } from '../reply.js';
import { text } from '../routes.js';
import { addOrAppend } from './add-and-append.js';
import type { LockDeps } from './attempts.js';
import { CallFailed, Calls, replyWithFailure } from './calls.js';
import { showLeader } from './elections.js';
import { extendExpiring, releaseExpiring, takeExpiring } from './expiring-locks.js';
import { deleteKey, readKey, writeKey } from './keys.js';
import { listKeys } from './list.js';
import { LockWarnings } from './lock-warnings.js';
import { releaseLock, renewLock, showLock, takeLock } from './locks.js';
import { BadRequest, Target } from './target.js';
import { type WatchDeps, watchKeys } from './watch.js';

export type RestApiDeps = ApiDeps & LockDeps & WatchDeps & { readonly logger: Logger };

type Serve = (exchange: Exchange, target: Target, calls: Calls, deps: RestApiDeps) => void | Promise<void>;

const RENEW = /\/renew$/;

/** Returns the handlers, by first path segment and HTTP method. */
function handlersOf(deps: RestApiDeps): ReadonlyMap<string, Record<string, Serve>> {
  const { messageBytesMax } = deps;
  const read: Serve = (exchange, target, calls) => (target.has('list') ? listKeys : readKey)(exchange, target, calls);
  // A handler that ignores the body still waits for the whole request, so that an aborted request has no effect.
  const whenComplete =
    (serve: Serve, checker?: LockWarnings): Serve =>
    async (exchange, target, calls) => {
      const body = await readBody(exchange.request, messageBytesMax, deps);
      checker?.check(exchange, target, body);
      await serve(exchange, target, calls, deps);
    };
  const warnings = new LockWarnings(deps.clock, deps.logger);
  const lockReads = (serve: Serve): Record<string, Serve> => {
    const checked: Serve = (exchange, target, calls) => {
      warnings.check(exchange, target);
      return serve(exchange, target, calls, deps);
    };
    return { GET: checked, HEAD: checked };
  };
  const lockWrite = (renewed: Serve, expiring: Serve): Serve =>
    whenComplete(
      (exchange, target, calls) => (target.has('owner') ? expiring : renewed)(exchange, target, calls, deps),
      warnings,
    );
  const write: Serve = async (exchange, target, calls) =>
    writeKey(exchange, target, calls, await readBody(exchange.request, messageBytesMax, deps));
  const post: Serve = async (exchange, target, calls) =>
    addOrAppend(exchange, target, calls, await readBody(exchange.request, messageBytesMax, deps));
  return new Map<string, Record<string, Serve>>([
    ['kv', { GET: read, HEAD: read, PUT: write, POST: post, DELETE: whenComplete(deleteKey) }],
    ['watch', { GET: watchKeys }],
    ['elections', lockReads(showLeader)],
    [
      'locks',
      {
        ...lockReads(showLock),
        POST: lockWrite(takeLock, takeExpiring),
        PUT: lockWrite(renewLock, extendExpiring),
        DELETE: lockWrite(releaseLock, releaseExpiring),
      },
    ],
  ]);
}

/** Returns a function that serves a request, and resolves with false for a path outside this API. */
export function restApi(deps: RestApiDeps): (exchange: Exchange) => Promise<boolean> {
  const handlers = handlersOf(deps);
  return async (exchange) => {
    const { method = '', url = '' } = exchange.request;
    const [, area = '', rest = '', query = ''] = /^\/([a-z]+)\/([^?]*)\??(.*)$/s.exec(url) ?? [];
    const serves = handlers.get(area);
    if (serves === undefined) return false;
    // PUT on a lock is valid only for /locks/NAME/renew.
    const methods = Object.keys(serves).filter((each) => area !== 'locks' || each !== 'PUT' || RENEW.test(rest));
    const serve = methods.includes(method) ? serves[method] : undefined;
    const name = method === 'PUT' && area === 'locks' ? rest.replace(RENEW, '') : rest;
    try {
      if (serve !== undefined) await serve(exchange, new Target(name, query), new Calls(exchange, deps), deps);
      else reply(exchange, text(405, `${method} is not allowed for this path\n`), { allow: methods.join(', ') });
    } catch (error) {
      if (error instanceof CallFailed) replyWithFailure(exchange, error.status);
      else if (error instanceof QuorateError) replyWithFailure(exchange, localStatusOf(error));
      else if (error instanceof BadRequest) reply(exchange, text(400, `${error.message}\n`));
      else if (error instanceof BadBody) replyAndDiscardRequest(exchange, text(error.status, `${error.message}\n`));
      else throw error;
    }
    return true;
  };
}
