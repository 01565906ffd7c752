/**
 * At which member a lasting stream is opened: at one of those that were named to this client, or else where its calls are answered. A stream
 * does not try the members that the cluster has told of: behind a proxy they cannot be reached. Pure.
 */
import { assert } from '../lib/assert.js';
import type { Random } from '../lib/random.js';
import type { ToldMembers } from './member-rotation.js';

export class StreamRotation {
  readonly #configured: readonly string[];
  readonly #discovered: Pick<ToldMembers, 'refuge'>;
  #index: number;
  #current: string;

  /** Begins anywhere, so that the clients of a cluster spread. */
  constructor(configured: readonly string[], random: Random, discovered: Pick<ToldMembers, 'refuge'> = {}) {
    this.#configured = configured;
    this.#discovered = discovered;
    this.#index = random.below(Math.max(1, configured.length));
    this.#current = this.#atIndex();
  }

  get current(): string {
    return this.#current;
  }

  /** `address` did not do its job. */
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
    assert(address !== undefined, 'there is a member to turn to');
    return address;
  }
}
