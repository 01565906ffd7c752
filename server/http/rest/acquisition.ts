/**
 * Acquires a lock for a REST request. A waiter stays in the queue if its member crashes, and could then win a lock that
 * no client can release. So a request waits under a short lease, and hands the lock over to a lease with the requested
 * TTL just before the response.
 */
import { LeaseDefinition, LeaseGrantRequest } from '../../../proto/gen/etcd/lease.ts';
import { GrantAcquireRequest } from '../../../proto/gen/quorate/v1/coordination.ts';
import { byteStringFrom } from '../../lib/bytes.ts';
import { QuorateError } from '../../lib/quorate-error.ts';
import { AS_MEMBER } from '../../member/member.ts';
import type { Caller } from '../../state/model/caller.ts';
import type { GrantAcquireCommand } from '../../state/model/command.ts';
import {
  type LockDeps,
  type LockRequest,
  newAttemptId,
  rethrowAsReleased,
  sendAcquire,
  WAITER_TTL_S_MAX,
  withAttempts,
} from './attempts.ts';
import type { Calls } from './calls.ts';
import { keepRenewing, revokeWithRetry } from './lock-leases.ts';

export type HeldLock = Readonly<Record<'token' | 'lease' | 'ttl', bigint>>;

/** Resolves with undefined if the lock is not available in time. Revokes every lease except that of the result. */
export function acquireLock(calls: Calls, deps: LockDeps, request: LockRequest): Promise<HeldLock | undefined> {
  return withAttempts(calls, deps.clock, request.waitMs, (waitMs) =>
    new Attempt(calls, deps).run({ ...request, waitMs }),
  );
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
  async #acquire({ name, ttl, waitMs, metadata }: LockRequest, lease: bigint): Promise<bigint> {
    const { auth } = this.#deps;
    const caller = auth.callerOf(this.#calls.credentials);
    const holder = GrantAcquireRequest.create({ names: [name], metadata, attempt: newAttemptId(), lease });
    if (waitMs === 0 || ttl <= WAITER_TTL_S_MAX) return sendAcquire(this.#calls, holder, waitMs);
    const token = await sendAcquire(this.#calls, holder, 0);
    if (token > 0n) return token;
    const waiter = { ...holder, attempt: newAttemptId(), lease: await this.#grantLease(WAITER_TTL_S_MAX) };
    if ((await sendAcquire(this.#calls, waiter, waitMs)) === 0n) return 0n;
    return this.#handOver(waiter.attempt, holder, caller).catch(rethrowAsReleased);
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
    names: names.map(byteStringFrom),
    metadata: byteStringFrom(metadata),
    mode: 'exclusive',
    mayWait: true,
  };
}
