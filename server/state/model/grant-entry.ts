/** The state of one request to acquire a lock, semaphore or election, from queueing until it is released or lost. */
import type { ByteString } from '../../lib/bytes.ts';
import type { Owner } from '../../lib/owners.ts';

export type GrantMode = 'exclusive' | 'shared';

/** A client's request to acquire a lock, semaphore permits or leadership of an election. */
export interface AcquireRequest {
  /** The ID of this acquire request. The client chooses it, so that a retry finds the same holder or waiter. */
  readonly attempt: string;
  /** Lock names, sorted and unique, which are granted atomically. Several names require exclusive mode. */
  readonly names: readonly ByteString[];
  /** Optional owner ID ('' for none). A request that would wait behind its own owner is rejected as a deadlock. */
  readonly owner: string;
  /** An expiring lock needs its lease only to wait, so its holder and its try-lock have 0n. */
  readonly lease: bigint;
  readonly mode: GrantMode;
  /** The number of semaphore permits that a shared request takes, at least 1. Always 1 in exclusive mode. */
  readonly weight: number;
  /** The semaphore's total permits, or 0 for unlimited sharing. All shared requests for a lock must agree on it. */
  readonly capacity: number;
  /** Waiters with a higher priority are granted first. Equal priorities are served in arrival order. */
  readonly priority: number;
  /** How long the lock stays blocked after its holder loses it through lease expiry or a forced release. */
  readonly lockDelayMs: number;
  /**
   * The number of consecutive fencing tokens to reserve, so that a client can pass the lock between local callers
   * without a round trip. All of them are valid while the lock is held. Always 1 in shared mode.
   */
  readonly tokens: number;
  /** Free-form data for diagnostics. */
  readonly metadata: ByteString;
  /** The value that observers see, such as the address of an elected leader. */
  readonly value: ByteString;
  /** Makes it an expiring lock, which ends this long after its grant or its last extension. */
  readonly durationMs?: number;
}

/** An acquire request with the options that apply only when it arrives, and are not stored. */
export interface NewRequest extends AcquireRequest {
  /** If false, the request is a try-lock: it changes nothing when the lock is not free. */
  readonly mayWait: boolean;
  /** Evicts the holders of the lock as a forced release does, and queues the request ahead of all waiters. */
  readonly steals?: true;
}

export interface GrantEntry extends AcquireRequest {
  /** The arrival number of the acquire request, from one counter for all locks. Never reused. */
  readonly place: number;
  /** The previous holder handed the lock to this waiter, or the waiter stole it, so it goes before all priorities. */
  readonly isFirst: boolean;
  /** When the request was queued, in milliseconds on the replicated clock. */
  readonly cameMs: number;
  readonly grantedMs: number;
  /**
   * The holder's fencing token (the first, if it reserved several), or 0 for a waiter. It exceeds all earlier tokens of
   * any lock.
   */
  readonly token: number;
  /**
   * The numbers of the semaphore permits that this holder has, sorted. Successive holders of one permit have increasing
   * fencing tokens.
   */
  readonly slots: readonly number[];
  /**
   * The end of the lock-delay, during which a holder that lost its lock still blocks it, on the replicated clock. 0 for
   * a current holder or a waiter. The loss sets it to DELAY_NOT_STARTED, the next `clusterTime` command (which advances
   * that clock) to DELAY_STARTING, and the second such command to the real end time. The first command cannot start the
   * delay, because its time may predate the loss. The second is proposed only after the first has been applied.
   */
  readonly barsUntilMs: number;
}

/** A holder or waiter of an expiring lock. */
export interface ExpiringEntry extends GrantEntry {
  readonly durationMs: number;
  /** The deadline on the replicated clock, or 0 for a waiter. It starts in the two steps of `barsUntilMs`. */
  readonly expiresAtMs: number;
  /** The user or client against whose limits the entry counts, because it has no lease that would show that. */
  readonly account: Owner;
  /**
   * Whether the lock has been extended by its owner ID alone. Absent if the state does not show that, because the request
   * precedes feature level 10, or because the cluster has lost log entries.
   */
  readonly isExtended?: boolean;
}

