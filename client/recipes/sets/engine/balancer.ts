/** Decides which items one worker claims next, and how many it hands over. */
import type { LeaseId } from '../../../core/ids.ts';
import { BATCH_OPS } from '../../workers/worker.ts';
import { earlyLimits, isMissingWorkers } from './expected-workers.ts';
import type { FreeItems, Origin } from './free-items.ts';
import type { SetSpec } from './item-source.ts';
import { Pins } from './pins.ts';
import { Placement } from './placement.ts';
import type { SetBoard } from './set-board.ts';
import { type Seats, sharesOf, sliceOf } from './shares.ts';

/**
 * How long a free item waits for the worker that the plan names, before any worker takes it. The plan's worker may be dead.
 * Taking back a `released` item undoes a handover, and the item must move again later. It therefore waits for the default TTL,
 * after which a dead worker has left the plan. A `left` item also waits for `rebalanceDelay`.
 */
const OVERDUE_MS = { failing: 2_000, added: 2_000, released: 10_000, left: 5_000 } as const;
/** No item is overdue until the workers have been inactive for this long. They may still be claiming a backlog. */
const INACTIVE_MS = 2_000;
/** How often a worker checks for such items. */
const CHECK_MS = 1_000;

export interface Decision {
  readonly claims: readonly string[];
  /** The number of healthy items that the worker should keep, including the pinned ones. */
  readonly keep: number;
  /** The time until the next decision is due even without a change. */
  readonly waitMs: number;
}

export class Balancer {
  readonly #self: LeaseId;
  readonly #board: SetBoard;
  readonly #spec: SetSpec;
  readonly #canRun: (id: string) => boolean;
  /**
   * Whether the worker has ever owned items and had none left to claim. Until then it ignores `rebalanceDelay`, to replace one
   * that has left.
   */
  #isSettled = false;
  #unbalancedAt: number | undefined;
  /** Identifies the workers and their trials. */
  #seating = '';
  /** The number of items that were failing at the last change of `#seating`, or fewer if some have recovered. */
  #knownFailing = 0;
  readonly #pins: Pins;
  /** Identifies the blamed workers. */
  #blamed = '';

  constructor(self: LeaseId, board: SetBoard, spec: SetSpec, canRun: (id: string) => boolean) {
    this.#self = self;
    this.#board = board;
    this.#spec = spec;
    this.#canRun = canRun;
    this.#pins = new Pins(spec.policy.stallPin);
  }

  isPinned(id: string): boolean {
    return this.#pins.has(id);
  }

