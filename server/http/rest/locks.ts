/**
 * The REST endpoints under /locks/NAME: the same locks as `client.mutex(NAME)`, for scripts. Each lock gets its own
 * lease. The holder renews and releases the lock by that lease ID, and keys attached to the lease end with the lock.
 */
import { randomUUID } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import {
  LeaseDefinition,
  LeaseGrantRequest,
  LeaseKeepAliveRequest,
  LeaseKeepAliveResponse,
  LeaseRevokeRequest,
} from '@quorate/proto/etcd/lease.js';
import {
  CoordinationDefinition,
  GrantAcquireRequest,
  type GrantAcquireResponse,
  GrantDescribeRequest,
  type GrantEntry,
  type GrantQueue,
} from '@quorate/proto/quorate/v1/coordination.js';
import type { Clock, Timer } from '../../lib/clock.js';
import { QuorateError } from '../../lib/quorate-error.js';
import { REST_ATTEMPT_PREFIX } from '../../member/diagnosis/loss-cause.js';
import type { LeaseMember } from '../../member/lease-member.js';
import { AS_MEMBER } from '../../member/member.js';
import { type Exchange, reply } from '../reply.js';
import { JSON_TYPE, text } from '../routes.js';
import { CallFailed, type Calls } from './calls.js';
import { BadRequest, leaseText, type Target } from './target.js';

const { acquire, describe } = CoordinationDefinition.methods;
const { leaseGrant, leaseRevoke, leaseKeepAlive } = LeaseDefinition.methods;

/** The prefix that the client library adds to the name of a mutex. */
const MUTEX = Buffer.from('mutex/');
const TTL_S = 60;
const TTL_S_MAX = 86_400;
const WAIT_S_MAX = 86_400;
/**
 * Renewals per TTL while an HTTP client waits for a lock. The member renews the lease, because the client learns the
 * lease ID only from the response.
 */
const RENEWALS = 3;
/** The delay before a failed revoke is retried. A lease cannot be revoked while there is no leader. */
const RETRY_MS = 1_000;
/** The maximum length of the User-Agent text that is stored with a lock to identify its holder. */
const AGENT_LENGTH_MAX = 200;

/**
 * Renews and revokes the leases of REST locks with the member's own permissions, not the client's. The client's auth
 * token may expire while it waits for the lock, and its lease must be revoked even after it has lost its permissions or
 * the member has stopped serving clients.
 */
export type OwnLeases = Pick<LeaseMember, 'keepAlive' | 'revoke'>;

export interface LockDeps {
  readonly clock: Clock;
  readonly leases: OwnLeases;
}

/** Acquires a lock. Responds when the client holds it, or with 409 if it is not available within `wait` seconds. */
export async function takeLock(
  exchange: Exchange,
  target: Target,
  calls: Calls,
  { clock, leases }: LockDeps,
): Promise<void> {
  target.allowOnly('ttl', 'wait');
  if (hasForm(exchange.request)) throw new BadRequest('pass parameters in the URL, not in the body: ?ttl=60&wait=30');
  const ttl = target.integer('ttl', 1, TTL_S_MAX) ?? TTL_S;
  const wait = target.integer('wait', 0, WAIT_S_MAX) ?? 0;
  const names = lockNames(target);
  const { ID: lease } = await calls.unary(LeaseDefinition, leaseGrant, LeaseGrantRequest.create({ TTL: BigInt(ttl) }));
  const { request, response } = exchange;
  let isHeld = false;
  // Revoke the lease unless the client received the lock, because it cannot release a lock that it does not know of.
  void exchange.over.then(() => {
    if (!isHeld || !response.writableFinished) void revokeWithRetry(leases, clock, lease);
  });
  const stopRenewing = keepRenewing(leases, clock, lease, (ttl * 1_000) / RENEWALS);
  try {
    const agent = request.headers['user-agent']?.slice(0, AGENT_LENGTH_MAX) ?? 'HTTP';
    const metadata = Buffer.from(`${agent} at ${request.socket.remoteAddress}`);
    const acquireFields = { attempt: REST_ATTEMPT_PREFIX + randomUUID(), lease, noWait: wait === 0, metadata };
    const timeoutMs = wait === 0 ? undefined : wait * 1_000;
    const take = (wanted: readonly Buffer[]): Promise<GrantAcquireResponse> => {
      const request = GrantAcquireRequest.create({ ...acquireFields, names: [...wanted] });
      return calls.unary(CoordinationDefinition, acquire, request, timeoutMs);
    };
    const { token } = await take([names.own, names.legacy]).catch((error: unknown) => {
      if (isForbidden(error)) return take([names.own]);
      throw error;
    });
    if (token > 0n) {
      const { ttl: left } = await leases.keepAlive(lease, AS_MEMBER).catch(rethrowAsCallFailure);
      isHeld = true;
      respondWithLock(exchange, names.legacy, { token, lease, ttl: left });
      return;
    }
  } catch (error) {
    if (!(error instanceof CallFailed) || error.status.name !== 'DEADLINE_EXCEEDED') throw error;
  } finally {
    stopRenewing();
  }
  reply(exchange, text(409, 'another client holds the lock\n'));
}

