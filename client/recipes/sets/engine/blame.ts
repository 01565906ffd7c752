/**
 * Decides whether a worker is to blame for the failures of its items. The evidence is the items that were healthy until they
 * failed here. An item that fails on the next worker too is no evidence, so a broken item or database blames no worker for long.
 */
import { SERIES_GAP_MS } from '../../../../common/work-outcomes.ts';
import { Probation } from './probation.ts';
import { outlastMs } from './recovery.ts';
import type { Entry } from './set-board.ts';

/** The wait before a trial. Its maximum, a trial and the handovers together stay below half an hour. */
const PROBATION = { baseMs: 30_000, maxMs: 480_000 } as const;

/** A worker's view of itself and the other workers. */
export interface Standing {
  /** The number of healthy items that it owns. */
  readonly owned: number;
  /** The number that each worker would own in an even split, rounded down. */
  readonly evenShare: number;
  readonly isOtherHealthy: boolean;
  /** The partitions that it cannot take. */
  readonly hung: readonly string[];
}

export class Blame {
  /** The evidence, oldest first. Each item has its number of failures when it last failed here. */
  readonly #failedHere = new Map<string, { readonly failures: number; readonly at: number }>();
  /** The part of the evidence that has neither recovered nor failed on another worker yet. */
  readonly #undecided = new Set<string>();
  readonly #probation = new Probation(PROBATION);
  /** The items that wait after a `RetryAfterError`. They have failed, but show that the worker works. */
  #waiting = 0;
  #longestMs = 0;
  #isBlamed = false;
  #isSuspect = false;
  /** `filledAt` is the time since which the worker has owned `quota` healthy items. */
  #trial: { readonly quota: number; filledAt?: number | undefined } | undefined;

  /** Whether most of the worker's items have failed. */
  get isBlamed(): boolean {
    return this.#isBlamed;
  }

  /** Whether the worker is blamed while another one is healthy. */
  get isSuspect(): boolean {
    return this.#isSuspect;
  }

  get quota(): number | undefined {
    return this.#trial?.quota;
  }

  /** Call it for each lease. A worker that has lost its items would otherwise be blamed for a single failure. */
  startLease(): void {
    if (!this.#isBlamed) this.#failedHere.clear();
    this.#undecided.clear();
  }

  /** Records a failed run. `failures` is 1 if the item was healthy until then. */
  failed(id: string, { failures, ms }: { readonly failures: number; readonly ms: number }, now: number): void {
    if (!this.#failedHere.delete(id) && failures > 1) return;
    if (this.#failedHere.size === 0 && !this.#isBlamed) this.#longestMs = 0;
    this.#failedHere.set(id, { failures, at: now });
    this.#longestMs = Math.max(this.#longestMs, ms);
    if (!this.#isBlamed || failures > 1) return;
    this.#trial = undefined;
    this.#probation.start(now);
  }

  /** Takes an item out of the evidence if it is gone, or has failed elsewhere since. */
  observe(id: string, { exists, failure }: Entry): void {
    const here = this.#failedHere.get(id);
    if (here !== undefined && (!exists || (failure?.failures ?? 0) > here.failures)) this.#failedHere.delete(id);
    if (failure !== undefined && this.#failedHere.has(id)) this.#undecided.add(id);
    else this.#undecided.delete(id);
  }

  /** Records that an item works again on this worker. */
  recovered(id: string): void {
    this.#failedHere.delete(id);
  }

  /** Counts an item in favor of the worker until `wait` resolves. */
  async excuse(id: string, wait: Promise<unknown>): Promise<void> {
    this.recovered(id);
    this.#waiting += 1;
    await wait;
    this.#waiting -= 1;
  }

  update({ owned, evenShare, isOtherHealthy, hung }: Standing, now: number): void {
    if (this.#isSuspect && this.#isTrialDue(hung, now)) this.#runTrial(owned, evenShare, now);
    if (!this.#isSuspect) this.#forgetOld(now);
    const isBlamed = this.#failedHere.size > owned + this.#waiting;
    if (isBlamed && !this.#isBlamed) this.#probation.start(now);
    this.#isBlamed = isBlamed;
    this.#isSuspect = isBlamed && isOtherHealthy;
    if (!this.#isSuspect) this.#trial = undefined;
  }

  /** A trial waits until the worker could take one of its former items. Otherwise it would restart another worker's. */
  #isTrialDue(hung: readonly string[], now: number): boolean {
    return (
      !this.#probation.isRunning(now) && this.#undecided.size === 0 && !hung.some((id) => this.#failedHere.has(id))
    );
  }

  /** Requests one more item, and clears the evidence when that item has run for long enough. */
  #runTrial(owned: number, evenShare: number, now: number): void {
    const trial = (this.#trial ??= { quota: owned + 1 });
    trial.filledAt = owned >= trial.quota ? (trial.filledAt ?? now) : undefined;
    const hasPassed = trial.filledAt !== undefined && now - trial.filledAt >= outlastMs(this.#longestMs);
    const hasItsShare = trial.quota > evenShare;
    if (hasPassed || hasItsShare) this.#failedHere.clear();
  }

  #forgetOld(now: number): void {
    for (const [id, { at }] of this.#failedHere) {
      if (now - at < SERIES_GAP_MS) return;
      this.#failedHere.delete(id);
      this.#undecided.delete(id);
    }
  }
}
