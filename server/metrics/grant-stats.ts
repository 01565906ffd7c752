/**
 * Measures how long clients wait for and hold locks, semaphores and leaderships. It uses the local clock, because the
 * replicated one advances in steps of seconds. Every member measures, as any may become leader. The metrics do not
 * contain lock names. The last holders are kept for the web console.
 */
import type { ByteString } from '../lib/bytes.ts';
import { type Clock, wallTimeOf } from '../lib/clock.ts';
import type { LossCause } from '../member/diagnosis/loss-cause.ts';
import { Histogram, exponentialBounds } from '../stats/histogram.ts';
import { groupOf, keepRare } from '../stats/lock-groups.ts';
import { type LockRecipe, recipeOfLock } from '../stats/lock-recipes.ts';
import { NAMES_PER_SMALL_ENTRY_MAX } from '../state/grant/grant-limits.ts';
import type { Command, LeaseExpireCommand } from '../state/model/command.ts';
import { type GrantEntry, isExpiring } from '../state/model/grant-entry.ts';
import type { StateWrite } from '../state/model/result.ts';
import type { StateMachine } from '../state/state-machine.ts';

/** The `kind` label of the lock metrics. `election` includes feeds: a candidate or a standby may wait forever. */
export type GrantKind = 'mutex' | 'rw_lock' | 'semaphore' | 'election';

/** Maps the recipe of a lock to the `kind` label of the metrics. */
const RECIPE_KINDS: Readonly<Record<LockRecipe, GrantKind>> = {
  mutex: 'mutex',
  cron: 'mutex',
  rwLock: 'rw_lock',
  semaphore: 'semaphore',
  election: 'election',
  once: 'mutex',
  feed: 'election',
};

type GrantEndCause = 'released' | 'expired' | 'forced' | 'duration_over' | 'gave_up';

/** The current holders and waiters of one kind of lock: mutex, read-write lock, semaphore or election. */
export interface GrantLoad {
  held: number;
  waiting: number;
  /** How long the oldest holder has held its lock, or 0. An expiring lock does not count, because it ends by itself. */
  oldestHoldMs: number;
  oldestWaitMs: number;
}

interface Times {
  readonly kind: GrantKind;
  readonly queuedAt: number;
  /** The start of the wait, or of the hold. */
  readonly since: number;
  readonly entry: GrantEntry;
}

/** The state no longer has the waiter or holder when a method is called. */
interface GrantListener {
  /** A client has withdrawn a waiter, after a timeout or a cancellation. */
  onWithdrawn(waiter: GrantEntry, command: Command): void;
  onExpired(holder: Times, command: LeaseExpireCommand): void;
}

/** A holder whose lock has ended. `from` and `to` are Unix milliseconds. */
interface FormerHolder extends Pick<GrantEntry, 'metadata' | 'token'> {
  readonly from: number;
  readonly to: number;
  readonly end: LossCause | 'released' | 'durationOver';
}

/** Maps the end of a hold to the `cause` label of the metrics. */
const END_CAUSES: Readonly<Record<FormerHolder['end'], GrantEndCause>> = {
  released: 'released',
  revoked: 'released',
  expired: 'expired',
  forced: 'forced',
  durationOver: 'duration_over',
};

interface Ended {
  readonly held: Times;
  readonly until: number;
  readonly end: FormerHolder['end'];
}

/** The number of holders that a member remembers after their release or the end of their duration, over all locks. */
const RELEASED_MAX = 1_000;
/** The same limit for holders that lost their lock. At the limit, half of them are dropped, the rare ones last. */
const LOST_MAX = 1_000;

const SECONDS = exponentialBounds(0.001, 4, 12);

export class GrantStats {
  readonly waits = distributions();
  readonly holds = distributions();
  readonly ended: Record<GrantEndCause, number> = { released: 0, expired: 0, forced: 0, duration_over: 0, gave_up: 0 };
  listener: GrantListener | undefined;
  readonly #clock: Pick<Clock, 'now' | 'wallTime'>;
  /** The waiting acquire requests by arrival number (`place`), oldest first. */
  readonly #waiting = new Map<number, Times>();
  readonly #held = new Map<number, Times>();
  /** A ring buffer, whose oldest item is at `#releasedCount % RELEASED_MAX` once it is full. */
  readonly #released: Ended[] = [];
  #releasedCount = 0;
  #lost: Ended[] = [];

  constructor(clock: Pick<Clock, 'now' | 'wallTime'>) {
    this.#clock = clock;
  }

