/**
 * Chooses the member for the next unary call: the leader if it is known, otherwise round-robin on failure. Records why
 * each member failed, for the error message when no member responds.
 */
import { assert } from '../../common/assert.ts';
import type { Random } from '../lib/random.ts';

export class MemberRotation {
  readonly configured: readonly string[];
  /** The random endpoint at which the client starts, so that clients spread across the members. */
  readonly first: string;
  /** The number of advertised client URLs, which is at least the number of members. Zero until it is known. */
  memberCount = 0;
  /** The addresses that the members advertise. */
  discovered: readonly string[] = [];
  /** The addresses that several members advertise, which therefore belong to load balancers. */
  balancers: readonly string[] = [];
  /** The advertised member that currently serves requests because no configured endpoint is reachable. */
  fallbackMember: string | undefined;
  /** The addresses that were dialed since a member last responded. */
  readonly dialed = new Set<string>();
  #current: string;
  /** Maps each address to its latest failure. Cleared when any member responds. */
  readonly #reasons = new Map<string, string>();
  /** Whether a sole endpoint gets a second try, because a load balancer drops a connection whenever a member restarts. */
  #hasSecondTry = false;

  constructor(configured: readonly string[], random: Random) {
    const first = configured[random.below(Math.max(1, configured.length))];
    assert(first !== undefined, 'there is at least one endpoint');
    this.configured = configured;
    this.#current = this.first = first;
  }

  get current(): string {
    return this.#current;
  }

  /** The advertised addresses that are not configured. */
  get advertised(): readonly string[] {
    return this.discovered.filter((address) => !this.configured.includes(address));
  }

  /** The configured endpoints, followed by the advertised ones while no configured endpoint is reachable. */
  get addresses(): readonly string[] {
    return [...this.configured, ...(this.#isCutOff ? this.advertised : [])];
  }

  /** The latest failure of each address, or undefined for an address that has not failed. */
  get reasons(): readonly (string | undefined)[] {
    return this.addresses.map((address) => this.#reasons.get(address));
  }

  /** Lists each address with its latest failure, for error messages. */
  get failureSummary(): string {
    const reasonOf = (address: string): string =>
      this.#reasons.get(address) ?? (address === this.current || this.dialed.has(address) ? 'no answer' : 'not tried');
    return this.addresses.map((address) => `${address}: ${reasonOf(address)}`).join('; ');
  }

  /** Makes `address` the current one, because the session stream uses it. */
  select(address: string): void {
    this.answered(address);
    this.#current = address;
  }

  answered(address: string): void {
    this.#reasons.clear();
    this.dialed.clear();
    const isConfigured = this.configured.includes(address);
    this.fallbackMember = isConfigured ? undefined : address;
    this.#hasSecondTry = isConfigured && this.configured.length === 1;
    if (this.#hasSecondTry) this.#current = address;
  }

  /** Records why a stream to `address` has ended although its connection works. */
  refused(address: string, reason: string): void {
    this.#reasons.set(address, reason);
  }

  /**
   * Records that the member at `address` failed. Moves to the next member only if `address` is the current one, so that
   * concurrent failures at one member skip no other member.
   */
  failed(address: string, reason?: string): void {
    if (reason !== undefined) this.#reasons.set(address, reason);
    if (address !== this.current) return;
    const { addresses } = this;
    if (this.#hasSecondTry) this.#hasSecondTry = reason === undefined;
    else this.#current = addresses[(addresses.indexOf(address) + 1) % addresses.length] ?? address;
  }

  /**
   * Switches to the first known address that is among the leader's addresses (`hints`), and returns it if any. A client
   * that is using a configured endpoint considers only the configured endpoints.
   */
  prefer(hints: readonly (string | undefined)[]): string | undefined {
    // Stay with the configured endpoints: a client behind a proxy may be unable to reach advertised addresses.
    const isConfigured = this.configured.includes(this.current);
    const found = (isConfigured ? this.configured : this.discovered).find((address) => hints.includes(address));
    this.#current = found ?? this.current;
    return found;
  }

  /** Stores the members' advertised client addresses, as a fallback for when all configured endpoints fail. */
  learn(addresses: readonly (string | undefined)[]): void {
    // Remove duplicates: behind a proxy, all members may advertise the same address.
    const known = new Set(addresses.filter((address) => address !== undefined));
    if (known.size === 0) return;
    this.memberCount = addresses.length;
    this.discovered = [...known];
    this.balancers = [...known].filter((one) => addresses.indexOf(one) !== addresses.lastIndexOf(one));
  }

  get #isCutOff(): boolean {
    return !this.configured.includes(this.#current) || this.configured.every((address) => this.#reasons.has(address));
  }
}
