/**
 * Chooses the member for the next request: the leader if it is known, otherwise round-robin on failure. Records why
 * each member failed, for the error message when no member responds.
 */
import { assert } from '#common/assert.js';
import type { Random } from '../lib/random.js';

/** The member addresses that the cluster advertised, shared by all of a client's member selectors (rotations). */
export interface DiscoveredMembers {
  addresses: readonly string[];
  /** The addresses that several members advertise, which therefore belong to load balancers. */
  balancers?: readonly string[];
  /** The advertised member that currently serves requests because no configured endpoint is reachable. */
  fallbackMember?: string | undefined;
}

/** The reaction to the next failure. All modes but the first apply to a single endpoint, such as a load balancer. */
type FailoverMode =
  | { readonly kind: 'roundRobin' }
  /**
   * The endpoint gets a second try. A load balancer drops a connection whenever a member restarts, and the advertised
   * names may have stale DNS records at just that time.
   */
  | { readonly kind: 'secondTry' }
  /**
   * The endpoint has failed at once, as a load balancer without members does. It is tried again after each advertised
   * address, because stale addresses can take seconds each.
   */
  | { readonly kind: 'alternating' }
  /** The endpoint is being tried after the advertised address `after`, whose successor is next. */
  | { readonly kind: 'interleaved'; readonly after: string };

export class MemberRotation {
  readonly #configured: readonly string[];
  readonly #discovered: DiscoveredMembers;
  #current: string;
  /** Maps each address to its latest failure. Cleared when any member responds. */
  readonly #reasons = new Map<string, string>();
  #mode: FailoverMode = { kind: 'roundRobin' };

  /** Starts at a random endpoint, to spread clients across the members. */
  constructor(configured: readonly string[], random: Random, discovered: DiscoveredMembers = { addresses: [] }) {
    const first = configured[random.below(Math.max(1, configured.length))];
    assert(first !== undefined, 'there is at least one endpoint');
    this.#configured = configured;
    this.#discovered = discovered;
    this.#current = first;
  }

  get current(): string {
    return this.#current;
  }

  /** Whether `current` is the sole endpoint between two advertised addresses. That attempt needs no backoff. */
  get isInterleaved(): boolean {
    return this.#mode.kind === 'interleaved';
  }

  /** The sole endpoint if it has failed at once, and no member has responded since. */
  get refusingEndpoint(): string | undefined {
    return this.#mode.kind === 'alternating' || this.isInterleaved ? this.#configured[0] : undefined;
  }

  /** The configured endpoints, followed by the advertised ones while no configured endpoint is reachable. */
  get addresses(): readonly string[] {
    const others = this.#isCutOff
      ? this.#discovered.addresses.filter((address) => !this.#configured.includes(address))
      : [];
    return [...this.#configured, ...others];
  }

  /** The latest failure of each address, or undefined for an address that has not failed. */
  get reasons(): readonly (string | undefined)[] {
    return this.addresses.map((address) => this.#reasons.get(address));
  }

  /** Lists each address with its latest failure, for error messages. */
  get failureSummary(): string {
    const reasonOf = (address: string): string =>
      this.#reasons.get(address) ?? (address === this.current ? 'no answer' : 'not tried');
    return this.addresses.map((address) => `${address}: ${reasonOf(address)}`).join('; ');
  }

  /** Makes `address` the current one, because the session stream uses it. */
  select(address: string): void {
    this.answered(address);
    this.#current = address;
  }

  answered(address: string): void {
    this.#reasons.clear();
    const isConfigured = this.#configured.includes(address);
    this.#discovered.fallbackMember = isConfigured ? undefined : address;
    const isSole = isConfigured && this.#configured.length === 1;
    this.#mode = { kind: isSole ? 'secondTry' : 'roundRobin' };
    if (isSole) this.#current = address;
  }

  /**
   * Records that the member at `address` failed. Moves to the next member only if `address` is the current one, so that
   * concurrent failures at one member skip no other member. `isQuick` is true if the attempt failed without a long wait.
   */
  failed(address: string, reason?: string, isQuick = false): void {
    if (reason !== undefined) this.#reasons.set(address, reason);
    if (address !== this.current) return;
    const mode = this.#mode;
    if (mode.kind === 'secondTry') {
      if (reason !== undefined) this.#mode = { kind: 'roundRobin' };
      return;
    }
    const { addresses } = this;
    const isSole = this.#configured.length === 1 && address === addresses[0];
    if (!isSole && mode.kind !== 'roundRobin') {
      this.#mode = { kind: 'interleaved', after: address };
      this.#current = addresses[0] ?? address;
      return;
    }
    const next = addresses[addresses.indexOf(mode.kind === 'interleaved' ? mode.after : address) + 1];
    if (mode.kind === 'interleaved' || (isSole && isQuick)) this.#mode = { kind: 'alternating' };
    // After the last advertised address and the sole endpoint, the first advertised address is next.
    this.#current = next ?? addresses[isSole ? 1 : 0] ?? address;
  }

  /**
   * Switches to the first known address that is among the leader's addresses (`hints`), and returns it if any. A client
   * that is using a configured endpoint considers only the configured endpoints.
   */
  prefer(hints: readonly (string | undefined)[]): string | undefined {
    // Stay with the configured endpoints: a client behind a proxy may be unable to reach advertised addresses.
    const isConfigured = this.#configured.includes(this.current);
    const found = (isConfigured ? this.#configured : this.#discovered.addresses).find((address) =>
      hints.includes(address),
    );
    this.#current = found ?? this.current;
    return found;
  }

  /** Stores the members' advertised client addresses, as a fallback for when all configured endpoints fail. */
  learn(addresses: readonly (string | undefined)[]): void {
    // Remove duplicates: behind a proxy, all members may advertise the same address.
    const known = new Set(addresses.filter((address) => address !== undefined));
    if (known.size === 0) return;
    this.#discovered.addresses = [...known];
    this.#discovered.balancers = [...known].filter((one) => addresses.indexOf(one) !== addresses.lastIndexOf(one));
  }

  get #isCutOff(): boolean {
    return !this.#configured.includes(this.#current) || this.#configured.every((address) => this.#reasons.has(address));
  }
}
