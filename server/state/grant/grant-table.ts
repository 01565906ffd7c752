/**
 * The holders and waiters ("entries") of all locks, semaphores and elections. A command that frees a lock (release, end
 * of a lease, duration or lock-delay, forced release) also grants it to the next waiters. So waiters need no retry, and
 * none is granted on a lease that has ended. Only apply may modify the table.
 *
 * Invariants: an entry is in the queue of each lock that it requested. Until it is lost, it is attached to a lease that
 * exists, except that the holder of an expiring lock has none. After each command, every remaining waiter is blocked by
 * a holder or by a waiter ahead of it.
 */
import { assert } from '../../../common/assert.ts';
import { type ByteString, compareByteStrings } from '../../lib/bytes.ts';
import { Heap } from '../../lib/heap.ts';
import { grantBytes } from '../heap-bytes.ts';
import { type Refusal, refuse } from '../model/refusal.ts';
import type { GrantClock, StateWrite } from '../model/result.ts';
import type { OwnedLock } from '../model/command.ts';
import { WITHDRAWAL_LEVEL } from '../model/command-kinds.ts';
import { checkAcquire } from './check-acquire.ts';
import { ExpiringLocks } from './expiring-locks.ts';
import { SortedKeys } from '../../lib/sorted-keys.ts';
import {
  DELAY_NOT_STARTED,
  DELAY_STARTING,
  compareWaiters,
  type GrantEntry,
  type AcquireRequest,
  type ExpiringEntry,
  isExpiring,
  isHeld,
  newEntry,
  type NewRequest,
  withDuration,
} from '../model/grant-entry.ts';
import {
  ENTRIES_PER_LEASE_MAX,
  ENTRIES_PER_NAME_MAX,
  EXPIRE_NAMES_TARGET,
  EXPIRING_LOCKS_MAX,
  GRANT_METADATA_BYTES_MAX,
  GRANT_NAMES_MAX,
  NAMES_PER_SMALL_ENTRY_MAX,
} from './grant-limits.ts';
import { GrantQueue } from './grant-queue.ts';
import { type Owner, OwnerTally, withReserve } from '../../lib/owners.ts';

/** The reason why a holder or waiter is removed. */
export type GrantEnd = 'released' | 'leaseRevoked' | 'leaseExpired' | 'forced' | 'durationOver' | 'lockDelayOver';

/** The effects of one command on the holders and waiters of all locks. */
export interface GrantChanges {
  /** The lock names whose holders or waiters changed, sorted. */
  readonly names: readonly ByteString[];
  readonly writes: readonly StateWrite[];
  /** The holders that were removed without their release. */
  readonly lost?: readonly GrantEntry[];
}

export const NO_GRANT_CHANGES: GrantChanges = { names: [], writes: [] };

export type Acquired = Refusal | { readonly entry: GrantEntry | undefined; readonly changes: GrantChanges };

export type GrantRecord = Extract<StateWrite, { readonly kind: 'grantClock' | 'putGrant' }>;

/** The read-only part of the table, for code outside apply. */
export type GrantView = Pick<
  GrantTable,
  | 'clock'
  | 'size'
  | 'nameCount'
  | 'needsClusterTime'
  | 'hasExpiringHolders'
  | 'isStartingLockDelay'
  | 'queue'
  | 'names'
  | 'find'
  | 'findOwned'
  | 'mayBeExtended'
  | 'entries'
  | 'isCurrent'
  | 'onLease'
  | 'namesOnLease'
  | 'owners'
  | 'expiringOwners'
>;

