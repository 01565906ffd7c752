/**
 * Serves requests about grants (ownership of locks, semaphore permits and elections). As in member.ts, a failed request
 * can have taken effect only if its error is OUTCOME_UNKNOWN. A waiter learns of its grant from this member's local
 * state, which may lag: the grant was really given, but only a transaction that compares its fencing token can prove
 * that it is still held.
 */
import { GRANT_VALUES_BYTES_MAX } from '../../common/grant-values.ts';
import type { ByteString } from '../lib/bytes.ts';
import type { Clock } from '../lib/clock.ts';
import { QuorateError } from '../lib/quorate-error.ts';
import type { Action } from '../state/auth/authorize.ts';
import { type Caller, NOBODY } from '../state/model/caller.ts';
import type {
  GrantAcquireCommand,
  GrantExtendCommand,
  GrantForceCommand,
  GrantProclaimCommand,
  GrantReleaseCommand,
  GrantReleaseOwnedCommand,
} from '../state/model/command.ts';
import { type GrantEntry, isHeld } from '../state/model/grant-entry.ts';
import { GRANT_CAPACITY_MAX, NAMES_PER_SMALL_ENTRY_MAX } from '../state/grant/grant-limits.ts';
import type { GrantView } from '../state/grant/grant-table.ts';
import { exclusiveEnd, FROM_KEY_ON, isSingleKey, type KeyRange } from '../state/model/key-range.ts';
import { type RankedName, rankedNames, type Ranking } from './grant-ranking.ts';
import {
  type AwaitRequest,
  GrantSubscriptions,
  hasHappened,
  isFresh,
  isWanted,
  lacksToken,
} from './grant-subscriptions.ts';
import { type Withdrawal, Withdrawals } from './withdrawals.ts';
import { type Header, LINEARIZABLE, type RangeReply, type RequestOptions } from './member.ts';
import { EXPIRING_PERIOD_MS } from '../node/propose/cluster-time.ts';
import { CLUSTER_TIME_PERIOD_MS } from '../state/session/session-limits.ts';
import type { RaftNode } from '../node/raft-node.ts';
import { type MemberDeps, Requests, unwrapResult } from './requests.ts';

export interface GrantReply {
  readonly header: Header;
  /** The fencing token, or 0 if the lock has not been granted. */
  readonly token: number;
  readonly slots: readonly number[];
  /** The version of the cluster's lock state: a counter of the commands that changed any holder or waiter. */
  readonly change: number;
  /**
   * The acquire request ID of the holder that this request waits for, or last waited for. Empty or absent if there was
   * none, or if the caller lacks permission to see it.
   */
  readonly holder?: string;
}

export interface AwaitReply extends GrantReply {
  /** True if the acquire request holds the lock and another request is waiting for that lock. */
  readonly isWanted: boolean;
  /** Set if the acquire request does not have the token that its client holds. */
  readonly isRolledBack?: true;
}

export interface AcquireReply extends GrantReply {
  /** The request's arrival number in the lock queue, or 0 if it was a try-lock and the lock was not free. */
  readonly place: number;
}

export interface QueueReply {
  readonly name: ByteString;
  readonly change: number;
  /** The holders, up to LISTED_HOLDERS_MAX. */
  readonly granted: readonly GrantEntry[];
  readonly grantedCount: number;
  /** The first waiters, up to LISTED_WAITERS_MAX. */
  readonly waiting: readonly GrantEntry[];
  readonly waitingCount: number;
}

export interface QueuesReply {
  readonly header: Header;
  readonly queues: readonly QueueReply[];
  readonly more: boolean;
  readonly time: ListingTime;
}

export interface ListingTime {
  /** The current time on the cluster's replicated clock, in milliseconds. */
  readonly timeMs: number;
  /** `timeMs` plus the local time since that clock has advanced. */
  readonly estimatedMs: number;
}

export interface RankedReply extends QueuesReply {
  /** The cursor for the next page, or undefined on the last page. */
  readonly last: RankedName | undefined;
}

