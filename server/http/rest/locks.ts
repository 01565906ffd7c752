/**
 * The REST endpoints under /locks/NAME: the same locks as `client.mutex(NAME)`, for scripts. Each lock gets its own
 * lease. The holder renews and releases the lock by that lease ID, and keys attached to the lease end with the lock.
 */
import type { IncomingMessage } from 'node:http';
import {
  LeaseDefinition,
  LeaseKeepAliveRequest,
  LeaseKeepAliveResponse,
  LeaseRevokeRequest,
  LeaseTimeToLiveRequest,
} from '@quorate/proto/etcd/lease.js';
import {
  CoordinationDefinition,
  GrantDescribeRequest,
  type GrantQueue,
} from '@quorate/proto/quorate/v1/coordination.js';
import { ownCopy } from '#common/own-copy.js';
import { byteStringFrom } from '../../lib/bytes.js';
import { AS_MEMBER } from '../../member/member.js';
import { type Exchange, reply } from '../reply.js';
import { JSON_TYPE, text } from '../routes.js';
import { acquireLock, type HeldLock, type LockDeps } from './acquisition.js';
import { CallFailed, type Calls } from './calls.js';
import { revokeWithRetry } from './lock-leases.js';
import { assertMayHold, lockNames, type Names, namesFor, noneIfDenied } from './lock-names.js';
import { BadRequest, leaseText, type Target } from './target.js';

const { describe } = CoordinationDefinition.methods;
const { leaseRevoke, leaseKeepAlive, leaseTimeToLive } = LeaseDefinition.methods;

const TTL_S = 60;
const TTL_S_MAX = 86_400;
const WAIT_S_MAX = 86_400;
/** The maximum length of the User-Agent text that is stored with a lock to identify its holder. */
const AGENT_LENGTH_MAX = 200;

/** Acquires a lock. Responds when the client holds it, or with 409 if it is not available within `wait` seconds. */
export async function takeLock(exchange: Exchange, target: Target, calls: Calls, deps: LockDeps): Promise<void> {
  target.allowOnly('ttl', 'wait', 'namespace');
  if (hasForm(exchange.request)) throw new BadRequest('pass parameters in the URL, not in the body: ?ttl=60&wait=30');
  const ttl = target.integer('ttl', 1, TTL_S_MAX) ?? TTL_S;
  const wait = target.integer('wait', 0, WAIT_S_MAX) ?? 0;
  const { request, response } = exchange;
  const agent = request.headers['user-agent']?.slice(0, AGENT_LENGTH_MAX) ?? 'HTTP';
  const metadata = ownCopy(Buffer.from(`${agent} at ${request.socket.remoteAddress}`));
  const lock = await acquireLock(calls, deps, { names: lockNames(target), ttl, waitMs: wait * 1_000, metadata });
  if (lock === undefined) {
    reply(exchange, text(409, 'another client holds the lock\n'));
    return;
  }
  const hasLeft = calls.isOver;
  // Revoke the lease unless the client received the lock, because it cannot release a lock that it does not know of.
  void exchange.over.then(() => {
    if (hasLeft || !response.writableFinished) void revokeWithRetry(deps.leases, deps.clock, lock.lease);
  });
  respondWithLock(exchange, target.name, lock);
}

export async function renewLock(exchange: Exchange, target: Target, calls: Calls, deps: LockDeps): Promise<void> {
  const { lease, names } = heldBy(target);
  const ttl = await renewed(calls, lease);
  const token = ttl === 0n ? undefined : await tokenOf(calls, deps, names, lease);
  if (token === undefined) notHeld(exchange);
  else respondWithLock(exchange, target.name, { token, lease, ttl });
}

export async function releaseLock(exchange: Exchange, target: Target, calls: Calls, deps: LockDeps): Promise<void> {
  const { lease, names } = heldBy(target);
  const timed = calls.unary(LeaseDefinition, leaseTimeToLive, LeaseTimeToLiveRequest.create({ ID: lease }));
  const token = tokenOf(calls, deps, names, lease);
  // The two reads share their round trips, but an error of the first takes precedence.
  token.catch(() => undefined);
  if ((await timed).TTL < 0n || (await token) === undefined) {
    notHeld(exchange);
    return;
  }
  await calls.unary(LeaseDefinition, leaseRevoke, LeaseRevokeRequest.create({ ID: lease }));
  exchange.response.writeHead(204).end();
}

/** Responds with the holders of a lock and the number of waiters. */
export async function showLock(exchange: Exchange, target: Target, calls: Calls): Promise<void> {
  target.allowOnly('namespace');
  const queues = await queuesOf(calls, lockNames(target));
  const granted = new Map(queues.flatMap((queue) => queue.granted.map((entry) => [entry.attempt, entry] as const)));
  const holders = Array.from(granted.values(), ({ token, lease, metadata, ageMs }) => ({
    token: Number(token),
    lease: leaseText(lease),
    age: Number(ageMs) / 1_000,
    about: metadata.toString(),
  }));
  const waiting = queues.reduce((max, queue) => Math.max(max, queue.waitingCount), 0);
  const body = `${JSON.stringify({ holders, waiting })}\n`;
  reply(exchange, { status: 200, type: JSON_TYPE, body });
}

/** Returns true if the request has a form body, as `curl -d` sends it. */
function hasForm({ headers }: IncomingMessage): boolean {
  return headers['content-type'] === 'application/x-www-form-urlencoded' && headers['content-length'] !== '0';
}

function heldBy(target: Target): { readonly names: Names; readonly lease: bigint } {
  target.allowOnly('lease', 'namespace');
  const lease = target.lease();
  if (lease === undefined) throw new BadRequest('lease: required; pass the lease ID that was returned with the lock');
  return { names: lockNames(target), lease };
}

function notHeld(exchange: Exchange): void {
  reply(exchange, text(404, 'the lock is lost: this lease does not hold it\n'));
}

function respondWithLock(exchange: Exchange, name: Buffer, lock: HeldLock): void {
  const { token, lease, ttl } = lock;
  const fields = { name: name.toString(), token: Number(token), lease: leaseText(lease), ttl: Number(ttl) };
  reply(exchange, { status: 200, type: JSON_TYPE, body: `${JSON.stringify(fields)}\n` });
}

async function queuesOf(calls: Calls, { own, legacy }: Names): Promise<readonly GrantQueue[]> {
  const unary = async (name: Buffer): Promise<readonly GrantQueue[]> =>
    (await calls.unary(CoordinationDefinition, describe, GrantDescribeRequest.create({ name }))).queues;
  const others = legacy === undefined ? [] : unary(legacy).catch(noneIfDenied);
  return (await Promise.all([unary(own), others])).flat();
}

/**
 * Returns the fencing token with which `lease` holds the lock, if it does. The member reads the lock, because a holder
 * needs no read permission. Use the result only after an in-process call has passed the member's admission checks.
 */
async function tokenOf(
  calls: Calls,
  { auth, grants }: LockDeps,
  names: Names,
  lease: bigint,
): Promise<bigint | undefined> {
  const caller = auth.callerOf(calls.credentials);
  await assertMayHold(auth, caller, names.own);
  for (const name of await namesFor(auth, caller, names)) {
    const { queues } = await grants.describe({ key: byteStringFrom(name), rangeEnd: '' }, 1, AS_MEMBER);
    const holder = queues[0]?.granted.find((entry) => entry.lease === lease && entry.barsUntilMs === 0);
    if (holder !== undefined) return BigInt(holder.token);
  }
  return undefined;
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
