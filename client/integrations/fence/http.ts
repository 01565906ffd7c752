/** Sends and checks fencing tokens over HTTP, in the header `Fencing-Token: NAME;TOKEN`. */
import type { IncomingHttpHeaders, IncomingMessage, ServerResponse } from 'node:http';
import { hasMethod, wrongType } from '../../core/argument-types.ts';
import { withCauses } from '../../core/lock-loss.ts';
import { checkOptions } from '../../core/option-names.ts';
import { assertNotLost } from '../../core/outage-options.ts';
import { invalidArgument, isQuorateError } from '../../core/quorate-error.ts';
import { isStaleClaim } from '../../core/sql-state.ts';
import { assertClaim, type Claim, fencedOff } from './claim.ts';

const HEADER = 'Fencing-Token';

/**
 * Returns the `Fencing-Token` header for a request. Throws GRANT_LOST or LEASE_AT_RISK unless the grant is held.
 *
 * @example
 * ```ts
 * await fetch(url, { method: 'PUT', body, headers: fencingHeader({ name: 'report', grant: lock }) });
 * ```
 */
export function fencingHeader(claim: Claim): { readonly 'Fencing-Token': string } {
  assertClaim(claim);
  assertNotLost(claim.grant);
  return { [HEADER]: `${encodeURIComponent(claim.name).replaceAll('%2F', '/')};${claim.grant.token}` };
}

/**
 * Parses the `Fencing-Token` header of a request for the resource `name`. Throws INVALID_ARGUMENT if the header is
 * missing, is malformed, or names another resource.
 */
export function claimOf(headers: IncomingHttpHeaders, name: string): Claim {
  if (typeof headers !== 'object' || headers === null) throw wrongType('claimOf needs request.headers', headers);
  if (typeof name !== 'string') throw wrongType('the name of a fence must be a string', name);
  const value = headers[HEADER.toLowerCase()];
  const [, encoded = '', digits = ''] =
    /^([^;,\s]+);([1-9]\d{0,15})$/.exec(typeof value === 'string' ? value : '') ?? [];
  // The sender has checked that it holds the lock. The receiving service can only compare fencing tokens.
  const claim: Claim = { name, grant: { token: Number(digits), assertHeld: () => undefined } };
  if (decoded(encoded) !== name) {
    throw invalidArgument(`the request needs ${HEADER}: NAME;TOKEN for ${name}`);
  }
  assertClaim(claim);
  return claim;
}

function decoded(text: string): string | undefined {
  try {
    return decodeURIComponent(text);
  } catch {
    return undefined;
  }
}

/** Returns the HTTP status for a fencing error: 409 for FENCED or a stale `quorate_claim`, 400 for INVALID_ARGUMENT. */
export function fenceStatus(error: unknown): 400 | 409 | undefined {
  if (isQuorateError(error, 'FENCED') || withCauses(error).some(isStaleClaim)) return 409;
  if (isQuorateError(error, 'INVALID_ARGUMENT')) return 400;
  return undefined;
}

/** Options of {@link fenceRequests}. */
export interface FenceOptions {
  /** The name of the resource that the request accesses, or a function that derives it from the request. */
  readonly name: string | ((request: IncomingMessage) => string);
  /**
   * Stores the request's fencing token in the service's database, or throws FENCED if a higher one is stored. For
   * example: `(claim) => fenced(pool, claim, async () => {})`. It may also run `quorate_claim`.
   */
  readonly claim: (claim: Claim) => Promise<unknown>;
}

const claims = new WeakMap<IncomingMessage, Claim>();

/**
 * Returns middleware for express, connect or `node:http` that checks each request's fencing token. It responds with 409
 * to a stale token and with 400 to a missing or malformed one. Other errors go to `next`. An invalid option
 * throws INVALID_ARGUMENT.
 *
 * A newer lock holder can write after a request has passed this check and before its handler writes. The handler must
 * therefore write through `fenced(pool, requestClaim(request), ...)`, which checks the token again.
 */
export function fenceRequests(
  options: FenceOptions,
): (request: IncomingMessage, response: ServerResponse, next: (error?: unknown) => void) => void {
  if (options === undefined) throw wrongType('fenceRequests needs the options { name, claim }', options);
  checkOptions('fenceRequests', options, { name: true, claim: true });
  if (typeof options.name !== 'string' && !hasMethod(options, 'name'))
    throw wrongType('the name of fenceRequests must be a string or a function', options.name);
  if (!hasMethod(options, 'claim')) throw wrongType('the claim of fenceRequests must be a function', options.claim);
  const pass = async (request: IncomingMessage): Promise<void> => {
    const name = typeof options.name === 'string' ? options.name : options.name(request);
    const claim = claimOf(request.headers, name);
    try {
      await options.claim(claim);
    } catch (error) {
      throw withCauses(error).some(isStaleClaim) ? fencedOff(claim) : error;
    }
    claims.set(request, claim);
  };
  return (request, response, next) => {
    if (typeof next !== 'function') throw wrongType('the middleware of fenceRequests needs a next function', next);
    pass(request).then(
      () => next(),
      (error: unknown) => {
        const status = fenceStatus(error);
        if (status === undefined || !isQuorateError(error)) return next(error);
        response.writeHead(status, { 'content-type': 'application/json' });
        response.end(JSON.stringify({ code: error.code, detail: error.detail }));
      },
    );
  };
}

/** Returns the claim that {@link fenceRequests} accepted for this request. Throws INVALID_ARGUMENT if there is none. */
export function requestClaim(request: IncomingMessage): Claim {
  const claim = claims.get(request);
  if (claim === undefined) {
    throw invalidArgument('the request has not passed fenceRequests()');
  }
  return claim;
}
