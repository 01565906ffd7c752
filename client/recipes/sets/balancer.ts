/** Decides which items one worker claims next, and how many it hands over. */
import type { LeaseId } from '../../core/ids.js';
import { BATCH_OPS } from '../runtime/worker.js';
import { earlyLimits, isMissingWorkers } from './expected-workers.js';
import type { FreeItems } from './free-items.js';
import type { SetSpec } from './item-source.js';
import { Placement } from './placement.js';
import type { SetBoard } from './set-board.js';
import { type Seats, sharesOf, sliceOf } from './shares.js';

/** How long a free item waits for the worker that the plan names, before any worker takes it. The plan's worker may be dead. */
const OVERDUE_MS = { urgent: 2_000, afterDelay: 5_000 } as const;
/** How often a worker checks for such items. */
const CHECK_MS = 1_000;
/** How long an item stays with a worker beyond its share: one that was overdue, and one that has failed only elsewhere. */
const PIN_MS = { overdue: 30_000, failedElsewhere: 1_800_000 } as const;
/** An item is pinned only while at most one item, or this share of all, is failing. More indicate a common cause. */
const PINNED_SHARE = 0.1;

export interface Decision {
  readonly claims: readonly string[];
  /** The number of healthy items that the worker should keep. Pinned items do not count. */
  readonly keep: number;
  /** The time until the next decision is due even without a change. */
  readonly waitMs: number;
}

export class Balancer {
  readonly #self: LeaseId;
  readonly #board: SetBoard;
  readonly #spec: SetSpec;
  readonly #canRun: (id: string) => boolean;
  /** Whether the worker has ever had its share. Until then it ignores `rebalanceDelay`, to replace one that has left. */
  #isSettled = false;
  #unbalancedAt: number | undefined;
  /** Identifies the workers and their trials. */
  #seating = '';
  /** The number of items that were failing at the last change of `#seating`, or fewer if some have recovered. */
  #knownFailing = 0;
  /** The end of each pin. */
  readonly #pins = new Map<string, number>();

  constructor(self: LeaseId, board: SetBoard, spec: SetSpec, canRun: (id: string) => boolean) {
    this.#self = self;
    this.#board = board;
    this.#spec = spec;
    this.#canRun = canRun;
  }

  isPinned(id: string): boolean {
    return this.#pins.has(id);
  }

