/** Tracks a client's pending writes, and counts those that failed but were or may still be applied. */
import type { Writes } from './caller.ts';
import type { PendingCall } from './pending-call.ts';

export class PendingWrites implements Writes {
  /** Maps each pending write to its position in the order of submission. */
  readonly #pending = new Map<PendingCall, number>();
  readonly #waiting: { readonly last: number; readonly resolve: () => void }[] = [];
  begun = 0;
  unknownOutcomes = 0;

  settled(): Promise<void> | undefined {
    if (this.#pending.size === 0) return undefined;
    return new Promise((resolve) => this.#waiting.push({ last: this.begun, resolve }));
  }

  begin(call: PendingCall): void {
    if (!call.isWrite) return;
    this.begun += 1;
    this.#pending.set(call, this.begun);
  }

  answered(call: PendingCall): void {
    if (!this.#pending.delete(call) || this.#waiting.length === 0) return;
    const first = this.#pending.values().next().value ?? Infinity;
    while (this.#waiting[0] !== undefined && this.#waiting[0].last < first) this.#waiting.shift()?.resolve();
  }

  rejected(call: PendingCall): void {
    if (call.isWrite && call.outcome !== 'notApplied') this.unknownOutcomes += 1;
    this.answered(call);
  }
}
