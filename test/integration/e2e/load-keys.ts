/**
 * The keys that the workload's clients share. Each key is replaced by a new one after a fixed number of calls, because
 * the linearizability checker needs short histories and every version of a key is read back at the end. Failed calls do
 * not count, so a key stays in use across an outage.
 */
import type { Random } from '../../../server/lib/random.ts';
import type { Operation } from '../../verification/checkers/operation.ts';

const registerSlots = 2;
/** The checker handles 200 calls per key. The margin is for clients that chose the key just before it was replaced. */
const registerCalls = 150;
const listSlots = 3;
const listCalls = 80;
const ownCalls = 200;

/** A key name that advances through `prefix.0`, `prefix.1`, ... every `callsMax` calls. */
class RotatingKey {
  readonly #prefix: string;
  readonly #callsMax: number;
  #calls = 0;

  constructor(prefix: string, callsMax: number) {
    this.#prefix = prefix;
    this.#callsMax = callsMax;
  }

  get name(): string {
    return `${this.#prefix}.${Math.floor(this.#calls / this.#callsMax)}`;
  }

  called(key: string): void {
    if (key === this.name) this.#calls += 1;
  }
}

export class LoadKeys {
  readonly #registers: readonly RotatingKey[];
  readonly #lists: readonly RotatingKey[];
  readonly #own: readonly RotatingKey[];

  constructor(clients: number) {
    this.#registers = slots(registerSlots, (place) => new RotatingKey(`r${place}`, registerCalls));
    this.#lists = slots(listSlots, (place) => new RotatingKey(`l${place}`, listCalls));
    this.#own = slots(clients, (place) => new RotatingKey(`own/${place}`, ownCalls));
  }

  /** Returns a random register key. All clients share the registers. */
  register(random: Random): string {
    return nameOf(this.#registers[random.below(this.#registers.length)]);
  }

  /** Returns the keys of all lists, or of all but a random one. */
  lists(random: Random): readonly string[] {
    const left = random.below(this.#lists.length * 2);
    return this.#lists.filter((_, place) => place !== left).map(nameOf);
  }

  /** Returns the key that only `client` writes. */
  own(client: number): string {
    return nameOf(this.#own[client]);
  }

  called({ call, outcome }: Operation): void {
    if (outcome.kind === 'failed' || call.kind === 'compact' || call.kind === 'leaseEnd') return;
    const names = call.kind === 'txn' ? [...call.compares, ...call.success].map(({ key }) => key) : [call.key];
    const all = [...this.#registers, ...this.#lists, ...this.#own];
    for (const name of new Set(names)) for (const slot of all) slot.called(name);
  }
}

/** The range of all per-client keys. */
export const ownSpan = { key: 'own/', rangeEnd: 'own0' } as const;

function nameOf(slot: RotatingKey | undefined): string {
  if (slot === undefined) throw new Error('no such key');
  return slot.name;
}

function slots<T>(count: number, make: (place: number) => T): readonly T[] {
  return Array.from({ length: count }, (_, place) => make(place));
}