export class GrantTable {
  readonly #queues = new SortedKeys<GrantQueue>();
  /** Current holders and waiters, by acquire request ID. Excludes former holders that are still in their lock-delay. */
  readonly #attempts = new Map<string, GrantEntry>();
  readonly #leases = new Map<bigint, Map<number, GrantEntry>>();
  /** The extra weight of each lease's large requests, beyond 1 per request. Other leases are absent. */
  readonly #extraLoads = new Map<bigint, number>();
  /**
   * Former holders that lost their lock without releasing it and block it until their lock-delay ends. Keyed by the
   * arrival number of their acquire request.
   */
  readonly #delayed = new Map<number, GrantEntry>();
  /**
   * The owners of the entries of `#delayed`, by arrival number. The record of a renewed lock has no owner, so this map is
   * incomplete after a restart, and apply must not depend on it.
   */
  readonly #delayedOwners = new Map<number, Owner>();
  readonly #expiring = new ExpiringLocks();
  /**
   * The arrival numbers of requests without `isExtended` that this process has followed since before their grant, until their
   * extension or end. It is not replicated, so apply must not depend on it.
   */
  readonly #neverExtended = new Set<number>();
  #clock: GrantClock = { lastPlace: 0, lastToken: 0, changes: 0 };
  /** The names of the locks that the command being applied has changed so far. */
  readonly #dirty = new Set<ByteString>();
  readonly #changed = new Map<number, GrantEntry | undefined>();
  #heapBytes = 0;
  /** The holders, waiters and lock-delays by the owner of their lease, or by their account. Each counts once per lock name. */
  readonly owners = new OwnerTally();
  /** The part of `owners` that expiring locks take. */
  readonly expiringOwners = new OwnerTally();
  readonly #ownerOf: (lease: bigint) => Owner;

  constructor(ownerOf: (lease: bigint) => Owner = () => '') {
    this.#ownerOf = ownerOf;
  }

