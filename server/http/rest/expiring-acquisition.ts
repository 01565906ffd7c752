/**
 * Acquires an expiring lock for a REST request. No lease ends such a lock, so the member releases each request whose
 * result the client does not receive. In case the member crashes, a request waits with a short duration, and extends the
 * lock to the requested one just before the response.
 */
import { LeaseDefinition, LeaseGrantRequest } from '../../../proto/gen/etcd/lease.ts';
import { GrantAcquireRequest, GrantMode } from '../../../proto/gen/quorate/v1/coordination.ts';
import { byteStringFrom } from '../../lib/bytes.ts';
import { QuorateError } from '../../lib/quorate-error.ts';
import { AS_MEMBER } from '../../member/member.ts';
import {
  type LockDeps,
  type LockRequest,
  newAttemptId,
  rethrowAsReleased,
  sendAcquire,
  WAITER_TTL_S_MAX,
  withAttempts,
} from './attempts.ts';
import { CallFailed, type Calls } from './calls.ts';
import { keepRenewing, RETRY_MS, revokeWithRetry } from './lock-leases.ts';

/**
 * How long the member tries to release a request that may have been granted. Without a leader, every abandoned request is
 * such a request, so this time bounds their number.
 */
const DOUBTFUL_RELEASE_MS = 60_000;

export interface ExpiringRequest extends LockRequest {
  readonly owner: string;
}

export interface ExpiringLock {
  readonly attempt: string;
  readonly token: bigint;
}

/** Resolves with undefined if the lock is not available in time. Rejects with GRANT_OWNED if the owner has a request for it. */
export function acquireExpiring(
  calls: Calls,
  deps: LockDeps,
  request: ExpiringRequest,
): Promise<ExpiringLock | undefined> {
  return withAttempts(calls, deps.clock, request.waitMs, async (waitMs) => {
    const lock = await tryLock(calls, deps, request);
    return lock !== undefined || waitMs === 0 ? lock : waitForLock(calls, deps, { ...request, waitMs });
  });
}

/**
 * Releases a request with the member's own permissions, unless its owner has extended the lock. Resolves after the first
 * try, and retries for `retryMs`.
 */
export async function releaseWithRetry(deps: LockDeps, attempt: string, retryMs = Infinity): Promise<void> {
  const { grants, clock } = deps;
  const deadline = clock.now() + retryMs;
  try {
    await grants.release({ kind: 'grantRelease', attempt, to: '', unlessExtended: true }, AS_MEMBER);
  } catch (error) {
    if (!(error instanceof QuorateError)) throw error;
    if (error.code !== 'STOPPED' && clock.now() < deadline)
      clock.setTimer(() => void releaseWithRetry(deps, attempt, deadline - clock.now()), RETRY_MS);
  }
}

async function tryLock(calls: Calls, deps: LockDeps, request: ExpiringRequest): Promise<ExpiringLock | undefined> {
  const fields = toWire(request, request.ttl);
  try {
    const token = await sendAcquire(calls, fields, 0);
    return token === 0n ? undefined : { attempt: fields.attempt, token };
  } catch (error) {
    const isRefused = error instanceof CallFailed && error.isRefusal;
    if (!isRefused) await releaseWithRetry(deps, fields.attempt, DOUBTFUL_RELEASE_MS);
    throw error;
  }
}

async function waitForLock(calls: Calls, deps: LockDeps, request: ExpiringRequest): Promise<ExpiringLock | undefined> {
  const { auth, grants, leases, clock } = deps;
  const { name, owner, ttl, waitMs } = request;
  // The client's auth token may expire during the wait.
  const caller = auth.callerOf(calls.credentials);
  const grantRequest = LeaseGrantRequest.create({ TTL: BigInt(WAITER_TTL_S_MAX) });
  const { ID: lease } = await calls.unary(LeaseDefinition, LeaseDefinition.methods.leaseGrant, grantRequest);
  const stopRenewing = keepRenewing(leases, clock, lease, WAITER_TTL_S_MAX);
  const fields = { ...toWire(request, Math.min(ttl, WAITER_TTL_S_MAX)), lease };
  let held: ExpiringLock | undefined;
  try {
    const token = await sendAcquire(calls, fields, waitMs);
    if (token === 0n) return undefined;
    const extension = { kind: 'grantExtend', name: byteStringFrom(name), owner, durationMs: ttl * 1_000 } as const;
    const extended = await grants.acquire({ ...extension, token: Number(token) }, { caller }).catch(rethrowAsReleased);
    if (BigInt(extended.token) !== token) throw new QuorateError('GRANT_NOT_FOUND');
    held = { attempt: fields.attempt, token };
    return held;
  } finally {
    stopRenewing();
    // The response waits for the release, because the owner's next request would be refused while this one exists.
    if (held === undefined) await releaseWithRetry(deps, fields.attempt);
    void revokeWithRetry(leases, clock, lease);
  }
}

function toWire({ name, owner, metadata }: ExpiringRequest, seconds: number): GrantAcquireRequest {
  const expiry = { mode: GrantMode.EXPIRING, owner, durationMs: seconds * 1_000 };
  return GrantAcquireRequest.create({ attempt: newAttemptId(), names: [name], metadata, ...expiry });
}
