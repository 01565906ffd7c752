/**
 * The REST endpoints under /locks/NAME: the same locks as `client.mutex(NAME)`, for scripts. Each lock gets its own
 * lease. The holder renews and releases the lock by that lease ID, and keys attached to the lease end with the lock.
 */
import {
  LeaseDefinition,
  LeaseKeepAliveRequest,
  LeaseKeepAliveResponse,
  LeaseRevokeRequest,
} from '../../../proto/gen/etcd/lease.ts';
import { CoordinationDefinition, GrantDescribeRequest } from '../../../proto/gen/quorate/v1/coordination.ts';
import type { Logger } from '../../lib/logger.ts';
import { AS_MEMBER } from '../../member/member.ts';
import { audit } from '../../member/auth/audit.ts';
import type { GrantEntry } from '../../state/model/grant-entry.ts';
import { type Exchange, reply } from '../reply.ts';
import { text } from '../routes.ts';
import { acquireLock, type HeldLock } from './acquisition.ts';
import type { LockDeps } from './attempts.ts';
import { CallFailed, type Calls } from './calls.ts';
import { lockRequestOf, replyUnavailable, replyWithJson, unlessDelivered } from './lock-exchange.ts';
import { findHolder, isRestHolder } from './lock-holders.ts';
import { revokeWithRetry } from './lock-leases.ts';
import { lockName } from './lock-names.ts';
import { BadRequest, leaseText, type Target } from './target.ts';

const { describe } = CoordinationDefinition.methods;
const { leaseRevoke, leaseKeepAlive } = LeaseDefinition.methods;

const TTL_S_MAX = 86_400;
const SHARED_LEASE = 'POST /locks has not created this lease, and the request renews all its locks and keys';

type ReleaseDeps = LockDeps & { readonly logger: Logger };

/** Acquires a lock. Responds when the client holds it, or with 409 if it is not available within `wait` seconds. */
export async function takeLock(exchange: Exchange, target: Target, calls: Calls, deps: LockDeps): Promise<void> {
  const lock = await acquireLock(calls, deps, lockRequestOf(exchange, target, TTL_S_MAX));
  if (lock === undefined) {
    replyUnavailable(exchange);
    return;
  }
  unlessDelivered(exchange, calls, () => revokeWithRetry(deps.leases, deps.clock, lock.lease));
  respondWithLock(exchange, target.name, lock);
}

/** Renews the lease even if it does not hold the named lock, because a script with a wrong name may ignore the 404. */
export async function renewLock(exchange: Exchange, target: Target, calls: Calls, deps: LockDeps): Promise<void> {
  const { lease, name } = heldBy(target);
  const ttl = await renewed(calls, lease);
  const holder = ttl === 0n ? undefined : await findHolder(calls, deps, name, isOn(lease));
  if (holder === undefined) {
    notHeld(exchange);
    return;
  }
  if (!isRestHolder(holder)) exchange.response.appendHeader('quorate-warning', SHARED_LEASE);
  respondWithLock(exchange, target.name, { token: BigInt(holder.token), lease, ttl });
}

/** Revokes a lease that `takeLock` has created. Any other lease may have further locks, so only the named lock ends. */
export async function releaseLock(exchange: Exchange, target: Target, calls: Calls, deps: ReleaseDeps): Promise<void> {
  const { lease, name } = heldBy(target);
  const holder = await findHolder(calls, deps, name, isOn(lease));
  if (holder === undefined) {
    notHeld(exchange);
    return;
  }
  if (isRestHolder(holder))
    await calls.unary(LeaseDefinition, leaseRevoke, LeaseRevokeRequest.create({ ID: holder.lease }));
  else await evict(calls, deps, holder);
  exchange.response.writeHead(204).end();
}

/**
 * Ends a lock as a forced release does, because its holder may still be working: the holder is notified, and its lock-delay
 * applies. The caller needs only the permission to release the lock. Rejects with GRANT_NOT_FOUND if it has ended.
 */
async function evict({ credentials }: Calls, deps: ReleaseDeps, holder: GrantEntry): Promise<void> {
  const { auth, grants, logger } = deps;
  const { attempt, token, names } = holder;
  const [name = ''] = names;
  const caller = auth.callerOf(credentials);
  await auth.allow({ kind: 'grantRelease', attempt, to: '' }, { caller });
  await grants.force({ kind: 'grantForce', name, token }, AS_MEMBER);
  const target = Buffer.from(name, 'latin1').toString();
  audit(logger, { path: 'DELETE /locks', user: auth.nameOf(caller), credentials, target }, 'done');
}

/** Responds with the holders of a lock and the number of waiters. */
export async function showLock(exchange: Exchange, target: Target, calls: Calls): Promise<void> {
  target.allowOnly('namespace');
  const request = GrantDescribeRequest.create({ name: lockName(target) });
  const { queues } = await calls.unary(CoordinationDefinition, describe, request);
  const { granted = [], waitingCount: waiting = 0 } = queues[0] ?? {};
  const holders = granted.map(({ token, lease, metadata, ageMs, owner, remainingMs }) => ({
    token: Number(token),
    lease: leaseText(lease),
    age: Number(ageMs) / 1_000,
    about: metadata.toString(),
    ...(remainingMs !== undefined && { owner, remaining: remainingMs / 1_000 }),
  }));
  replyWithJson(exchange, { holders, waiting });
}

function heldBy(target: Target): { readonly name: Buffer; readonly lease: bigint } {
  target.allowOnly('lease', 'owner', 'namespace');
  const lease = target.lease();
  if (lease === undefined) throw new BadRequest('lease: required; pass the lease ID that was returned with the lock');
  return { name: lockName(target), lease };
}

function isOn(lease: bigint): (holder: GrantEntry) => boolean {
  // The holder of an expiring lock has the lease ID 0.
  return (holder) => lease !== 0n && holder.lease === lease;
}

function notHeld(exchange: Exchange): void {
  reply(exchange, text(404, 'the lock is lost: this lease does not hold it\n'));
}

function respondWithLock(exchange: Exchange, name: Buffer, lock: HeldLock): void {
  const { token, lease, ttl } = lock;
  replyWithJson(exchange, { name: name.toString(), token: Number(token), lease: leaseText(lease), ttl: Number(ttl) });
}

/** Renews a lease. Resolves with its remaining TTL in seconds, or with 0 if it has expired. */
function renewed(calls: Calls, ID: bigint): Promise<bigint> {
  return new Promise((resolve, reject) => {
    let ttl: bigint | undefined;
    const stream = calls.stream(LeaseDefinition, leaseKeepAlive, {
      onMessage: (bytes) => {
        ttl = LeaseKeepAliveResponse.decode(bytes).TTL;
      },
      onEnd: (status) => (ttl === undefined ? reject(new CallFailed(status)) : resolve(ttl)),
    });
    stream.send(LeaseKeepAliveRequest.encode({ ID }).finish());
    stream.end();
  });
}
