/**
 * Records a worker's items and lost leases, so that the worker can reclaim its items after an outage.
 *
 * After a restart of the members, the lost lease still exists, and the worker moves its keys to the new lease. If all
 * leases have expired, the first worker to return is the oldest. While its record has `returning`, every worker claims
 * only its former items. If any other worker has kept its lease, that worker is older, and nothing is reserved.
 */
import type { Lease } from '../../../api/lease.ts';
import type { LeaseId } from '../../../core/ids.ts';
import { onAbort } from '../../../lib/on-abort.ts';
import { BATCH_OPS, type Worker } from '../../workers/worker.ts';
import { announceDeparture } from './departures.ts';
import type { Workers } from './expected-workers.ts';
import type { Entry } from './set-board.ts';

/** Beyond this many lost leases, the oldest is left to expire. */
const LOST_LEASES_MAX = 4;

export class WorkerHistory {
  /** The items that the worker owned last, by their IDs. */
  owned: ReadonlyMap<string, unknown> = new Map();
  /** See `WorkerRecord.stalled`. */
  wasBlamed: true | undefined;
  /** The number of workers that ran then, or 0 before the worker has joined. */
  workerCount = 0;
  /** The revision at which the worker had `owned`. Undefined before the worker has joined. */
  revision: number | undefined;
  /** See `WorkerRecord.expected`. */
  expected: number | undefined;
  #lostLeases: readonly Lease[] = [];
  /** The worker's latest leases, including revoked ones. */
  #leases: readonly LeaseId[] = [];
  #forgetStop: (() => void) | undefined;
  /** The items of `owned` that are free or on a lost lease. */
  readonly #reclaimable = new Set<string>();

  /** The lost leases that may still have keys. */
  get lostLeases(): readonly LeaseId[] {
    return this.#lostLeases.map(({ id }) => id);
  }

  /** Notifies the other workers if this one stops between the end of this period and the next `endRecovery`. */
  recoverAfter(worker: Worker, prefix: string): void {
    this.#reclaimable.clear();
    this.#leases = [...this.#leases.slice(-LOST_LEASES_MAX), worker.lease.id];
    onAbort(worker.signal, () => {
      if (worker.stopSignal.aborted || this.owned.size === 0) return;
      this.#forgetStop ??= onAbort(worker.stopSignal, () => announceDeparture(worker, prefix, this.#leases));
    });
  }

  endRecovery(): void {
    this.#forgetStop?.();
    this.#forgetStop = undefined;
  }

  addLostLease(lease: Lease): void {
    this.#lostLeases = [...this.#lostLeases, lease].slice(-LOST_LEASES_MAX);
  }

  revokeLostLeases(): void {
    for (const lease of this.#lostLeases) void lease.giveUp();
    this.#lostLeases = [];
  }

  /** Follows a change of an item on the board. The board of a new lease starts with a change of every item. */
  follow(id: string, { exists, owner }: Entry): void {
    const isAvailable = exists && (owner === undefined || this.#lostLeases.some((lease) => lease.id === owner.lease));
    if (isAvailable && this.owned.has(id)) this.#reclaimable.add(id);
    else this.#reclaimable.delete(id);
  }

  /** Returns as many former items as one transaction can claim. */
  nextReclaims(canRun: (id: string) => boolean): readonly string[] {
    const ids: string[] = [];
    for (const id of this.#reclaimable) if (canRun(id) && ids.push(id) === BATCH_OPS) break;
    return ids;
  }

  /** Returns whether `self` is the oldest worker, and another worker has yet to return or to claim its items. */
  awaitsOthers(self: LeaseId, workers: Workers): boolean {
    if ([...workers.keys()].at(-1) !== self) return false;
    return workers.size < this.workerCount || [...workers].some(([id, { returning }]) => id !== self && returning);
  }
}

/** Returns whether the free items are reserved for the workers that owned them before an outage. */
export function isReserving(workers: Workers): boolean {
  return [...workers.values()].at(-1)?.returning === true;
}
