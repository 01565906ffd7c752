/** Collects the violations that the clients detect during a run, before the history is checked. */
import type { Finding } from '../world/workload-deps.ts';

/** Only the first violations are kept, because a broken member could otherwise exhaust memory. */
const FINDINGS_MAX = 100;

export class Findings {
  readonly #all: Finding[] = [];

  add(checker: string, message: string): void {
    if (this.#all.length < FINDINGS_MAX) this.#all.push({ checker, message });
  }

  get all(): readonly Finding[] {
    return this.#all;
  }
}