/** The keys that the acquire request `attempt` reads when it is granted. */
export interface GrantRead {
  readonly attempt: string;
  readonly keys: readonly ByteString[];
}

export type { AwaitRequest };
export { lockDelayLeftMsOf, remainingMsOf } from '../state/model/grant-entry.ts';

/** The end of a subscription. See `SubscriptionEnd`. */
export type NoticeReply = AwaitReply | 'lost' | 'dropped';

/** Maximum holders listed per lock. It covers all holders of a semaphore with the largest finite capacity. */
export const LISTED_HOLDERS_MAX = GRANT_CAPACITY_MAX;
export const LISTED_WAITERS_MAX = 100;
export const DESCRIBE_NAMES_MAX = 1_000;
/** Maximum length, in characters, of the reason that an operator gives for a forced release. */
export const FORCE_REASON_MAX = 4_096;

/** The heap of a lock in a listing, of each holder or waiter in it, and of the copy of one without some of its names. */
const LISTED_LOCK_BYTES = 256;
const LISTED_ENTRY_BYTES = 8;
const REDACTED_ENTRY_BYTES = 400;

/** The public members of NodeGrantMember, so that tests can substitute a fake. */
export type GrantMember = Pick<NodeGrantMember, keyof NodeGrantMember>;

export class NodeGrantMember {
  readonly #node: RaftNode;
  readonly #clock: Clock;
  readonly #requests: Requests;
  readonly #subscriptions: GrantSubscriptions;
  readonly #withdrawals = new Withdrawals();
  /** The local time at which this member has applied the last advance of the replicated clock. */
  #advancedAt: number;

  constructor({ node, clock, clusterId }: MemberDeps) {
    this.#node = node;
    this.#clock = clock;
    this.#requests = new Requests({ node, clock, clusterId });
    this.#subscriptions = new GrantSubscriptions(node);
    this.#advancedAt = clock.now();
    node.stateListeners.onApplied(['clusterTime'], () => {
      this.#advancedAt = clock.now();
    });
  }

  get time(): ListingTime {
    const { sessions, grants } = this.#node.machine;
    const { timeMs } = sessions;
    const periodMs = grants.hasExpiringHolders ? EXPIRING_PERIOD_MS : CLUSTER_TIME_PERIOD_MS;
    const passedMs = Math.min(Math.floor(this.#clock.now() - this.#advancedAt), periodMs);
    return { timeMs, estimatedMs: timeMs + passedMs };
  }

  header(): Header {
    return this.#requests.header();
  }

  /**
   * Requests a lock, or extends an expiring one. Rejects with LEASE_NOT_FOUND, INVALID_GRANT, GRANT_OWNED,
   * TOO_MANY_GRANTS or NO_SPACE.
   */
  acquire(command: GrantAcquireCommand | GrantExtendCommand, options?: RequestOptions): Promise<AcquireReply> {
    return this.#requests.propose(command, options, (applied) => {
      const { place, token, slots, change } = unwrapResult(applied, 'grantAcquire');
      return { header: this.#requests.header(applied.revision), place, token, slots, change };
    });
  }

  /** Releases a lock or cancels a wait. Rejects with GRANT_NOT_FOUND if the named successor is not waiting. */
  release(
    command: GrantReleaseCommand | GrantReleaseOwnedCommand,
    options?: RequestOptions,
  ): Promise<{ header: Header; released: boolean }> {
    return this.#requests.propose(command, options, (applied) => {
      const { released } = unwrapResult(applied, 'grantRelease');
      return { header: this.#requests.header(applied.revision), released };
    });
  }

  /** Updates the value that a lock holder publishes. Rejects with GRANT_NOT_FOUND if the lock is not held. */
  proclaim(command: GrantProclaimCommand, options?: RequestOptions): Promise<{ header: Header }> {
    return this.#requests.proposeForHeader(command, options);
  }

  /** Forcibly releases a lock. Rejects with GRANT_NOT_FOUND if it is not held. */
  force(command: GrantForceCommand, options?: RequestOptions): Promise<{ header: Header }> {
    return this.#requests.proposeForHeader(command, options);
  }

