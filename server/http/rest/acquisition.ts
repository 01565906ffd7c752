/**
 * Acquires a lock for a REST request. A waiter stays in the queue if its member crashes, and could then win a lock that
 * no client can release. So a request waits under a short lease, and hands the lock over to a lease with the requested
 * TTL just before the response.
 */
import { randomUUID } from 'node:crypto';
import { LeaseDefinition, LeaseGrantRequest } from '@quorate/proto/etcd/lease.js';
import { CoordinationDefinition, GrantAcquireRequest } from '@quorate/proto/quorate/v1/coordination.js';
import { REST_ATTEMPT_PREFIX } from '#common/lock-names.js';
import { byteStringFrom, compareByteStrings } from '../../lib/bytes.js';
import type { Clock } from '../../lib/clock.js';
import { QuorateError } from '../../lib/quorate-error.js';
import type { GrantMember } from '../../member/grant-member.js';
import { AS_MEMBER } from '../../member/member.js';
import type { Caller } from '../../state/model/caller.js';
import type { GrantAcquireCommand } from '../../state/model/command.js';
import { CallFailed, type Calls, failedWith } from './calls.js';
import { keepRenewing, type OwnLeases, revokeWithRetry } from './lock-leases.js';
import { type LockAuth, type Names, namesFor } from './lock-names.js';

/** The maximum TTL of a waiter's lease, and so the time by which a waiter outlives its member. */
const WAITER_TTL_S_MAX = 10;
/** How often one request may join the queue. It loses its place if its member is cut off for the waiter's TTL. */
const ATTEMPTS_MAX = 10;
/** The minimum wait of a repeated attempt, so that its deadline does not interrupt the write that queues it. */
const WAIT_MS_MIN = 1_000;

export interface LockDeps {
  readonly clock: Clock;
  readonly auth: LockAuth;
  readonly leases: OwnLeases;
  readonly grants: Pick<GrantMember, 'acquire' | 'release' | 'granted' | 'describe'>;
}

export interface LockRequest {
  readonly names: Names;
  /** The TTL of the held lock, in seconds. */
  readonly ttl: number;
  readonly waitMs: number;
  /** Identifies the client to operators. */
  readonly metadata: Buffer;
}

export type HeldLock = Readonly<Record<'token' | 'lease' | 'ttl', bigint>>;

/** Resolves with undefined if the lock is not available in time. Revokes every lease except that of the result. */
export async function acquireLock(calls: Calls, deps: LockDeps, request: LockRequest): Promise<HeldLock | undefined> {
  const deadline = deps.clock.now() + request.waitMs;
  for (let attempts = 0; attempts < ATTEMPTS_MAX && !calls.isOver; attempts += 1) {
    const waitMs = deadline > deps.clock.now() ? Math.max(WAIT_MS_MIN, deadline - deps.clock.now()) : 0;
    try {
      return await new Attempt(calls, deps).run({ ...request, waitMs });
    } catch (error) {
      if (!isLoss(error)) throw error;
    }
  }
  throw new CallFailed({ name: 'UNAVAILABLE', text: `the request lost its place in the queue ${ATTEMPTS_MAX} times` });
}

class Attempt {
  readonly #calls: Calls;
  readonly #deps: LockDeps;
  /** The leases of this attempt, each with the function that stops its renewals. */
  readonly #leases = new Map<bigint, () => void>();

  constructor(calls: Calls, deps: LockDeps) {
    this.#calls = calls;
    this.#deps = deps;
  }

  async run(request: LockRequest): Promise<HeldLock | undefined> {
    const { leases, clock } = this.#deps;
    let held: HeldLock | undefined;
    try {
      const lease = await this.#grantLease(request.ttl);
      const token = await this.#acquire(request, lease);
      if (token === 0n) return undefined;
      const { ttl } = await leases.keepAlive(lease, AS_MEMBER).catch(rethrowAsReleased);
      if (ttl === 0n) throw new QuorateError('LEASE_NOT_FOUND');
      held = { token, lease, ttl };
      return held;
    } finally {
      for (const [lease, stopRenewing] of this.#leases) {
        stopRenewing();
        if (lease !== held?.lease) void revokeWithRetry(leases, clock, lease);
      }
    }
  }