  /** Call it for each item that the worker has got. An item that works only here must not return to where it has failed. */
  claimed(id: string, now: number): void {
    const { total, workers } = this.#board;
    const { failure } = this.#board.entry(id);
    if (failure === undefined || failure.tried.includes(this.#self)) return;
    const areFewFailing = total.failing <= Math.max(1, PINNED_SHARE * total.healthy);
    const isAnyBlamed = [...workers.values()].some(({ stalled }) => stalled === true);
    if (areFewFailing && !isAnyBlamed) this.#pins.set(id, now + PIN_MS.failedElsewhere);
  }

  decide(now: number): Decision {
    const board = this.#board;
    this.#followSeating();
    const isBlamed = board.workers.get(this.#self)?.stalled === true;
    if (isBlamed && !board.tracksFailures) return this.#yield(now);
    const pinMs = this.#expirePins(now);
    const failing = this.#failingClaims();
    const planned = this.#followPlan(now);
    const claims = failing.length > 0 ? failing : planned.claims;
    const isAnyFree = board.freeFailing.size + (this.#spec.noun === 'item' ? board.free.size : 0) > 0;
    if (claims.length > 0 || !isAnyFree || board.isSuspect(this.#self))
      return { claims, keep: planned.keep, waitMs: Math.min(planned.waitMs, pinMs) };
    const overdue = this.#overdueClaims(now);
    for (const id of overdue) this.#pins.set(id, now + PIN_MS.overdue);
    return { claims: overdue, keep: planned.keep, waitMs: Math.min(planned.waitMs, CHECK_MS) };
  }

  /**
   * The failure of an item must not move the others, so it keeps counting toward the shares that workers may keep. Only
   * a join, a leave or a trial, which moves items anyway, makes the healthy items even again.
   */
  #followSeating(): void {
    const { workers, total } = this.#board;
    const seating = [...workers].map(([id, { quota }]) => `${id} ${quota}`).join();
    const hasChanged = seating !== this.#seating;
    const areManyFailing = total.failing > total.healthy;
    if (hasChanged) this.#knownFailing = areManyFailing ? 0 : total.failing;
    else this.#knownFailing = Math.min(this.#knownFailing, total.failing);
    if (hasChanged || [...workers.values()].some(({ stalled }) => stalled === true)) this.#pins.clear();
    this.#seating = seating;
  }

  /** Returns the time until the next pin ends. */
  #expirePins(now: number): number {
    let waitMs = Infinity;
    for (const [id, endsAt] of this.#pins) {
      if (endsAt <= now || this.#board.entry(id).owner?.lease !== this.#self) this.#pins.delete(id);
      else waitMs = Math.min(waitMs, endsAt - now);
    }
    return waitMs;
  }

  #failingClaims(): readonly string[] {
    const board = this.#board;
    if (board.freeFailing.size === 0) return [];
    const placement = new Placement(board);
    const claims: string[] = [];
    for (const id of board.freeFailing.sorted) {
      if (placement.place(id, board.entry(id).failure) === this.#self && this.#canRun(id)) claims.push(id);
      if (claims.length === BATCH_OPS) break;
    }
    return claims;
  }

  /** Moves toward this worker's share of the healthy items, after `rebalanceDelay` if that applies. */
  #followPlan(now: number): Decision {
    const board = this.#board;
    const { workers, total, free, fresh } = board;
    const { rebalanceDelay } = this.#spec;
    const seats = this.#seats();
    const shareOf = sharesOf(seats, total.healthy);
    const claims = this.#claimsFrom(free, seats, shareOf);
    const keep = this.#keptCount(seats);
    const { healthy: owned } = board.loadOf(this.#self);
    const pinned = [...this.#pins.keys()].filter((id) => !board.entry(id).isFailing).length;
    if (claims.length === 0 && owned - pinned <= keep) {
      this.#isSettled ||= owned >= shareOf(this.#self);
      this.#unbalancedAt = undefined;
    } else this.#unbalancedAt ??= now;
    const waitMs = (this.#unbalancedAt ?? Infinity) + rebalanceDelay - now;
    const waiting = { keep: Infinity, waitMs };
    if (rebalanceDelay > 0) {
      const limitOf = earlyLimits(workers, total.healthy);
      // New items do not wait for a missing worker, and must not make a worker take the items that do.
      const early =
        fresh.size > 0 && isMissingWorkers(workers)
          ? this.#claimsFrom(fresh, seats, sharesOf(seats, total.healthy - free.size + fresh.size))
          : this.#claimsFrom(free, seats, (worker) => Math.min(shareOf(worker), limitOf(worker)));
      if (early.length > 0) return { claims: early, ...waiting };
    }
    const isDelayed = this.#isSettled && waitMs > 0 && !board.isSuspect(this.#self);
    return isDelayed ? { claims: [], ...waiting } : { claims, keep, waitMs: Infinity };
  }

  #seats(): Seats<LeaseId> {
    const board = this.#board;
    return new Map(
      [...board.workers].map(([id, { quota = 0 }]) => {
        const { healthy: owned } = board.loadOf(id);
        return [id, { owned, fixed: board.isSuspect(id) ? Math.max(owned, quota) : undefined }];
      }),
    );
  }

  #claimsFrom(items: FreeItems, seats: Seats<LeaseId>, targetOf: (worker: LeaseId) => number): readonly string[] {
    const { start, length } = sliceOf(this.#self, seats, targetOf);
    if (length === 0) return [];
    return items.sorted.slice(start, start + Math.min(length, BATCH_OPS)).filter(this.#canRun);
  }

  #keptCount(seats: Seats<LeaseId>): number {
    const board = this.#board;
    const { workers, total } = board;
    // The workers may know different items then, and would disagree on the shares.
    if ([...workers.values()].some(({ problem }) => problem !== undefined)) return Infinity;
    if (board.isSuspect(this.#self)) return this.#evenShare;
    return sharesOf(seats, total.healthy + total.failing - this.#knownFailing)(this.#self);
  }

  get #evenShare(): number {
    const { workers, total } = this.#board;
    return Math.ceil((total.healthy + total.failing) / workers.size);
  }

  /** A partition waits for the worker that the plan names, unless it is failing. */
  #overdueClaims(now: number): readonly string[] {
    const { freeFailing, fresh, free, activeAt } = this.#board;
    const { noun, rebalanceDelay } = this.#spec;
    const urgentAt = now - OVERDUE_MS.urgent;
    if (activeAt > urgentAt) return [];
    const delayed = noun === 'item' ? free.freeSince(now - OVERDUE_MS.afterDelay - rebalanceDelay) : [];
    const overdue = new Set([...freeFailing.freeSince(urgentAt), ...fresh.freeSince(urgentAt), ...delayed]);
    return [...overdue].filter(this.#canRun).slice(0, BATCH_OPS);
  }

  /**
   * The decision of a stalled worker beside workers of 0.9.0 or older. It claims only the partitions that stay free,
   * because all workers have stalled, or because workers before 0.9.0 still count it in their shares.
   */
  #yield(now: number): Decision {
    const board = this.#board;
    const hasHealthy = board.isSuspect(this.#self);
    const freeAt = hasHealthy ? now - OVERDUE_MS.afterDelay - this.#spec.rebalanceDelay : now;
    const claims = [...board.free.freeSince(freeAt)].filter(this.#canRun).slice(0, BATCH_OPS);
    const mayHandOver = hasHealthy && !board.free.sorted.some(this.#canRun);
    this.#unbalancedAt = undefined;
    return { claims, keep: mayHandOver ? this.#evenShare : Infinity, waitMs: CHECK_MS };
  }
}