  /**
   * Long poll on an acquire request. Resolves when the lock is granted or gets a waiter, as `until` selects, or with
   * the current state at the deadline. Rejects with GRANT_NOT_FOUND once the request is lost or released, which is also
   * how a wait for `lost` ends.
   */
  async granted({ attempt, name, change, until, token }: AwaitRequest, options?: RequestOptions): Promise<AwaitReply> {
    const deadline = this.#requests.deadline(options);
    const action = { kind: 'awaitGrant', attempt, name } as const;
    await this.#requests.allow(action, options);
    let holder = '';
    let changeMin = change;
    // A lower count means that this member lags, or that the cluster has lost data. A linearizable read excludes the lag.
    const caughtUp = isFresh(this.#node, change)
      ? undefined
      : this.#requests.read(action, LINEARIZABLE, options, () => {
          changeMin = 0;
        });
    const check = (): AwaitReply | undefined => {
      const { grants } = this.#node.machine;
      if (!isFresh(this.#node, changeMin)) return undefined;
      const entry = grants.find(attempt);
      if (entry !== undefined && lacksToken(entry, token))
        return { ...this.#awaitReply(entry, ''), isRolledBack: true };
      // For a holder that sends no token, only the count shows that its request is waiting again.
      if (entry === undefined || (until === 'lost' && entry.token === 0 && grants.clock.changes < change))
        throw new QuorateError('GRANT_NOT_FOUND', `attempt ${attempt} was lost or released`);
      if (entry.token === 0) holder = this.blockingHolder(attempt, options);
      return hasHappened(until, grants, entry) ? this.#awaitReply(entry, holder) : undefined;
    };
    const late = (): AwaitReply =>
      this.#awaitReply(this.#node.machine.grants.find(attempt) ?? { token: 0, slots: [], names: [] }, holder);
    return this.#until({ name, action, options, check, caughtUp, end: { at: deadline, late } });
  }

  /** Like `granted`, without a deadline. Calls `onEnd` once, possibly at once. Returns a function that cancels it. */
  subscribe(request: AwaitRequest, caller: Caller, onEnd: (reply: NoticeReply) => void): () => void {
    return this.#subscriptions.add(request, caller, (end) =>
      onEnd(typeof end === 'string' ? end : this.#awaitReply(end.entry, end.holder)),
    );
  }

  /**
   * Reads keys from local state in which the request holds its lock, so they include all writes of earlier holders.
   * Returns undefined without such state, without permission, or if the entries are too large.
   */
  values({ attempt, keys }: GrantRead, caller: Caller): RangeReply | undefined {
    const { machine, isServing } = this.#node;
    const entry = machine.grants.find(attempt);
    if (!isServing || entry === undefined || !isHeld(entry)) return undefined;
    // A watch needs the same permission as a read.
    if (keys.some((key) => machine.authorize(caller, { kind: 'watch', key, rangeEnd: '' }) !== undefined))
      return undefined;
    const kvs = keys.flatMap((key) => machine.live(key) ?? []);
    const bytes = kvs.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
    return bytes > GRANT_VALUES_BYTES_MAX ? undefined : { header: this.header(), kvs, more: false, count: kvs.length };
  }

  /** Records that the acquire request `attempt` has started to wait, and returns whether its queue is long. */
  joinsCrowd(attempt: string): boolean {
    return this.#withdrawals.joined(this.#node.machine.grants, attempt, this.#clock.now());
  }

  /** Records a withdrawal from a long queue, and returns whether the acquire request stays nevertheless. */
  keeps(withdrawal: Withdrawal): boolean {
    return this.#withdrawals.keeps(this.#node.machine.grants, withdrawal, this.#clock.now());
  }

  /** Returns the number of locks in the acquire request `attempt`, or 0. Reads local state. */
  nameCount(attempt: string): number {
    return this.#node.machine.grants.find(attempt)?.names.length ?? 0;
  }

  /** Returns whether the acquire request `attempt` is for an expiring lock. Reads local state. */
  isExpiring(attempt: string): boolean {
    return this.#node.machine.grants.find(attempt)?.durationMs !== undefined;
  }

  /** Returns the request ID of a holder that blocks the acquire request `attempt`, or ''. Reads local state. */
  blockingHolder(attempt: string, options?: RequestOptions): string {
    const { grants } = this.#node.machine;
    const { names = [], token = 0 } = grants.find(attempt) ?? {};
    if (token > 0) return '';
    for (const name of names) {
      const holder = grants.queue(name)?.firstHolder;
      if (holder !== undefined && this.#maySee(name, options)) return holder.attempt;
    }
    return '';
  }

  /** Lists holders and waiters of up to DESCRIBE_NAMES_MAX locks in `range` (or all). Linearizable by default. */
  describe(
    range: KeyRange | undefined,
    limit: number,
    options?: RequestOptions,
    consistency = LINEARIZABLE,
  ): Promise<QueuesReply> {
    return this.#requests.read({ kind: 'readGrants', ...(range ?? EVERY_NAME) }, consistency, options, () => {
      const max = Math.min(limit, DESCRIBE_NAMES_MAX);
      // Fetch one extra name to find out whether there are more.
      const names = namesIn(this.#node.machine.grants, range, max + 1);
      const listed = names.slice(0, max);
      const queues = listed.map((name) => this.#queueReply(name, options, range?.rangeEnd === ''));
      return { header: this.header(), queues, more: names.length > listed.length, time: this.time };
    });
  }

  /** Lists one page of locks with their holders and waiters, sorted by `ranking`. Locks can move between pages. */
  ranked(ranking: Ranking, limit: number, options?: RequestOptions, consistency = LINEARIZABLE): Promise<RankedReply> {
    const { range, skipsDenied = false } = ranking;
    const action = skipsDenied ? ({ kind: 'anyUser' } as const) : ({ kind: 'readGrants', ...range } as const);
    const isVisible = (key: ByteString): boolean => !skipsDenied || this.#maySee(key, options);
    return this.#requests.read(action, consistency, options, async () => {
      const max = Math.min(limit, DESCRIBE_NAMES_MAX);
      const found = await rankedNames(() => this.#node.machine.grants, ranking, max + 1, this.#clock, isVisible);
      // Authorize again, because permissions may have changed while `rankedNames` scanned the locks.
      this.#requests.assertAllowed(action, options);
      const listed = found.slice(0, max).filter(({ name }) => isVisible(name));
      const more = found.length > max;
      const queues = listed.map(({ name }) => this.#queueReply(name, options));
      return { header: this.header(), queues, more, time: this.time, last: more ? listed.at(-1) : undefined };
    });
  }

  /**
   * Resolves with a lock's holders and waiters when they change, or at once if the count of changes to all locks
   * exceeds `change`. Rejects on abort.
   */
  async next(name: ByteString, change: number, options: RequestOptions): Promise<QueueReply> {
    const action = { kind: 'readGrants', key: name, rangeEnd: '' } as const;
    await this.#requests.allow(action, options);
    const check = (): QueueReply | undefined =>
      isFresh(this.#node, change + 1) ? this.#queueReply(name, options) : undefined;
    return this.#until({ name, action, options, check });
  }

  #awaitReply(entry: Pick<GrantEntry, 'token' | 'slots' | 'names'>, holder: string): AwaitReply {
    const { grants } = this.#node.machine;
    const { token, slots } = entry;
    return {
      header: this.header(),
      token,
      slots,
      change: grants.clock.changes,
      isWanted: isWanted(grants, entry),
      holder,
    };
  }

  /** Runs `check` now and on each change to the lock until it returns a value. Rejects if permission is revoked. */
  #until<T>({ name, action, options, check, caughtUp, end }: GrantWait<T>): Promise<T> {
    const signal = options?.signal;
    const allowed = (): T | undefined => {
      this.#requests.assertAllowed(action, options);
      return check();
    };
    return new Promise<T>((resolve, reject) => {
      const cleanUps: (() => void)[] = [];
      const settle = (work: () => T | undefined): void => {
        try {
          const found = work();
          if (found === undefined) return;
          resolve(found);
        } catch (error) {
          reject(error);
        }
        for (const cleanUp of cleanUps.splice(0)) cleanUp();
      };
      const giveUp = (): void =>
        settle(() => {
          throw signal?.reason ?? new QuorateError('CANCELED');
        });
      // A failed read proves nothing, so the wait continues.
      caughtUp?.then(
        () => settle(allowed),
        () => undefined,
      );
      if (signal?.aborted === true) {
        giveUp();
        return;
      }
      const { stateListeners } = this.#node;
      cleanUps.push(stateListeners.onGrants(name, () => settle(allowed)));
      cleanUps.push(stateListeners.onAuth(() => settle(allowed)));
      signal?.addEventListener('abort', giveUp, { once: true });
      cleanUps.push(() => signal?.removeEventListener('abort', giveUp));
      if (end !== undefined) {
        const timer = this.#clock.setTimer(() => settle(end.late), Math.max(0, end.at - this.#clock.now()));
        cleanUps.push(() => timer.cancel());
      }
      settle(allowed);
    });
  }

  /** With `isAlone`, the response has only this lock, so its holder keeps all its names. */
  #queueReply(name: ByteString, options: RequestOptions | undefined, isAlone = false): QueueReply {
    const { grants } = this.#node.machine;
    const seen = (entry: GrantEntry): GrantEntry =>
      this.#redact(entry, isAlone && entry.token > 0 ? undefined : name, options);
    const queue = grants.queue(name);
    const waiting = queue?.waiting ?? [];
    const granted = queue?.granted ?? [];
    const listed = Math.min(granted.length, LISTED_HOLDERS_MAX) + Math.min(waiting.length, LISTED_WAITERS_MAX);
    options?.memory?.reserve(LISTED_LOCK_BYTES + listed * LISTED_ENTRY_BYTES);
    return {
      name,
      change: grants.clock.changes,
      granted: granted.slice(0, LISTED_HOLDERS_MAX).map(seen),
      grantedCount: granted.length,
      waiting: waiting.slice(0, LISTED_WAITERS_MAX).map(seen),
      waitingCount: waiting.length,
    };
  }

  /**
   * Removes the lock names that the caller may not read from an acquire request for several locks. A large request
   * keeps only the `listed` name, if given: a listing repeats it for each lock and would grow quadratically.
   */
  #redact(entry: GrantEntry, listed: ByteString | undefined, options: RequestOptions | undefined): GrantEntry {
    if (entry.names.length === 1) return entry;
    const isLarge = listed !== undefined && entry.names.length > NAMES_PER_SMALL_ENTRY_MAX;
    const names = isLarge ? [listed] : entry.names.filter((name) => this.#maySee(name, options));
    if (names.length === entry.names.length) return entry;
    options?.memory?.reserve(REDACTED_ENTRY_BYTES);
    return { ...entry, names };
  }

  #maySee(key: ByteString, options: RequestOptions | undefined): boolean {
    const action = { kind: 'readGrants', key, rangeEnd: '' } as const;
    return this.#node.machine.authorize(options?.caller ?? NOBODY, action) === undefined;
  }
}

interface GrantWait<T> {
  /** A read after which `check` runs again. */
  readonly caughtUp?: Promise<void> | undefined;
  readonly name: ByteString;
  readonly action: Action;
  readonly options: RequestOptions | undefined;
  readonly check: () => T | undefined;
  /** A deadline, and a function that builds the response when it passes. */
  readonly end?: { readonly at: number; readonly late: () => T };
}

export const EVERY_NAME: KeyRange = { key: '\0', rangeEnd: FROM_KEY_ON };

function namesIn(grants: GrantView, range: KeyRange | undefined, max: number): readonly ByteString[] {
  if (range === undefined) return grants.names('', undefined, max);
  return isSingleKey(range) ? [range.key] : grants.names(range.key, exclusiveEnd(range), max);
}
