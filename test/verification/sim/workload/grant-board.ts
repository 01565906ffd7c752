/** Recent tokens and current waiters, shared among the grant clients to pick arguments for calls. It may be stale. */
import type { Random } from '../../../../server/lib/random.ts';
import { pick } from './draw.ts';

interface Known {
  readonly name: string;
  readonly token: number;
}

const REMEMBERED = 12;

export class GrantBoard {
  #tokens: Known[] = [];
  readonly #waiting = new Map<string, Set<string>>();

  held(name: string, token: number): void {
    this.#tokens = [...this.#tokens, { name, token }].slice(-REMEMBERED);
  }

  /** Returns a random recent grant, which may have ended. */
  any(random: Random): Known | undefined {
    return this.#tokens.length === 0 ? undefined : pick(random, this.#tokens);
  }

  /** Returns a random earlier token of the name, or `token` itself if none is known. */
  older(random: Random, name: string, token: number): number {
    const older = this.#tokens.filter((known) => known.name === name && known.token < token);
    return older.length === 0 ? token : pick(random, older).token;
  }

  waits(names: readonly string[], attempt: string): void {
    const waiting = this.#waiting.get(names.join()) ?? new Set<string>();
    this.#waiting.set(names.join(), waiting.add(attempt));
  }

  waitsNoLonger(names: readonly string[], attempt: string): void {
    this.#waiting.get(names.join())?.delete(attempt);
  }

  /** Returns a random attempt that waits for the same names, or '' if there is none. */
  next(random: Random, names: readonly string[]): string {
    const waiting = [...(this.#waiting.get(names.join()) ?? [])];
    return waiting.length === 0 ? '' : pick(random, waiting);
  }
}
