/** The REST API for keys, watches, locks and elections. It calls the same services as gRPC clients do. */
import { oneLine } from '../../../common/control-characters.ts';
import type { Logger } from '../../lib/logger.ts';
import { QuorateError } from '../../lib/quorate-error.ts';
import { localStatusOf } from '../../rpc/call/in-process.ts';
import { BadBody, readBody } from '../body.ts';
import type { ApiDeps } from '../caller.ts';
import { type Exchange, reply, replyAndDiscardRequest } from '../reply.ts';
import { text } from '../routes.ts';
import { addOrAppend } from './add-and-append.ts';
import type { LockDeps } from './attempts.ts';
import { CallFailed, Calls, replyWithFailure } from './calls.ts';
import { showLeader } from './elections.ts';
import { extendExpiring, releaseExpiring, takeExpiring } from './expiring-locks.ts';
import { deleteKey, readKey, writeKey } from './keys.ts';
import { listKeys } from './list.ts';
import { releaseLock, renewLock, showLock, takeLock } from './locks.ts';
import { RequestCheck, type RouteTraits } from './request-check.ts';
import { BadRequest, Target } from './target.ts';
import { type WatchDeps, watchKeys } from './watch.ts';

export type RestApiDeps = ApiDeps & LockDeps & WatchDeps & { readonly logger: Logger };

type Serve = (exchange: Exchange, target: Target, calls: Calls, deps: RestApiDeps, body: Buffer) => Promise<void>;

interface Route extends RouteTraits {
  readonly serve: Serve;
}

const RENEW = /\/renew$/;

function reads(route: Route): Record<string, Route> {
  return { GET: route, HEAD: route };
}

function lockWrite(renewed: Serve, expiring: Serve): Route {
  const serve: Serve = (exchange, target, ...rest) =>
    (target.has('owner') ? expiring : renewed)(exchange, target, ...rest);
  return { serve, namesLock: true };
}

/** The routes, by first path segment and HTTP method. */
const ROUTES = new Map<string, Record<string, Route>>([
  [
    'kv',
    {
      ...reads({
        serve: (exchange, target, calls) => (target.flag('list') ? listKeys : readKey)(exchange, target, calls),
      }),
      PUT: {
        serve: (exchange, target, calls, _deps, body) => writeKey(exchange, target, calls, body),
        storesBody: () => true,
        isConditional: true,
      },
      POST: {
        serve: (exchange, target, calls, _deps, body) => addOrAppend(exchange, target, calls, body),
        // Without `add`, the route either appends the body or refuses the request with advice of its own.
        storesBody: (target) => !target.has('add'),
      },
      DELETE: { serve: deleteKey, isConditional: true },
    },
  ],
  ['watch', { GET: { serve: watchKeys } }],
  ['elections', reads({ serve: showLeader, namesLock: true })],
  [
    'locks',
    {
      ...reads({ serve: showLock, namesLock: true }),
      POST: lockWrite(takeLock, takeExpiring),
      PUT: { ...lockWrite(renewLock, extendExpiring), servesHolder: true },
      DELETE: { ...lockWrite(releaseLock, releaseExpiring), servesHolder: true },
    },
  ],
]);

/** Returns a function that serves a request, and resolves with false for a path outside this API. */
export function restApi(deps: RestApiDeps): (exchange: Exchange) => Promise<boolean> {
  const requests = new RequestCheck(deps.clock, deps.logger);
  const serve = async (exchange: Exchange, target: Target, route: Route): Promise<void> => {
    const calls = new Calls(exchange, deps);
    // Every route waits for the whole request, so that an aborted request has no effect.
    const body = await readBody(exchange.request, deps.messageBytesMax, deps);
    requests.check(exchange, target, body, route);
    return route.serve(exchange, target, calls, deps, body);
  };
  return async (exchange) => {
    const { method = '', url = '' } = exchange.request;
    const [, area = '', rest = '', query = ''] = /^\/([a-z]+)\/([^?]*)\??(.*)$/s.exec(url) ?? [];
    const routes = ROUTES.get(area);
    if (routes === undefined) return false;
    // PUT on a lock is valid only for /locks/NAME/renew.
    const methods = Object.keys(routes).filter((each) => area !== 'locks' || each !== 'PUT' || RENEW.test(rest));
    const route = methods.includes(method) ? routes[method] : undefined;
    const name = method === 'PUT' && area === 'locks' ? rest.replace(RENEW, '') : rest;
    try {
      if (route !== undefined) await serve(exchange, new Target(name, query), route);
      else reply(exchange, text(405, `${method} is not allowed for this path\n`), { allow: methods.join(', ') });
    } catch (error) {
      if (error instanceof CallFailed) replyWithFailure(exchange, error.status);
      else if (error instanceof QuorateError) replyWithFailure(exchange, localStatusOf(error));
      else if (error instanceof BadRequest) reply(exchange, text(400, `${oneLine(error.message)}\n`));
      else if (error instanceof BadBody) replyAndDiscardRequest(exchange, text(error.status, `${error.message}\n`));
      else throw error;
    }
    return true;
  };
}
