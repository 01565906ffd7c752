/**
 * The keys of a run, by prefix: `r` for registers, which are only accessed individually, `k` for keys that ranges
 * cover, `l` for lists, `b` for bank accounts and `s` for keys that are deleted together. Each key is replaced by a new
 * one after a number of calls. That keeps the linearizability search small, and exercises key creation.
 */
import type { Random } from '../../../../server/lib/random.ts';
import type { Call } from '../../checkers/operation.ts';
import { putsOf } from '../../checkers/operation-facts.ts';
import { chance, pickSome } from './draw.ts';
import { type Mix, REGISTER_CLIENTS_MAX } from './mix.ts';

interface Slot {
  readonly name: string;
  generation: number;
  calls: number;
}

export interface Span {
  readonly key: string;
  readonly rangeEnd: string;
}

/** A range that covers the bank, list and `k` keys, but no register. */
export const MANY_KEYS: Span = { key: 'a', rangeEnd: 'r' };
export const ALL_KEYS: Span = { key: '\x01', rangeEnd: '\xff' };

export class Keys {
  readonly #mix: Mix;
  readonly #clients: number;
  readonly #registers: readonly Slot[];
  readonly #others: readonly Slot[];
  readonly #lists: readonly Slot[];
  readonly #bank: Slot = { name: 'b', generation: 0, calls: 0 };
  readonly #swept: Slot = { name: 's', generation: 0, calls: 0 };
  readonly #byName: ReadonlyMap<string, Slot>;

  constructor(mix: Mix, clients: number) {
    this.#mix = mix;
    this.#clients = clients;
    this.#registers = slots(mix.registers, (place) => `r${place}`);
    this.#others = slots(mix.others, (place) => `k${ODD_NAMES[place] ?? place}`);
    this.#lists = slots(mix.lists, (place) => `l${place}`);
    const all = [...this.#registers, ...this.#others, ...this.#lists, this.#bank, this.#swept];
    this.#byName = new Map(all.map((slot) => [slot.name, slot]));
  }

  register(client: number, random: Random): string {
    const allowed = this.#registers.filter(
      (_, place) => this.#clients <= REGISTER_CLIENTS_MAX || (client + place) % this.#clients < REGISTER_CLIENTS_MAX,
    );
    return this.#use(this.#hot(random, allowed));
  }

  other(random: Random): string {
    return this.#use(this.#hot(random, this.#others));
  }

  /** Returns a random register or `k` key, for single-key calls. */
  any(client: number, random: Random): string {
    return chance(random, 65) ? this.register(client, random) : this.other(random);
  }

  /** Returns a random range over the `k` keys, which is sometimes empty. */
  span(random: Random): Span {
    const names = this.#others.map(({ name }) => name).sort();
    const first = names[random.below(names.length)] ?? 'k';
    const end = names[random.below(names.length)] ?? 'l';
    return { key: first, rangeEnd: end > first || chance(random, 10) ? end : 'l' };
  }

  /** Returns two or three distinct list keys. */
  lists(random: Random): readonly string[] {
    const count = chance(random, 50) ? 2 : 3;
    return pickSome(random, this.#lists, count).map((slot) => this.#use(slot));
  }

  /** Returns the accounts of the current bank and the range that covers them. */
  bank(): Span & { readonly accounts: readonly string[] } {
    const key = `${this.#use(this.#bank)}.`;
    const accounts = Array.from({ length: this.#mix.accounts }, (_, place) => `${key}${place}`);
    return { key, rangeEnd: endOfPrefix(key), accounts };
  }

  /** Returns the current `s` keys in random order, and an open-ended range that starts at them. */
  swept(random: Random): Span & { readonly names: readonly string[] } {
    const key = `${this.#use(this.#swept)}.`;
    return { key, rangeEnd: '\0', names: pickSome(random, ['0', '1', '2'], 3).map((name) => key + name) };
  }

  /** Counts a call toward the limit of each key that it names. */
  called(call: Call): void {
    // A put with a lease counts twice, because the lease's end is another operation on the key.
    const leased = putsOf(call).flatMap(({ key, lease }) => (lease === undefined ? [] : [key]));
    for (const key of [...namedBy(call), ...leased]) {
      const slot = this.#byName.get(key.slice(0, key.indexOf('.')));
      if (slot !== undefined && (key === nameOf(slot) || slot === this.#bank || slot === this.#swept)) slot.calls += 1;
    }
  }

  #hot(random: Random, all: readonly Slot[]): Slot {
    const isHot = chance(random, this.#mix.hotPercent);
    const slot = all[random.below(isHot ? Math.ceil(all.length / 4) : all.length)];
    if (slot === undefined) throw new Error('no key to choose');
    return slot;
  }

  #use(slot: Slot): string {
    if (slot.calls >= this.#mix.callsPerKey) {
      slot.generation += 1;
      slot.calls = 0;
    }
    return nameOf(slot);
  }
}

/** Key names with non-text bytes, by index among the `k` keys. */
const ODD_NAMES: readonly (string | undefined)[] = [undefined, '\x00', undefined, '\xff', undefined, '\xc3\xa9'];

function slots(count: number, nameOf: (place: number) => string): readonly Slot[] {
  return Array.from({ length: count }, (_, place) => ({ name: nameOf(place), generation: 0, calls: 0 }));
}

function nameOf({ name, generation }: Slot): string {
  return `${name}.${generation}`;
}

function namedBy(call: Call): ReadonlySet<string> {
  if (call.kind === 'compact') return new Set();
  if (call.kind !== 'txn') return new Set([call.key]);
  return new Set([...call.compares, ...call.success, ...call.failure].map(({ key }) => key));
}

export function endOfPrefix(prefix: string): string {
  const last = prefix.length - 1;
  return prefix.slice(0, last) + String.fromCharCode(prefix.charCodeAt(last) + 1);
}
