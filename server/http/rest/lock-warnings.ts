/**
 * Warns of a request that probably selects another lock or election than its sender intends. The request keeps its
 * meaning, because every member must grant the same lock for it. The response body stays the same too.
 */
import { looksLikeFullName } from '#common/lock-names.js';
import type { Clock } from '../../lib/clock.js';
import { LogThrottle } from '../../lib/log-throttle.js';
import type { Logger } from '../../lib/logger.js';
import type { Exchange } from '../reply.js';
import type { Target } from './target.js';

/** Minimum time between two log lines about the same client and warning. */
const LOG_INTERVAL_MS = 3_600_000;
const LOGGED_NAME_BYTES_MAX = 200;
/** Some HTTP libraries send this body for a request without parameters. */
const EMPTY_JSON = Buffer.from('{}');

export class LockWarnings {
  readonly #logger: Logger;
  readonly #throttle: LogThrottle;

  constructor(clock: Clock, logger: Logger) {
    this.#logger = logger;
    this.#throttle = new LogThrottle(clock, LOG_INTERVAL_MS);
  }

  /** Sets the response header `Quorate-Warning` and logs it. `body` is undefined if the route does not read it. */
  check({ request, response }: Exchange, target: Target, body?: Buffer): void {
    const { headers, method, socket } = request;
    const name = target.name.toString('latin1');
    const hasBody =
      body === undefined
        ? Number(headers['content-length']) > EMPTY_JSON.length || 'transfer-encoding' in headers
        : body.length > 0 && !body.equals(EMPTY_JSON);
    const warning = [
      hasBody && 'the request body is ignored: pass parameters in the URL, as in ?namespace=orders/',
      target.hasConflictingValues && 'a parameter has several values, and all but the last are ignored',
      looksLikeFullName(name) &&
        'the name looks like a full name, but is used literally: for orders/KIND/NAME, pass NAME?namespace=orders/',
      name.endsWith('/') && 'the trailing slash is part of the name',
      method !== 'PUT' && name.endsWith('/renew') && '/renew is part of the name: only PUT renews a lock',
    ]
      .filter(Boolean)
      .join('; ');
    if (warning === '') return;
    response.setHeader('quorate-warning', warning);
    const { remoteAddress: caller = '' } = socket;
    if (!this.#throttle.isDue(`${caller} ${warning}`)) return;
    const lock = target.name.toString('utf8', 0, LOGGED_NAME_BYTES_MAX);
    this.#logger.warn('HTTP request may select the wrong lock', { caller, lock, warning });
  }
}
