/**
 * Chooses the member for a long-lived stream: a configured endpoint, or the fallback member that currently serves the
 * client's requests. Other advertised addresses are not tried, because they may be unreachable behind a proxy.
 */
import { assert } from '#common/assert.js';
import type { Random } from '../lib/random.js';
import type { DiscoveredMembers } from './member-rotation.js';

export class StreamRotation {
  readonly #configured: readonly string[];
  readonly #discovered: Pick<DiscoveredMembers, 'fallbackMember'>;
  #index: number;
  #current: string;

  /** Starts at a random endpoint, to spread clients across the members. */
  constructor(
    configured: readonly string[],
    random: Random,
    discovered: Pick<DiscoveredMembers, 'fallbackMember'> = {},
  ) {
    this.#configured = configured;
    this.#discovered = discovered;
    this.#index = random.below(Math.max(1, configured.length));
    this.#current = this.#atIndex();
  }

  get current(): string {
    return this.#current;
  }

  get addresses(): readonly string[] {
    return this.#configured;
  }

  /** Returns an independent rotation that starts at the next endpoint. */
  fork(): StreamRotation {
    return new StreamRotation(this.#configured, { below: (count) => (this.#index + 1) % count }, this.#discovered);
  }

  /** Makes `address` the current one, because the stream uses it. */
  select(address: string): void {
    this.#current = address;
    if (this.#configured.includes(address)) this.#index = this.#configured.indexOf(address);
  }

  /** Moves to another member after a stream to `address` has failed. */
  failed(address: string): void {
    if (address !== this.#current) return;
    const { fallbackMember } = this.#discovered;
    if (fallbackMember !== undefined && fallbackMember !== address) {
      this.#current = fallbackMember;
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
