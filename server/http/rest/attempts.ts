/** The steps that the acquisitions of renewed and of expiring REST locks have in common. */
import { randomUUID } from 'node:crypto';
import { CoordinationDefinition, type GrantAcquireRequest } from '../../../proto/gen/quorate/v1/coordination.ts';
import { REST_ATTEMPT_PREFIX } from '../../../common/lock-names.ts';
import type { Clock } from '../../lib/clock.ts';
import { QuorateError } from '../../lib/quorate-error.ts';
import type { GrantMember } from '../../member/grant-member.ts';
import { CallFailed, type Calls, failedWith } from './calls.ts';
import type { OwnLeases } from './lock-leases.ts';
import type { LockAuth } from './lock-names.ts';

/** The maximum TTL of a waiter's lease, and so the time by which a waiter outlives its member. */
export const WAITER_TTL_S_MAX = 10;
/** How often one request may join the queue. It loses its place if its member is cut off for the waiter's TTL. */
const ATTEMPTS_MAX = 10;
/** The minimum wait of a repeated attempt, so that its deadline does not interrupt the write that queues it. */
const WAIT_MS_MIN = 1_000;

export interface LockDeps {
  readonly clock: Clock;
  readonly auth: LockAuth;
  readonly leases: OwnLeases;
  readonly grants: Pick<GrantMember, 'acquire' | 'release' | 'force' | 'granted' | 'describe'>;
}

export interface LockRequest {
  readonly name: Buffer;
  /** The TTL of the held lock, in seconds. */
  readonly ttl: number;
  readonly waitMs: number;
  /** Identifies the client to operators. */
  readonly metadata: Buffer;
}

/** Calls `attempt` with the remaining part of `totalWaitMs`, and again if it loses its place in the queue. */
export async function withAttempts<Result>(
  calls: Calls,
  clock: Clock,
  totalWaitMs: number,
  attempt: (waitMs: number) => Promise<Result>,
): Promise<Result> {
  const deadline = clock.now() + totalWaitMs;
  for (let attempts = 0; attempts < ATTEMPTS_MAX && !calls.isOver; attempts += 1) {
    try {
      return await attempt(deadline > clock.now() ? Math.max(WAIT_MS_MIN, deadline - clock.now()) : 0);
    } catch (error) {
      if (!isLoss(error)) throw error;
    }
  }
  throw new CallFailed({ name: 'UNAVAILABLE', text: `the request lost its place in the queue ${ATTEMPTS_MAX} times` });
}

/** Sends an acquire request. Resolves with the fencing token, or with 0 if the lock is not available in time. */
export async function sendAcquire(calls: Calls, fields: GrantAcquireRequest, waitMs: number): Promise<bigint> {
  // Nothing would cancel a call that starts after the client has disconnected.
  if (calls.isOver) return 0n;
  const { acquire } = CoordinationDefinition.methods;
  const request = { ...fields, noWait: waitMs === 0 };
  try {
    return (await calls.unary(CoordinationDefinition, acquire, request, waitMs || undefined)).token;
  } catch (error) {
    // A try-lock has no deadline of its own, so its timeout does not show that the lock is held.
    if (waitMs > 0 && error instanceof CallFailed && error.status.name === 'DEADLINE_EXCEEDED') return 0n;
    throw error;
  }
}

export function newAttemptId(): string {
  return REST_ATTEMPT_PREFIX + randomUUID();
}

function isLoss(error: unknown): boolean {
  return failedWith(error, 'GRANT_NOT_FOUND', 'LEASE_NOT_FOUND');
}

/** Reports a failure after the grant as 503, even with an unknown outcome, because the attempt gives up the lock. */
export function rethrowAsReleased(error: unknown): never {
  if (!(error instanceof QuorateError) || isLoss(error)) throw error;
  const text = `the lock was released because it could not be confirmed: ${error.code}`;
  throw new CallFailed({
    name: 'UNAVAILABLE',
    text,
    ...(error.code !== 'OUTCOME_UNKNOWN' && { quorateCode: error.code }),
  });
}