export function isExpiring(entry: GrantEntry): entry is ExpiringEntry {
  return entry.durationMs !== undefined;
}

/** Returns how long a lock-delay lasts after `timeMs`: the whole delay if it has not started, and undefined outside one. */
export function lockDelayLeftMsOf({ barsUntilMs, lockDelayMs }: GrantEntry, timeMs: number): number | undefined {
  return barsUntilMs === 0 ? undefined : Math.min(lockDelayMs, Math.max(0, barsUntilMs - timeMs));
}

/**
 * Returns how long an expiring lock lasts after `timeMs`: its whole duration if that has not started. Returns undefined
 * for any other entry, and during the lock-delay.
 */
export function remainingMsOf(entry: GrantEntry, timeMs: number): number | undefined {
  if (!isExpiring(entry) || entry.barsUntilMs > 0) return undefined;
  const { durationMs, expiresAtMs } = entry;
  const isRunning = expiresAtMs > 0 && expiresAtMs < DELAY_STARTING;
  return isRunning ? Math.min(durationMs, Math.max(0, expiresAtMs - timeMs)) : durationMs;
}

/** Creates a lock waiter. It lists each field, because in V8 a spread costs more than the rest of the command. */
export function newEntry(request: NewRequest, place: number, cameMs: number, account: Owner = ''): GrantEntry {
  const entry = {
    attempt: request.attempt,
    names: request.names,
    owner: request.owner,
    lease: request.lease,
    mode: request.mode,
    weight: request.weight,
    capacity: request.capacity,
    priority: request.steals === true ? STEAL_PRIORITY : request.priority,
    lockDelayMs: request.lockDelayMs,
    tokens: request.tokens,
    metadata: request.metadata,
    value: request.value,
    place,
    isFirst: request.steals === true,
    cameMs,
    grantedMs: 0,
    token: 0,
    slots: NO_SLOTS,
    barsUntilMs: 0,
  };
  const { durationMs } = request;
  return durationMs === undefined ? entry : ({ ...entry, durationMs, expiresAtMs: 0, account } as ExpiringEntry);
}

/** Returns the holder of an expiring lock with a duration that is yet to start. */
export function withDuration(holder: ExpiringEntry, durationMs: number): ExpiringEntry {
  return { ...holder, lease: 0n, durationMs, expiresAtMs: DELAY_NOT_STARTED };
}

/** Returns the holder of an expiring lock after the loss of log entries, which may have extended it. */
export function withLostExtensions(holder: ExpiringEntry): ExpiringEntry {
  const { isExtended, ...unknown } = holder;
  return withDuration(isExtended === true ? holder : unknown, holder.durationMs);
}

/** Marks a request that stole its lock. It is above every priority that a client can request. */
const STEAL_PRIORITY = 2 ** 31 - 1;
const NO_SLOTS: readonly number[] = [];

export const DELAY_NOT_STARTED = Number.MAX_SAFE_INTEGER;
export const DELAY_STARTING = Number.MAX_SAFE_INTEGER - 1;

/** Orders waiters by who is served first. All locks share this order, so multi-lock requests cannot deadlock. */
export function compareWaiters(a: GrantEntry, b: GrantEntry): number {
  if (a.isFirst !== b.isFirst) return a.isFirst ? -1 : 1;
  // Steals wait only during a lock-delay. The latest goes first, because it overtakes every waiter.
  if (a.priority === STEAL_PRIORITY && b.priority === STEAL_PRIORITY) return b.place - a.place;
  return b.priority - a.priority || a.place - b.place;
}

export function isHeld(entry: GrantEntry): boolean {
  return entry.token > 0 && entry.barsUntilMs === 0;
}

/** Whether the entry ends with its lease. A former holder in its lock-delay and the holder of an expiring lock do not. */
export function isAttached(entry: GrantEntry): boolean {
  return entry.barsUntilMs === 0 && !(isExpiring(entry) && entry.token > 0);
}

export function hasToken(entry: Pick<GrantEntry, 'token' | 'tokens'>, token: number): boolean {
  return entry.token <= token && token < entry.token + entry.tokens;
}
