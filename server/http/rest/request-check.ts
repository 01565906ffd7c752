/** Checks every REST request for parts that its route would ignore, and for a name that is probably a mistake. */
import type { IncomingHttpHeaders } from 'node:http';
import { looksLikeFullName } from '../../../common/lock-names.ts';
import type { Clock } from '../../lib/clock.ts';
import { LogThrottle } from '../../lib/log-throttle.ts';
import type { Logger } from '../../lib/logger.ts';
import type { Exchange } from '../reply.ts';
import { BadRequest, type Target } from './target.ts';

/** How a route uses its request. Each trait is false by default. */
export interface RouteTraits {
  /** Returns whether the body is a value to store. */
  readonly storesBody?: (target: Target) => boolean;
  /** The route applies `If-Match` and `If-None-Match`. */
  readonly isConditional?: boolean;
  /** The path names a lock or an election. */
  readonly namesLock?: boolean;
  /** The route renews or releases a lock. It only warns, because a refusal would cost the holder its lock or leave it held. */
  readonly servesHolder?: boolean;
}

/** Minimum time between two log lines about the same client and warning. */
const LOG_INTERVAL_MS = 3_600_000;
const LOGGED_NAME_BYTES_MAX = 200;
/** HTTP libraries send these bodies for a request without parameters. */
const EMPTY_BODY = /^(\{\s*\}|null)?$/;
const EMPTY_BODY_BYTES_MAX = 64;

export class RequestCheck {
  readonly #logger: Logger;
  readonly #throttle: LogThrottle;

  constructor(clock: Clock, logger: Logger) {
    this.#logger = logger;
    this.#throttle = new LogThrottle(clock, LOG_INTERVAL_MS);
  }

  /** Throws BadRequest for a mistake. On a route that serves a holder, it sets and logs `Quorate-Warning` instead. */
  check({ request, response }: Exchange, target: Target, body: Buffer, route: RouteTraits): void {
    const { headers, method, socket } = request;
    const isRead = method === 'GET' || method === 'HEAD';
    const mistakes = [
      route.storesBody?.(target) !== true &&
        !isEmpty(body) &&
        'this request takes no body: pass parameters in the URL, as in ?ttl=60',
      target.hasConflictingValues && 'a parameter has several values: pass each parameter once',
      !/^(identity)?$/i.test(headers['content-encoding'] ?? '') &&
        'Content-Encoding: a body is not decompressed, so send it without this header',
      // Caches and proxies add conditions to reads, and a full response satisfies them.
      ...(isRead ? [] : writeHeaderMistakes(headers, route)),
      ...(route.namesLock === true ? nameMistakes(target.encodedName, method) : []),
    ].filter(Boolean);
    if (mistakes.length === 0) return;
    const warning = mistakes.join('; ');
    if (route.servesHolder !== true) throw new BadRequest(warning);
    response.setHeader('quorate-warning', warning);
    const { remoteAddress: caller = '' } = socket;
    if (!this.#throttle.isDue(`${caller} ${warning}`)) return;
    const lock = target.name.toString('utf8', 0, LOGGED_NAME_BYTES_MAX);
    this.#logger.warn('HTTP request may select the wrong lock', { caller, lock, warning });
  }
}

function isEmpty(body: Buffer): boolean {
  return body.length <= EMPTY_BODY_BYTES_MAX && EMPTY_BODY.test(body.toString().trim());
}

function writeHeaderMistakes(headers: IncomingHttpHeaders, route: RouteTraits): readonly (string | false)[] {
  return [
    'content-range' in headers && 'Content-Range: a value is written as a whole, not in parts',
    route.isConditional !== true &&
      ('if-match' in headers || 'if-none-match' in headers) &&
      'this request takes no If-Match or If-None-Match header',
    // If-Match takes precedence (RFC 9110, section 13.1.4).
    'if-unmodified-since' in headers &&
      !('if-match' in headers) &&
      'If-Unmodified-Since: keys have no modification time, so use If-Match',
  ];
}

/** `name` is not decoded, so a client can write `%2F` to select a lock that really has such a name. */
function nameMistakes(name: string, method: string | undefined): readonly (string | false)[] {
  return [
    looksLikeFullName(name) &&
      'the name looks like a full name: for orders/KIND/NAME pass NAME?namespace=orders/, or write each / as %2F to keep the name',
    name.endsWith('/') && 'the name has a trailing slash: remove it, or write it as %2F',
    method !== 'PUT' &&
      name.endsWith('/renew') &&
      'only PUT renews a lock: write %2Frenew if /renew is part of the name',
  ];
}
