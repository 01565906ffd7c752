/**
 * Which member to turn to: the leader where it is known, else the next one that did not fail just now. Remembers why
 * members failed, for the error of a call that none of them answered. Pure.
 */
import { assert } from '../lib/assert.js';
import type { Random } from '../lib/random.js';

/** Members that the cluster has told of. The rotations of a client share them. */
export interface ToldMembers {
  addresses: readonly string[];
  /** The one that answers calls while none of those does that were named. */
  refuge?: string | undefined;
}

export class MemberRotation {
  readonly #configured: readonly string[];
  readonly #discovered: ToldMembers;
  #current: string;
  /** Why each member failed since one answered last. */
  readonly #reasons = new Map<string, string>();

  /** Begins anywhere, so that the clients of a cluster spread. */
  constructor(configured: readonly string[], random: Random, discovered: ToldMembers = { addresses: [] }) {
    const first = configured[random.below(Math.max(1, configured.length))];
    assert(first !== undefined, 'there is a member to turn to');
    this.#configured = configured;
    this.#discovered = discovered;
    this.#current = first;
  }

  get current(): string {
    return this.#current;
  }

  /** Those that were named to this client, and then, while none of these can be reached, those that it was told of. */
  get addresses(): readonly string[] {
    const others = this.#isCutOff ? this.#discovered.addresses.filter((address) => !this.#configured.includes(address)) : [];
    return [...this.#configured, ...others];
  }

  /** What became of each member since one answered last, for people. */
  get troubles(): string {
    const reasonOf = (address: string): string =>
      this.#reasons.get(address) ?? (address === this.current ? 'no answer' : 'not tried');
    return this.addresses.map((address) => `${address}: ${reasonOf(address)}`).join('; ');
  }

  answered(address: string): void {
    this.#reasons.clear();
    this.#discovered.refuge = this.#configured.includes(address) ? undefined : address;
  }

  /** `address` did not do its job. Many calls that fail at the same member move on by one, not by many. */
  failed(address: string, reason?: string): void {
    if (reason !== undefined) this.#reasons.set(address, reason);
    if (address !== this.current) return;
    const { addresses } = this;
    this.#current = addresses[(addresses.indexOf(address) + 1) % addresses.length] ?? address;
  }

  /** Somebody said where the leader is. Undefined when that is none of the members that this client turns to. */
  prefer(hints: readonly (string | undefined)[]): string | undefined {
    // Whoever was named a proxy or a public address may not reach members where they reach each other.
    const isConfigured = this.#configured.includes(this.current);
    const found = (isConfigured ? this.#configured : this.#discovered.addresses).find((address) => hints.includes(address));
    this.#current = found ?? this.current;
    return found;
  }

  /** Where the members say that clients reach them: of use once nobody answers where this client was sent. */
  learn(addresses: readonly (string | undefined)[]): void {
    // Behind a proxy all members may tell the same one.
    const known = new Set(addresses.filter((address) => address !== undefined));
    if (known.size > 0) this.#discovered.addresses = [...known];
  }

  get #isCutOff(): boolean {
    return !this.#configured.includes(this.#current) || this.#configured.every((address) => this.#reasons.has(address));
  }
}