  /** Rebuilds the holders and waiters from the state machine, at startup and after installing a snapshot. */
  begin({ grants, sessions }: Pick<StateMachine, 'grants' | 'sessions'>): void {
    this.#waiting.clear();
    this.#held.clear();
    const now = this.#clock.now();
    const entries = new Map<number, GrantEntry>();
    for (const name of grants.names()) {
      const queue = grants.queue(name);
      for (const entry of [...(queue?.granted ?? []), ...(queue?.waiting ?? [])]) entries.set(entry.place, entry);
    }
    const alive = [...entries.values()].filter(({ barsUntilMs }) => barsUntilMs === 0);
    const startOf = ({ token, grantedMs, cameMs }: GrantEntry): number => (token > 0 ? grantedMs : cameMs);
    for (const entry of alive.sort((a, b) => startOf(a) - startOf(b))) {
      const since = now - (sessions.timeMs - startOf(entry));
      const queuedAt = now - (sessions.timeMs - entry.cameMs);
      const times = { kind: classifyGrant(entry), queuedAt, since, entry };
      (entry.token > 0 ? this.#held : this.#waiting).set(entry.place, times);
    }
  }

  /**
   * Tracks the locks that one command acquired or released. Every member applies the command, so `isCounted` is true
   * only on the leader, and sums over all members count each lock once.
   */
  applied(command: Command, loss: LossCause | undefined, writes: readonly StateWrite[], isCounted: boolean): void {
    const now = this.#clock.now();
    for (const write of writes) {
      if (write.kind === 'deleteGrant') this.#ended(write.place, command, loss, now, isCounted);
      else if (write.kind === 'putGrant') {
        const { place, token, barsUntilMs } = write.entry;
        // The holder has lost the lock. Its entry remains only to block other requests until the lock-delay ends.
        if (barsUntilMs > 0) this.#ended(place, command, loss, now, isCounted);
        else if (token === 0) this.#enqueued(write.entry, now);
        else if (!this.#held.has(place)) this.#granted(write.entry, now, isCounted);
      }
    }
  }

  /** The number of clients that wait for a lock or a semaphore. Candidates of elections do not count. */
  get lockWaiters(): number {
    let count = 0;
    for (const { kind } of this.#waiting.values()) if (kind !== 'election') count += 1;
    return count;
  }

  heldMs({ place }: GrantEntry): number {
    const now = this.#clock.now();
    return now - (this.#held.get(place)?.since ?? now);
  }

  /** Returns the remembered former holders of the lock `name`, oldest first. */
  formerHolders(name: ByteString): readonly FormerHolder[] {
    return [...this.#released, ...this.#lost]
      .filter(({ held }) => held.entry.names.includes(name))
      .map(({ held: { entry, since }, until, end }) => {
        const from = wallTimeOf(since, this.#clock);
        const to = wallTimeOf(until, this.#clock);
        return { metadata: entry.metadata, token: entry.token, from, to, end };
      })
      .sort((a, b) => a.token - b.token);
  }

  load(): Readonly<Record<GrantKind, GrantLoad>> {
    const none = (): GrantLoad => ({ held: 0, waiting: 0, oldestHoldMs: 0, oldestWaitMs: 0 });
    const loads = { mutex: none(), rw_lock: none(), semaphore: none(), election: none() };
    const now = this.#clock.now();
    for (const { kind, since, entry } of this.#held.values()) {
      const load = loads[kind];
      if (!isExpiring(entry)) load.oldestHoldMs = Math.max(load.oldestHoldMs, now - since);
      load.held += 1;
    }
    for (const { kind, since } of this.#waiting.values()) {
      const load = loads[kind];
      if (load.waiting === 0) load.oldestWaitMs = now - since;
      load.waiting += 1;
    }
    return loads;
  }

  #enqueued(entry: GrantEntry, now: number): void {
    // A waiter's entry is written again when it reaches the front of the queue. Do not restart its wait time then.
    if (!this.#waiting.has(entry.place))
      this.#waiting.set(entry.place, { kind: classifyGrant(entry), queuedAt: now, since: now, entry });
  }

  #granted(entry: GrantEntry, now: number, isCounted: boolean): void {
    const { kind, since } = this.#waiting.get(entry.place) ?? { kind: classifyGrant(entry), since: now };
    this.#waiting.delete(entry.place);
    this.#held.set(entry.place, { kind, queuedAt: since, since: now, entry });
    if (isCounted) this.waits[kind].add((now - since) / 1000);
  }

  #ended(place: number, command: Command, loss: LossCause | undefined, now: number, isCounted: boolean): void {
    const held = this.#held.get(place);
    const waiter = this.#waiting.get(place);
    if (waiter !== undefined && loss === undefined) this.listener?.onWithdrawn(waiter.entry, command);
    if (held !== undefined && command.kind === 'leaseExpire') this.listener?.onExpired(held, command);
    const isKnown = this.#waiting.delete(place) || this.#held.delete(place);
    const end = loss ?? (command.kind === 'clusterTime' ? 'durationOver' : 'released');
    if (held !== undefined) this.#remember({ held: withFewNames(held), until: now, end });
    if (!isKnown || !isCounted) return;
    this.ended[held === undefined ? 'gave_up' : END_CAUSES[end]] += 1;
    if (held !== undefined) this.holds[held.kind].add((now - held.since) / 1000);
  }

  #remember(ended: Ended): void {
    if (ended.end === 'released' || ended.end === 'durationOver') {
      this.#released[this.#releasedCount % RELEASED_MAX] = ended;
      this.#releasedCount += 1;
    } else if (this.#lost.push(ended) >= LOST_MAX) {
      this.#lost = keepRare(this.#lost, LOST_MAX / 2, ({ held }) => groupOf(held.entry.names[0] ?? ''));
    }
  }
}

/** No heap budget covers former holders, so a large request is remembered only under its first names. */
function withFewNames(held: Ended['held']): Ended['held'] {
  const { entry } = held;
  if (entry.names.length <= NAMES_PER_SMALL_ENTRY_MAX) return held;
  return { ...held, entry: { ...entry, names: entry.names.slice(0, NAMES_PER_SMALL_ENTRY_MAX) } };
}

function distributions(): Readonly<Record<GrantKind, Histogram>> {
  const empty = (): Histogram => new Histogram(SECONDS);
  return { mutex: empty(), rw_lock: empty(), semaphore: empty(), election: empty() };
}

function classifyGrant({ names: [name = ''], mode, capacity }: GrantEntry): GrantKind {
  const recipe = recipeOfLock(name);
  if (recipe !== undefined) return RECIPE_KINDS[recipe];
  if (mode === 'exclusive') return 'mutex';
  return capacity === 0 ? 'rw_lock' : 'semaphore';
}
