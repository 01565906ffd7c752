import type { ItemFailure } from '../../../../common/recipes/sets.ts';
import type { BackoffPolicy } from '../../../core/backoff.ts';
import { BoundedMap } from '../../../lib/bounded-map.ts';
import { Probation } from './probation.ts';

/** How long an item stays, by the reason of its arrival: it was overdue, or has failed only on other workers. */
const PIN_MS = { overdue: 30_000, error: 1_800_000, invalid: 1_800_000 } as const;
/** The most items whose earlier stays are remembered. */
const PROBATIONS_MAX = 4_096;

/** The items that stay with a worker for a while, even beyond its share. */
export class Pins {
  readonly #stallPin: BackoffPolicy;
  readonly #endsAt = new Map<string, number>();
  readonly #healthy = new Set<string>();
  readonly #probations = new BoundedMap<string, Probation>(PROBATIONS_MAX);
  /** No pin ends before this time. */
  #nextEndAt = Infinity;

  constructor(stallPin: BackoffPolicy) {
    this.#stallPin = stallPin;
  }

  get healthyCount(): number {
    return this.#healthy.size;
  }

  has(id: string): boolean {
    return this.#endsAt.has(id);
  }

  add(id: string, reason: ItemFailure['kind'] | 'overdue', now: number): void {
    const endsAt = reason === 'stall' ? this.#probationOf(id).start(now) : now + PIN_MS[reason];
    this.#endsAt.set(id, endsAt);
    this.#nextEndAt = Math.min(this.#nextEndAt, endsAt);
  }

  /** Records whether the worker owns an item that is not failing. */
  setHealthy(id: string, isHealthy: boolean): void {
    if (isHealthy && this.has(id)) this.#healthy.add(id);
    else this.#healthy.delete(id);
  }

  delete(id: string): void {
    this.#endsAt.delete(id);
    this.#healthy.delete(id);
  }

  clear(): void {
    this.#endsAt.clear();
    this.#healthy.clear();
  }

  /** Removes the pins that have ended, and returns the time until the next one may end. */
  expire(now: number): number {
    if (now >= this.#nextEndAt) {
      this.#nextEndAt = Infinity;
      for (const [id, endsAt] of this.#endsAt) {
        if (endsAt <= now) this.delete(id);
        else this.#nextEndAt = Math.min(this.#nextEndAt, endsAt);
      }
    }
    return this.#nextEndAt - now;
  }

  #probationOf(id: string): Probation {
    const probation = this.#probations.get(id) ?? new Probation(this.#stallPin);
    this.#probations.set(id, probation);
    return probation;
  }
}