  async #grantLease(ttl: number): Promise<bigint> {
    const request = LeaseGrantRequest.create({ TTL: BigInt(ttl) });
    const { ID } = await this.#calls.unary(LeaseDefinition, LeaseDefinition.methods.leaseGrant, request);
    this.#leases.set(ID, keepRenewing(this.#deps.leases, this.#deps.clock, ID, ttl));
    return ID;
  }

  /** Acquires the lock under `lease`. Resolves with the fencing token, or with 0 if the lock is not available in time. */
  async #acquire({ names, ttl, waitMs, metadata }: LockRequest, lease: bigint): Promise<bigint> {
    const { auth } = this.#deps;
    const caller = auth.callerOf(this.#calls.credentials);
    const fields = { names: await namesFor(auth, caller, names), metadata };
    const holder = GrantAcquireRequest.create({ ...fields, attempt: newAttemptId(), lease });
    if (waitMs === 0 || ttl <= WAITER_TTL_S_MAX) return this.#send(holder, waitMs);
    const token = await this.#send(holder, 0);
    if (token > 0n) return token;
    const waiter = { ...holder, attempt: newAttemptId(), lease: await this.#grantLease(WAITER_TTL_S_MAX) };
    if ((await this.#send(waiter, waitMs)) === 0n) return 0n;
    return this.#handOver(waiter.attempt, holder, caller).catch(rethrowAsReleased);
  }

  async #send(fields: GrantAcquireRequest, waitMs: number): Promise<bigint> {
    // Nothing would cancel a call that starts after the client has disconnected.
    if (this.#calls.isOver) return 0n;
    const { acquire } = CoordinationDefinition.methods;
    const request = { ...fields, noWait: waitMs === 0 };
    try {
      return (await this.#calls.unary(CoordinationDefinition, acquire, request, waitMs || undefined)).token;
    } catch (error) {
      if (error instanceof CallFailed && error.status.name === 'DEADLINE_EXCEEDED') return 0n;
      throw error;
    }
  }

  /**
   * Passes the lock to `to`, ahead of all waiters, and resolves with the new fencing token. It calls the member directly,
   * with the client's permissions, because the client's auth token may have expired during the wait.
   */
  async #handOver(from: string, to: GrantAcquireRequest, caller: Caller): Promise<bigint> {
    const { grants } = this.#deps;
    const command = mutexCommand(to);
    const { attempt } = command;
    const [name = ''] = command.names;
    const { change } = await grants.acquire(command, { caller });
    const { released } = await grants.release({ kind: 'grantRelease', attempt: from, to: attempt }, { caller });
    if (!released) throw new QuorateError('GRANT_NOT_FOUND');
    return BigInt((await grants.granted({ attempt, name, change, until: 'granted' }, { caller })).token);
  }
}

function mutexCommand({ attempt, lease, names, metadata }: GrantAcquireRequest): GrantAcquireCommand {
  const defaults = { owner: '', value: '', weight: 1, capacity: 0, priority: 0, lockDelayMs: 0, tokens: 1 };
  return {
    kind: 'grantAcquire',
    ...defaults,
    attempt,
    lease,
    names: names.map(byteStringFrom).toSorted(compareByteStrings),
    metadata: byteStringFrom(metadata),
    mode: 'exclusive',
    mayWait: true,
  };
}

function newAttemptId(): string {
  return REST_ATTEMPT_PREFIX + randomUUID();
}

function isLoss(error: unknown): boolean {
  return failedWith(error, 'GRANT_NOT_FOUND', 'LEASE_NOT_FOUND');
}

/** Reports a failure after the grant as 503, even with an unknown outcome, because the attempt revokes its leases. */
function rethrowAsReleased(error: unknown): never {
  if (!(error instanceof QuorateError) || isLoss(error)) throw error;
  const text = `the lock was released because it could not be confirmed: ${error.code}`;
  throw new CallFailed({
    name: 'UNAVAILABLE',
    text,
    ...(error.code !== 'OUTCOME_UNKNOWN' && { quorateCode: error.code }),
  });
}