  /** Follows a change of an item. One that has just come from a worker where it fails must not return there. */
  follow(id: string, isClaimed: boolean, now: number): void {
    const { owner, failure, isFailing, exists } = this.#board.entry(id);
    if (owner?.lease !== this.#self) return this.#pins.delete(id);
    const hasFailedOnlyElsewhere = failure !== undefined && !failure.tried.includes(this.#self);
    if (isClaimed && hasFailedOnlyElsewhere && !this.#areManyFailing) this.#pins.add(id, failure.kind, now);
    this.#pins.setHealthy(id, exists && !isFailing);
  }

  decide(now: number): Decision {
    const board = this.#board;
    this.#followSeating();
    const pinMs = this.#pins.expire(now);
    const failing = this.#failingClaims();
    const planned = this.#followPlan(now);
    const claims = failing.length > 0 ? failing : planned.claims;
    const isAnyFree = board.freeFailing.size + (this.#spec.policy.waitsForPlan ? 0 : board.free.size) > 0;
    if (claims.length > 0 || !isAnyFree || board.isSuspect(this.#self))
      return { claims, keep: planned.keep, waitMs: Math.min(planned.waitMs, pinMs) };
    const overdue = this.#overdueClaims(now);
    for (const id of overdue) this.#pins.add(id, 'overdue', now);
    return { claims: overdue, keep: planned.keep, waitMs: Math.min(planned.waitMs, CHECK_MS) };
  }

  /** Whether the failures probably have a common cause. */
  get #areManyFailing(): boolean {
    const { failing, healthy } = this.#board.total;
    return failing > healthy;
  }

  /**
   * The failure of an item must not move the others, so it keeps counting toward the shares that workers may keep. Only
   * a join, a leave or a trial, which moves items anyway, makes the healthy items even again.
   */
  #followSeating(): void {
    const { workers, total } = this.#board;
    const seating = [...workers].map(([id, { quota }]) => `${id} ${quota}`).join();
    const hasChanged = seating !== this.#seating;
    const blamed = [...workers].flatMap(([id, { stalled }]) => (stalled ? id : [])).join();
    if (hasChanged) this.#knownFailing = this.#areManyFailing ? 0 : total.failing;
    else this.#knownFailing = Math.min(this.#knownFailing, total.failing);
    if (hasChanged || blamed !== this.#blamed) this.#pins.clear();
    this.#seating = seating;
    this.#blamed = blamed;
  }

  /** Places one batch of the free failing items for each worker, and returns those of this worker. */
  #failingClaims(): readonly string[] {
    const board = this.#board;
    if (board.freeFailing.size === 0) return [];
    const placement = new Placement(board);
    const claims: string[] = [];
    let placed = 0;
    for (const id of board.freeFailing.sorted()) {
      const worker = placement.place(id, board.entry(id).failure);
      if (worker !== undefined) placed += 1;
      if (worker === this.#self && this.#canRun(id)) claims.push(id);
      if (claims.length === BATCH_OPS || placed === BATCH_OPS * board.workers.size) break;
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
    const keep = this.#keptCount(seats) + this.#pins.healthyCount;
    const { healthy: owned } = board.loadOf(this.#self);
    if (claims.length === 0 && owned <= keep) {
      this.#isSettled ||= owned > 0 || shareOf(this.#self) === 0;
      this.#unbalancedAt = undefined;
    } else this.#unbalancedAt ??= now;
    const waitMs = (this.#unbalancedAt ?? Infinity) + rebalanceDelay - now;
    if (rebalanceDelay > 0) {
      const limitOf = earlyLimits(workers, total);
      // New items do not wait for a missing worker, and must not make a worker take the items that do.
      const early =
        fresh.size > 0 && isMissingWorkers(workers)
          ? this.#claimsFrom(fresh, seats, sharesOf(seats, total.healthy - free.size + fresh.size))
          : this.#claimsFrom(free, seats, (worker) => Math.min(shareOf(worker), limitOf(worker)));
      if (early.length > 0) return { claims: early, keep: Infinity, waitMs: Infinity };
    }
    const isDelayed = this.#isSettled && waitMs > 0 && !board.isSuspect(this.#self);
    return isDelayed ? { claims: [], keep: Infinity, waitMs } : { claims, keep, waitMs: Infinity };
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
    const ids: string[] = [];
    for (const id of items.sorted(start)) {
      if (ids.length >= Math.min(length, BATCH_OPS)) break;
      ids.push(id);
    }
    return ids.filter(this.#canRun);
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

  /** Returns the free items that have waited too long for the worker that the plan names. */
  #overdueClaims(now: number): readonly string[] {
    const { freeFailing, free, activeAt } = this.#board;
    const { policy, rebalanceDelay } = this.#spec;
    if (now - activeAt < INACTIVE_MS) return [];
    const waitMsOf = (origin: Origin): number => OVERDUE_MS[origin] + (origin === 'left' ? rebalanceDelay : 0);
    const failing = freeFailing.overdue(now, () => OVERDUE_MS.failing);
    return this.#firstBatch(failing, policy.waitsForPlan ? [] : free.overdue(now, waitMsOf));
  }

  /** Returns as many items as one transaction can claim. */
  #firstBatch(...lists: readonly Iterable<string>[]): readonly string[] {
    const batch = new Set<string>();
    for (const list of lists) {
      for (const id of list) if (this.#canRun(id) && batch.add(id).size === BATCH_OPS) return [...batch];
    }
    return [...batch];
  }
}