  get heapBytes(): number {
    return this.#heapBytes;
  }
  get clock(): GrantClock {
    return this.#clock;
  }
  /** The number of holders, waiters, and lost holders that still block their lock (lock-delay). */
  get size(): number {
    return this.#attempts.size + this.#delayed.size;
  }
  /** The number of locks that have a holder or waiter. */
  get nameCount(): number {
    return this.#queues.size;
  }
  get hasExpiringHolders(): boolean {
    return this.#expiring.hasHolders;
  }
  /** Whether the next advance of the replicated clock sets the end of a lock-delay. */
  get isStartingLockDelay(): boolean {
    for (const { barsUntilMs } of this.#delayed.values()) if (barsUntilMs === DELAY_STARTING) return true;
    return false;
  }

  /**
   * Whether advancing the replicated clock to `timeMs` would start or end a duration or a lock-delay: the period for
   * which a lock stays blocked after its holder lost it without releasing it.
   */
  needsClusterTime(timeMs: number): boolean {
    if (this.#expiring.needsClusterTime(timeMs)) return true;
    for (const { barsUntilMs } of this.#delayed.values()) {
      if (barsUntilMs >= DELAY_STARTING || barsUntilMs <= timeMs) return true;
    }
    return false;
  }

  /** Returns the holders and waiters of a lock, or undefined if it has none. */
  queue(
    name: ByteString,
  ): Pick<GrantQueue, 'size' | 'granted' | 'firstHolder' | 'waiting' | 'capacity' | 'heldSinceMs'> | undefined {
    return this.#queues.get(name);
  }

  /** Returns up to `max` lock names in [from, end), sorted. An undefined `end` means no upper bound. */
  names(from: ByteString = '', end?: ByteString, max = Infinity): readonly ByteString[] {
    const names: ByteString[] = [];
    this.#queues.scan(from, end, max, (_, name) => names.push(name) > 0);
    return names;
  }

  /** Returns all holders and waiters, and the lost holders that still block their lock, in no particular order. */
  entries(): readonly GrantEntry[] {
    return [...this.#attempts.values(), ...this.#delayed.values()];
  }

  find(attempt: string): GrantEntry | undefined {
    return this.#attempts.get(attempt);
  }

  /** Returns the holder of an expiring lock, if it has this owner ID. */
  findOwned({ name, owner }: OwnedLock): ExpiringEntry | undefined {
    const holder = this.#queues.get(name)?.firstHolder;
    return holder !== undefined && isExpiring(holder) && isHeld(holder) && holder.owner === owner ? holder : undefined;
  }

  /** Whether the request `attempt` holds an expiring lock, and this member cannot rule out an extension by its owner ID. */
  mayBeExtended(attempt: string): boolean {
    const entry = this.#attempts.get(attempt);
    if (entry === undefined || !isExpiring(entry) || !isHeld(entry)) return false;
    return entry.isExtended ?? !this.#neverExtended.has(entry.place);
  }

  /** Whether `token` is the fencing token of a current holder of `name`. */
  isCurrent(name: ByteString, token: number): boolean {
    return this.#queues.get(name)?.held(token) !== undefined;
  }

  /** The number of holders and waiters on a lease. A large request counts as several. */
  onLease(lease: bigint): number {
    return (this.#leases.get(lease)?.size ?? 0) + (this.#extraLoads.get(lease) ?? 0);
  }

  namesOnLease(lease: bigint): readonly ByteString[] {
    return [...(this.#leases.get(lease)?.values() ?? [])].flatMap(({ names }) => names);
  }

  /**
   * Queues an acquire request and grants its locks if possible. The caller has checked that its lease exists. A retry
   * with a known request ID (`attempt`) returns the existing holder or waiter. If the request would have to wait and
   * `mayWait` is false, nothing changes and the result's `entry` is undefined.
   */
  acquire(request: NewRequest, timeMs: number, namesMax = GRANT_NAMES_MAX, account: Owner = '', level = 0): Acquired {
    const { mayWait, steals } = request;
    const malformed = checkAcquire(request);
    if (malformed !== undefined) return malformed;
    const known = this.#attempts.get(request.attempt);
    if (known !== undefined)
      return isSameRequest(known, request) ? { entry: known, changes: NO_GRANT_CHANGES } : conflictingRetry(known);
    const refusal = this.#checkLimits(request, namesMax);
    if (refusal !== undefined) return refusal;
    const place = this.#clock.lastPlace + 1;
    const entry = newEntry(request, place, timeMs, account);
    if (!mayWait && !this.#hasRoom(entry)) return { entry: undefined, changes: NO_GRANT_CHANGES };
    this.#clock = { ...this.#clock, lastPlace: place };
    this.#insert(isExpiring(entry) ? this.#notExtended(entry, level) : entry);
    const lost = steals === true ? this.#evictHolders(request) : undefined;
    const changes = this.#finish(timeMs);
    return { entry: this.#attempts.get(request.attempt), changes: lost === undefined ? changes : { ...changes, lost } };
  }

  /**
   * Removes the holder or waiter with the acquire request ID `attempt`, or returns undefined if there is none. Unless
   * `to` is '', the holder hands the lock over to the waiter with the request ID `to`.
   */
  release(attempt: string, to: string, timeMs: number): Refusal | GrantChanges | undefined {
    const entry = this.#attempts.get(attempt);
    if (entry === undefined) return undefined;
    if (to !== '') {
      const next = this.#attempts.get(to);
      const canHandOver = entry.token > 0 && next?.token === 0 && isSameNames(next.names, entry.names);
      if (!canHandOver) return refuse('GRANT_NOT_FOUND', `attempt ${to} does not wait for what ${attempt} holds`);
      this.#replace(next, { ...next, isFirst: true });
    }
    this.#end(entry, 'released');
    return this.#finish(timeMs);
  }

  /** Removes the holders with these acquire request IDs, which may repeat, and then passes the freed locks on. */
  releaseAll(attempts: readonly string[], timeMs: number): GrantChanges {
    for (const attempt of attempts) {
      const holder = this.#attempts.get(attempt);
      if (holder !== undefined) this.#end(holder, 'released');
    }
    return this.#finish(timeMs);
  }

  /** Like `restart`, for a caller that has named only the owner ID, and so may not be the process that acquired the lock. */
  extend(holder: ExpiringEntry, durationMs: number, timeMs: number, level: number): GrantChanges {
    this.#neverExtended.delete(holder.place);
    const extended = withDuration(holder, durationMs);
    const recorded: ExpiringEntry = level >= WITHDRAWAL_LEVEL ? { ...extended, isExtended: true } : extended;
    this.#replace(holder, recorded);
    return this.#finish(timeMs);
  }

  /** Restarts the duration of an expiring lock. */
  restart(holder: ExpiringEntry, durationMs: number, timeMs: number): GrantChanges {
    this.#replace(holder, withDuration(holder, durationMs));
    return this.#finish(timeMs);
  }

  /** Removes a holder at an operator's request. The holder's lease is not revoked. */
  force(name: ByteString, token: number, timeMs: number): Refusal | GrantChanges {
    const entry = this.#queues.get(name)?.held(token);
    if (entry === undefined) return refuse('GRANT_NOT_FOUND', `token ${token} is not current`);
    this.#end(entry, 'forced');
    return { ...this.#finish(timeMs), lost: [entry] };
  }

  /** Replaces the value that a holder publishes, like Proclaim in etcd's elections. */
  proclaim(attempt: string, token: number, value: ByteString, timeMs: number): Refusal | GrantChanges {
    if (value.length > GRANT_METADATA_BYTES_MAX) {
      return refuse('INVALID_GRANT', `a value of ${value.length} bytes, at most ${GRANT_METADATA_BYTES_MAX}`);
    }
    const entry = this.#attempts.get(attempt);
    if (entry === undefined || token === 0 || entry.token !== token) {
      return refuse('GRANT_NOT_FOUND', `attempt ${attempt} does not hold token ${token}`);
    }
    this.#replace(entry, { ...entry, value });
    return this.#finish(timeMs);
  }

  /**
   * Removes the holders and waiters of all these leases before it passes the freed locks on, so that no lock goes to a
   * waiter whose lease is also ending.
   */
  endLeases(leases: readonly bigint[], end: GrantEnd, timeMs: number): GrantChanges {
    const lost = leases.flatMap((lease) => [...(this.#leases.get(lease)?.values() ?? [])].filter(isHeld));
    for (const lease of leases) for (const entry of this.#leases.get(lease)?.values() ?? []) this.#end(entry, end);
    const changes = this.#finish(timeMs);
    return lost.length === 0 ? changes : { ...changes, lost };
  }

  /**
   * Starts and ends lock-delays and durations, after the replicated clock has advanced to `timeMs`. A lock-delay keeps
   * a lock unavailable for a while after its holder has lost it.
   */
  advance(timeMs: number): GrantChanges {
    for (const entry of [...this.#delayed.values()]) {
      if (entry.barsUntilMs === DELAY_NOT_STARTED) this.#replace(entry, { ...entry, barsUntilMs: DELAY_STARTING });
      else if (entry.barsUntilMs === DELAY_STARTING)
        this.#replace(entry, { ...entry, barsUntilMs: timeMs + entry.lockDelayMs });
      else if (entry.barsUntilMs <= timeMs) this.#end(entry, 'lockDelayOver');
    }
    this.#advanceDurations(timeMs);
    return this.#finish(timeMs);
  }

  /** Loads one record from disk. Records may come in any order. */
  restore(record: GrantRecord): void {
    if (record.kind === 'grantClock') {
      this.#clock = record.clock;
      return;
    }
    const { entry } = record;
    if (isExpiring(entry) && entry.barsUntilMs > 0) this.#delayedOwners.set(entry.place, entry.account);
    if (isExpiring(entry) && entry.token === 0) this.#neverExtended.add(entry.place);
    this.#insert(entry);
    this.#dirty.clear();
    this.#changed.clear();
  }

  /** Records that a new request has not been extended: in its entry if the feature level allows that, and else locally. */
  #notExtended(entry: ExpiringEntry, level: number): ExpiringEntry {
    if (level >= WITHDRAWAL_LEVEL) return { ...entry, isExtended: false };
    this.#neverExtended.add(entry.place);
    return entry;
  }

  #advanceDurations(timeMs: number): void {
    for (const holder of this.#expiring.starting()) {
      // The leader rounds `timeMs` down and adds the fraction later, which must not shorten the duration.
      const deadline = timeMs + holder.durationMs + 1;
      const expiresAtMs = holder.expiresAtMs === DELAY_NOT_STARTED ? DELAY_STARTING : deadline;
      const started: ExpiringEntry = { ...holder, expiresAtMs };
      this.#replace(holder, started);
    }
    for (let freed = 0; freed < EXPIRE_NAMES_TARGET;) {
      const holder = this.#expiring.firstDue(timeMs);
      if (holder === undefined) return;
      this.#end(holder, 'durationOver');
      freed += holder.names.length;
    }
  }

  /** Removes and returns the holders of a stolen lock. A holder of several locks loses all of them. */
  #evictHolders({ names: [name = ''] }: AcquireRequest): readonly GrantEntry[] {
    const holders = this.#queues.get(name)?.granted.filter(isHeld) ?? [];
    for (const holder of holders) this.#end(holder, 'forced');
    return holders;
  }

  #checkLimits(request: NewRequest, namesMax: number): Refusal | undefined {
    const load = this.onLease(request.lease);
    const extra = extraLoadOf(request);
    if (load + extra >= ENTRIES_PER_LEASE_MAX) {
      // Sessions store the text, so for small requests it must not change: stored logs must replay identically.
      const large = extra === 0 ? '' : `, and this request counts as ${extra + 1}, at most ${ENTRIES_PER_LEASE_MAX}`;
      return refuse('TOO_MANY_GRANTS', `${load} on lease ${request.lease} already${large}`);
    }
    const newNames = request.names.filter((name) => this.#queues.get(name) === undefined).length;
    if (this.#queues.size + newNames > namesMax) {
      return refuse('TOO_MANY_GRANTS', `${this.#queues.size} names and ${newNames} new ones, at most ${namesMax}`);
    }
    if (request.durationMs !== undefined) {
      const count = this.#expiring.nameCount;
      const max = withReserve(EXPIRING_LOCKS_MAX);
      if (count + request.names.length > max)
        return refuse(
          'TOO_MANY_GRANTS',
          `${count} expiring locks and ${request.names.length} new ones, at most ${max}`,
        );
    }
    for (const name of request.names) {
      const queue = this.#queues.get(name);
      if (queue === undefined) continue;
      if (queue.size >= ENTRIES_PER_NAME_MAX) {
        return refuse('TOO_MANY_GRANTS', `${ENTRIES_PER_NAME_MAX} for one name already`);
      }
      if (request.steals !== true && queue.wouldSelfDeadlock(request))
        return refuse('GRANT_OWNED', `owner ${request.owner} waits for it or holds it`);
      const { capacity } = queue;
      if (request.mode === 'shared' && capacity !== undefined && capacity !== request.capacity) {
        return refuse('INVALID_GRANT', `a capacity of ${request.capacity}, others of the name say ${capacity}`);
      }
    }
    return undefined;
  }

  /** Whether the acquire request `entry` can get all of its locks now. It need not be queued yet. */
  #hasRoom(entry: GrantEntry): boolean {
    return entry.names.every((name) => this.#queues.get(name)?.hasRoom(entry) ?? true);
  }

  #end(entry: GrantEntry, end: GrantEnd): void {
    const isLoss = end === 'leaseExpired' || end === 'forced' || end === 'durationOver';
    this.#delete(entry);
    this.#neverExtended.delete(entry.place);
    this.#delayedOwners.delete(entry.place);
    if (!isLoss || !isHeld(entry) || entry.lockDelayMs === 0) return;
    this.#delayedOwners.set(entry.place, this.#currentOwner(entry));
    this.#insert({ ...entry, barsUntilMs: DELAY_NOT_STARTED });
  }

  /**
   * Grants each changed lock to its eligible waiters, in queue order. A lock is checked once, and again after each
   * grant. An eligible waiter is first in the queues of all the locks that it requested, so two eligible waiters share
   * no lock and granting one cannot block the other.
   */
  #promote(timeMs: number): void {
    const ready = new Heap<GrantEntry>(compareWaiters);
    // Checking a waiter once for each of its names would take quadratic time.
    const checked = new Set<GrantEntry>();
    const check = (name: ByteString): void => {
      const first = this.#queues.get(name)?.first;
      if (first === undefined || checked.has(first)) return;
      checked.add(first);
      if (this.#hasRoom(first)) ready.push(first);
    };
    for (const name of this.#dirty) check(name);
    for (let next = ready.pop(); next !== undefined; next = ready.pop()) {
      const token = this.#clock.lastToken + 1;
      this.#clock = { ...this.#clock, lastToken: token + next.tokens - 1 };
      const [name = ''] = next.names;
      const slots = this.#queues.get(name)?.freeSlots(next) ?? [];
      const holder = { ...next, token, slots, grantedMs: timeMs };
      this.#replace(next, isExpiring(holder) ? withDuration(holder, holder.durationMs) : holder);
      checked.clear();
      for (const taken of next.names) check(taken);
    }
  }

  #finish(timeMs: number): GrantChanges {
    if (this.#dirty.size === 0) return NO_GRANT_CHANGES;
    this.#promote(timeMs);
    this.#clock = { ...this.#clock, changes: this.#clock.changes + 1 };
    const names = [...this.#dirty].sort(compareByteStrings);
    const writes: StateWrite[] = [{ kind: 'grantClock', clock: this.#clock }];
    for (const [place, entry] of this.#changed) {
      writes.push(entry === undefined ? { kind: 'deleteGrant', place } : { kind: 'putGrant', entry });
    }
    this.#dirty.clear();
    this.#changed.clear();
    return { names, writes };
  }

  #replace(entry: GrantEntry, by: GrantEntry): void {
    this.#delete(entry);
    this.#insert(by);
  }

  #insert(entry: GrantEntry): void {
    for (const name of entry.names) {
      const queue = this.#queues.get(name) ?? new GrantQueue();
      this.#queues.set(name, queue);
      queue.add(entry);
      this.#dirty.add(name);
    }
    if (entry.barsUntilMs > 0) this.#delayed.set(entry.place, entry);
    else {
      assert(!this.#attempts.has(entry.attempt), 'duplicate attempt ID', { place: entry.place });
      this.#attempts.set(entry.attempt, entry);
      if (isExpiring(entry)) this.#expiring.add(entry);
      if (entry.lease !== 0n) {
        const onLease = this.#leases.get(entry.lease) ?? new Map<number, GrantEntry>();
        this.#leases.set(entry.lease, onLease.set(entry.place, entry));
      }
      this.#addLoad(entry, 1);
    }
    this.#tally(entry, 1);
    this.#changed.set(entry.place, entry);
    this.#heapBytes += grantBytes(entry);
  }

  #delete(entry: GrantEntry): void {
    for (const name of entry.names) {
      const queue = this.#queues.get(name);
      assert(queue !== undefined, 'grant entry has no queue', { place: entry.place });
      queue.remove(entry);
      if (queue.size === 0) this.#queues.delete(name);
      this.#dirty.add(name);
    }
    if (entry.barsUntilMs > 0) this.#delayed.delete(entry.place);
    else {
      this.#attempts.delete(entry.attempt);
      if (isExpiring(entry)) this.#expiring.remove(entry);
      const onLease = this.#leases.get(entry.lease);
      onLease?.delete(entry.place);
      if (onLease?.size === 0) this.#leases.delete(entry.lease);
      this.#addLoad(entry, -1);
    }
    this.#tally(entry, -1);
    this.#changed.set(entry.place, undefined);
    this.#heapBytes -= grantBytes(entry);
  }

  #currentOwner(entry: GrantEntry): Owner {
    return isExpiring(entry) ? entry.account : this.#ownerOf(entry.lease);
  }

  /** Adds an entry to the usage of its owner, or subtracts it. */
  #tally(entry: GrantEntry, sign: 1 | -1): void {
    const owner = entry.barsUntilMs > 0 ? this.#delayedOwners.get(entry.place) : this.#currentOwner(entry);
    if (owner === undefined) return;
    const count = sign * entry.names.length;
    const bytes = sign * grantBytes(entry);
    this.owners.add(owner, count, bytes);
    if (isExpiring(entry)) this.expiringOwners.add(owner, count, bytes);
  }

  /** Adds a holder or waiter to the load of its lease, or subtracts it. */
  #addLoad(entry: GrantEntry, sign: 1 | -1): void {
    const { lease } = entry;
    const extra = extraLoadOf(entry);
    if (extra === 0 || lease === 0n) return;
    const load = (this.#extraLoads.get(lease) ?? 0) + sign * extra;
    if (load === 0) this.#extraLoads.delete(lease);
    else this.#extraLoads.set(lease, load);
  }
}

/** The end of a lease and each permission check of it visit all its lock names, so its limit counts names too. */
function extraLoadOf({ names }: AcquireRequest): number {
  return Math.ceil(names.length / NAMES_PER_SMALL_ENTRY_MAX) - 1;
}

function isSameNames(a: readonly ByteString[], b: readonly ByteString[]): boolean {
  return a.length === b.length && a.every((name, place) => name === b[place]);
}

function isSameRequest(entry: GrantEntry, request: AcquireRequest): boolean {
  if (!isSameNames(entry.names, request.names) || entry.mode !== request.mode || entry.weight !== request.weight)
    return false;
  if (!isExpiring(entry)) return request.durationMs === undefined && entry.lease === request.lease;
  // The holder of an expiring lock has left its lease, and an extension may have changed its duration.
  const hasSameLease = entry.token > 0 || entry.lease === request.lease;
  return request.durationMs !== undefined && entry.owner === request.owner && hasSameLease;
}

function conflictingRetry({ attempt }: GrantEntry): Refusal {
  return refuse('INVALID_GRANT', `attempt ${attempt} already exists with other arguments`);
}
