/** Classifies error codes as definite failures or indeterminate outcomes, as server/lib/quorate-error.ts specifies. */
import { type ErrorCode, QuorateError } from '../../../../server/lib/quorate-error.ts';
import { putsOf } from '../../checkers/operation-facts.ts';
import type { GrantCall } from '../../checkers/grant-operation.ts';
import type { LeaseCall } from '../../checkers/lease-operation.ts';
import type { Call, Outcome } from '../../checkers/operation.ts';
import { isRightsRefusal } from '../checks/rights.ts';

/** Errors that mean the member did not accept a write, so the client may retry it elsewhere. */
const REFUSED_WRITE: ReadonlySet<ErrorCode> = new Set([
  'NO_LEADER',
  'LEADER_CHANGED',
  'TOO_MANY_REQUESTS',
  'PROPOSAL_DROPPED',
  'STOPPED',
  'CANCELED',
  'DEADLINE_EXCEEDED',
]);

const REFUSED_READ: ReadonlySet<ErrorCode> = new Set([
  'NO_LEADER',
  'LEADER_CHANGED',
  'TOO_MANY_REQUESTS',
  'STOPPED',
  'CANCELED',
  'DEADLINE_EXCEEDED',
  'TIMEOUT',
]);

/** The state machine's error for each kind of lease call. */
const ABOUT_LEASES = {
  grant: 'LEASE_EXISTS',
  revoke: 'LEASE_NOT_FOUND',
} as const satisfies Partial<Record<LeaseCall['kind'], ErrorCode>>;

/** The store's errors about a requested revision. */
const ABOUT_REVISIONS: ReadonlySet<ErrorCode> = new Set(['COMPACTED', 'FUTURE_REVISION']);

export interface Rejection {
  readonly outcome: Outcome;
  /** The violation message, if a client should never get this error. */
  readonly complaint: string | undefined;
}

/** Classifies the error of a key-value call. An unexpected error is a violation and counts as indeterminate. */
export function rejectionOf(call: Call, error: unknown, isOfUser = false): Rejection {
  if (!(error instanceof QuorateError)) {
    return { outcome: { kind: 'unknown', code: 'NO_QUORATE_ERROR' }, complaint: `rejected with ${String(error)}` };
  }
  const { code } = error;
  // In a mixed-version cluster, only one of the two releases supports compaction. See test/verification/sim/world/releases.ts.
  const isNewer = (code === 'UNIMPLEMENTED' || code === 'NOT_ENOUGH_STARTED') && call.kind === 'compact';
  const isRefusal = isNewer || (isRead(call) ? REFUSED_READ.has(code) : REFUSED_WRITE.has(code));
  const isAnswer =
    (ABOUT_REVISIONS.has(code) && namesRevision(call)) || (code === 'LEASE_NOT_FOUND' && namesLease(call));
  // Only puts can fail for lack of space.
  const isFull = code === 'NO_SPACE' && putsOf(call).length > 0;
  if (isRefusal || isAnswer || isFull || (isOfUser && isRightsRefusal(code))) {
    return { outcome: { kind: 'failed', code }, complaint: undefined };
  }
  const isValid = code === 'OUTCOME_UNKNOWN' && !isRead(call);
  return { outcome: { kind: 'unknown', code }, complaint: isValid ? undefined : `rejected with ${error.message}` };
}

/** Returns whether the code means that a lease call definitely failed. */
export function isLeaseRefusal({ kind }: LeaseCall, code: ErrorCode): boolean {
  if (kind === 'grant' || kind === 'revoke') return REFUSED_WRITE.has(code) || ABOUT_LEASES[kind] === code;
  return REFUSED_READ.has(code);
}

/** The state machine's errors for each kind of grant call. */
const ABOUT_GRANTS: Readonly<Record<GrantCall['kind'], readonly ErrorCode[]>> = {
  acquire: ['LEASE_NOT_FOUND', 'INVALID_GRANT', 'GRANT_OWNED'],
  granted: ['GRANT_NOT_FOUND'],
  release: ['GRANT_NOT_FOUND'],
  extend: [],
  releaseOwned: [],
  force: ['GRANT_NOT_FOUND'],
  proclaim: ['GRANT_NOT_FOUND'],
  describe: [],
  next: [],
  guarded: [],
  fenced: ['FENCED'],
};

/** Returns whether the code means that a grant call definitely failed. */
export function isGrantRefusal(call: GrantCall, code: ErrorCode): boolean {
  const { kind } = call;
  if (isGrantDoubt(call, code)) return false;
  // A blocking acquire gets this error when its queued attempt is lost.
  if (kind === 'acquire' && call.isBlocking && code === 'GRANT_NOT_FOUND') return true;
  // A cluster refuses expiring locks until its leader knows the release of every member.
  const isOfExpiringLock = 'owner' in call || (kind === 'acquire' && call.request.durationMs !== undefined);
  if (isOfExpiringLock && code === 'UNIMPLEMENTED') return true;
  // Learners serve no grant calls.
  if (code === 'NOT_ON_LEARNER') return true;
  const isQuestion = kind === 'granted' || kind === 'describe' || kind === 'next';
  return ABOUT_GRANTS[kind].includes(code) || (isQuestion ? REFUSED_READ : REFUSED_WRITE).has(code);
}

/** Returns whether the code makes a grant call indeterminate. An interrupted blocking acquire may already be queued. */
export function isGrantDoubt(call: GrantCall, code: ErrorCode): boolean {
  if (code === 'OUTCOME_UNKNOWN') return true;
  return call.kind === 'acquire' && call.mayWait && call.isBlocking && WAITS_END.has(code);
}

const WAITS_END: ReadonlySet<ErrorCode> = new Set(['STOPPED', 'CANCELED', 'DEADLINE_EXCEEDED']);

/** Returns whether the call failed in a way that a retry, possibly on another member, could fix. */
export function isWorthAnotherTry(outcome: Outcome): boolean {
  if (outcome.kind !== 'failed') return false;
  const { code } = outcome;
  if (isRightsRefusal(code)) return false;
  return !['COMPACTED', 'FUTURE_REVISION', 'CANCELED', 'LEASE_NOT_FOUND', 'NO_SPACE'].includes(code);
}

export function isRead(call: Call): boolean {
  if (call.kind === 'txn') return [...call.success, ...call.failure].every(({ kind }) => kind === 'range');
  return call.kind === 'range';
}

function namesLease(call: Call): boolean {
  return putsOf(call).some(({ lease }) => lease !== undefined);
}

function namesRevision(call: Call): boolean {
  if (call.kind === 'txn') {
    return [...call.success, ...call.failure].some((op) => op.kind === 'range' && op.revision > 0);
  }
  return call.kind === 'compact' || (call.kind === 'range' && call.revision > 0);
}
