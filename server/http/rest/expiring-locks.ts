/** The REST endpoints under /locks/NAME with `owner`: the same locks as `client.mutex(NAME)` with a `duration`. */
import { isUtf8 } from 'node:buffer';
import {
  CoordinationDefinition,
  GrantExtendRequest,
  GrantReleaseOwnedRequest,
} from '../../../proto/gen/quorate/v1/coordination.ts';
import { DURATION_MS_MAX } from '../../../common/lock-duration.ts';
import { type Exchange, reply } from '../reply.ts';
import { text } from '../routes.ts';
import type { LockDeps } from './attempts.ts';
import { type Calls, failedWith } from './calls.ts';
import { acquireExpiring, releaseWithRetry } from './expiring-acquisition.ts';
import { lockRequestOf, replyUnavailable, replyWithJson, unlessDelivered } from './lock-exchange.ts';
import { findHolder } from './lock-holders.ts';
import { lockName } from './lock-names.ts';
import { BadRequest, type Target } from './target.ts';

const { extend, releaseOwned } = CoordinationDefinition.methods;
const TTL_S_MAX = DURATION_MS_MAX / 1_000;

/** Acquires a lock. Responds when the client holds it, or with 409 if it is not available within `wait` seconds. */
export async function takeExpiring(exchange: Exchange, target: Target, calls: Calls, deps: LockDeps): Promise<void> {
  const owner = ownerOf(target);
  const request = { ...lockRequestOf(exchange, target, TTL_S_MAX), owner };
  const lock = await acquireExpiring(calls, deps, request).catch((error: unknown) => {
    if (failedWith(error, 'GRANT_OWNED')) return 'owned' as const;
    throw error;
  });
  if (lock === undefined) replyUnavailable(exchange);
  else if (lock === 'owned') reply(exchange, text(409, 'this owner already holds or awaits the lock\n'));
  else {
    unlessDelivered(exchange, calls, () => releaseWithRetry(deps, lock.attempt));
    replyWithJson(exchange, { name: target.name.toString(), token: Number(lock.token), owner, ttl: request.ttl });
  }
}

/** Restarts the duration of a lock. Without `ttl`, the duration stays the same, as the TTL of a renewed lease does. */
export async function extendExpiring(exchange: Exchange, target: Target, calls: Calls, deps: LockDeps): Promise<void> {
  const owner = ownerOf(target);
  target.allowOnly('ttl', 'owner', 'namespace');
  // After `curl -d ttl=600`, the holder would rely on a duration that its lock does not have.
  const { 'content-type': type, 'content-length': length } = exchange.request.headers;
  if (type === 'application/x-www-form-urlencoded' && length !== '0')
    throw new BadRequest('pass parameters in the URL, not in the body: ?ttl=60');
  const name = lockName(target);
  const ttl = target.integer('ttl', 1, TTL_S_MAX);
  const durationMs = ttl === undefined ? await currentDurationMs(calls, deps, name, owner) : ttl * 1_000;
  if (durationMs === undefined) {
    notHeld(exchange);
    return;
  }
  const { token } = await calls.unary(
    CoordinationDefinition,
    extend,
    GrantExtendRequest.create({ name, owner, durationMs }),
  );
  if (token === 0n) notHeld(exchange);
  else replyWithJson(exchange, { name: target.name.toString(), token: Number(token), owner, ttl: durationMs / 1_000 });
}

export async function releaseExpiring(exchange: Exchange, target: Target, calls: Calls): Promise<void> {
  const owner = ownerOf(target);
  target.allowOnly('owner', 'namespace');
  const request = GrantReleaseOwnedRequest.create({ name: lockName(target), owner });
  const { released } = await calls.unary(CoordinationDefinition, releaseOwned, request);
  if (released) exchange.response.writeHead(204).end();
  else notHeld(exchange);
}

async function currentDurationMs(
  calls: Calls,
  deps: LockDeps,
  name: Buffer,
  owner: string,
): Promise<number | undefined> {
  const holder = await findHolder(calls, deps, name, (entry) => entry.owner === owner);
  return holder?.durationMs;
}

/** Throws BadRequest. The member checks the length. */
function ownerOf(target: Target): string {
  if (target.has('lease')) throw new BadRequest('a lock has an owner or a lease, not both');
  const owner = target.bytes('owner');
  if (owner === undefined || owner.length === 0 || !isUtf8(owner))
    throw new BadRequest('owner: must be non-empty text in UTF-8');
  return owner.toString();
}

function notHeld(exchange: Exchange): void {
  reply(exchange, text(404, 'this owner does not hold the lock\n'));
}