function rethrowAsCallFailure(error: unknown): never {
  if (!(error instanceof QuorateError)) throw error;
  const message = 'the lock was released because its lease could not be renewed';
  throw new CallFailed({ name: 'UNAVAILABLE', text: message, quorateCode: error.code });
}

/** Retries a revoke until the lease is gone or the member stops. Expiry is not enough: a new leader restarts the TTL. */
async function revokeWithRetry(leases: OwnLeases, clock: Clock, id: bigint): Promise<void> {
  const isOver = await leases.revoke(id, AS_MEMBER).then(
    () => true,
    (error: unknown) => {
      if (!(error instanceof QuorateError)) throw error;
      return error.code === 'LEASE_NOT_FOUND' || error.code === 'STOPPED';
    },
  );
  if (!isOver) clock.setTimer(() => void revokeWithRetry(leases, clock, id), RETRY_MS);
}

export async function renewLock(exchange: Exchange, target: Target, calls: Calls): Promise<void> {
  const { lease, names } = heldBy(target);
  const ttl = await renewed(calls, lease);
  const entry = ttl === 0n ? undefined : await holding(calls, names, lease);
  if (entry === undefined) notHeld(exchange);
  else respondWithLock(exchange, names.legacy, { token: entry.token, lease, ttl });
}

export async function releaseLock(exchange: Exchange, target: Target, calls: Calls): Promise<void> {
  const { lease, names } = heldBy(target);
  if ((await holding(calls, names, lease)) === undefined) {
    notHeld(exchange);
    return;
  }
  await calls.unary(LeaseDefinition, leaseRevoke, LeaseRevokeRequest.create({ ID: lease }));
  exchange.response.writeHead(204).end();
}

/** Responds with the holders of a lock and the number of waiters. */
export async function showLock(exchange: Exchange, target: Target, calls: Calls): Promise<void> {
  target.allowOnly();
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

interface Names {
  /** The lock's name with the `mutex/` prefix, as `client.mutex(NAME)` uses it. */
  readonly own: Buffer;
  /**
   * The lock's name without `mutex/`, as earlier releases used it. This name is locked too, for mutual exclusion with
   * clients that acquired the lock through such a release.
   */
  readonly legacy: Buffer;
}

function lockNames({ name }: Target): Names {
  if (name.length === 0) throw new BadRequest('name a lock: /locks/NAME');
  return { own: Buffer.concat([MUTEX, name]), legacy: name };
}

/** Returns true for PERMISSION_DENIED. Callers then skip the lock name without `mutex/` that older releases used. */
function isForbidden(error: unknown): boolean {
  return error instanceof CallFailed && error.status.name === 'PERMISSION_DENIED';
}

function heldBy(target: Target): { readonly names: Names; readonly lease: bigint } {
  target.allowOnly('lease');
  const lease = target.lease();
  if (lease === undefined) throw new BadRequest('lease: required; pass the lease ID that was returned with the lock');
  return { names: lockNames(target), lease };
}

function notHeld(exchange: Exchange): void {
  reply(exchange, text(404, 'the lock is lost: this lease does not hold it\n'));
}

function respondWithLock(exchange: Exchange, name: Buffer, lock: Record<'token' | 'lease' | 'ttl', bigint>): void {
  const { token, lease, ttl } = lock;
  const fields = { name: name.toString(), token: Number(token), lease: leaseText(lease), ttl: Number(ttl) };
  reply(exchange, { status: 200, type: JSON_TYPE, body: `${JSON.stringify(fields)}\n` });
}

async function queuesOf(calls: Calls, { own, legacy }: Names): Promise<readonly GrantQueue[]> {
  const unary = async (name: Buffer): Promise<readonly GrantQueue[]> =>
    (await calls.unary(CoordinationDefinition, describe, GrantDescribeRequest.create({ name }))).queues;
  const others = unary(legacy).catch((error: unknown) => {
    if (isForbidden(error)) return [];
    throw error;
  });
  return (await Promise.all([unary(own), others])).flat();
}

async function holding(calls: Calls, names: Names, lease: bigint): Promise<GrantEntry | undefined> {
  const granted = (await queuesOf(calls, names)).flatMap((queue) => queue.granted);
  return granted.find((entry) => entry.lease === lease && !entry.isBar);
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

/** Renews a lease until the returned function is called. It continues after errors: a leader may be missing briefly. */
function keepRenewing(leases: OwnLeases, clock: Clock, lease: bigint, intervalMs: number): () => void {
  let timer: Timer | undefined;
  let isOver = false;
  const later = (): void => {
    if (!isOver) timer = clock.setTimer(() => void leases.keepAlive(lease, AS_MEMBER).then(later, later), intervalMs);
  };
  later();
  return () => {
    isOver = true;
    timer?.cancel();
  };
}
