/**
 * Chooses the member for a long-lived stream: a configured endpoint, or the fallback member that currently serves the
 * client's requests. Other advertised addresses are not tried, because they may be unreachable behind a proxy.
 */
import { assert } from '../lib/assert.js';
import type { Random } from '../lib/random.js';
import type { ToldMembers } from './member-rotation.js';

export class StreamRotation {
  readonly #configured: readonly string[];
  readonly #discovered: Pick<ToldMembers, 'refuge'>;
  #index: number;
  #current: string;

  /** Starts at a random endpoint, to spread clients across the members. */
  constructor(configured: readonly string[], random: Random, discovered: Pick<ToldMembers, 'refuge'> = {}) {
    this.#configured = configured;
    this.#discovered = discovered;
    this.#index = random.below(Math.max(1, configured.length));
    this.#current = this.#atIndex();
  }

  get current(): string {
    return this.#current;
  }

  /** Moves to another member after a stream to `address` has failed. */
  failed(address: string): void {
    if (address !== this.#current) return;
    const { refuge } = this.#discovered;
    if (refuge !== undefined && refuge !== address) {
      this.#current = refuge;
      return;
    }
    this.#index = (this.#index + 1) % this.#configured.length;
    this.#current = this.#atIndex();
  }

  #atIndex(): string {
    const address = this.#configured[this.#index];
    assert(address !== undefined, 'there is at least one endpoint');
    return address;
  }
}
