/** What requests are made of: keys and ranges that stand in every relation to the rights of whoever makes them. */
import type { Random } from '../../server/lib/random.js';
import { pick } from '../sim/plan/draws.js';
import type { Actor } from './cast.js';
import { MARKS, NAMES, OPEN_END, type Span } from './key-space.js';
import type { Hanging } from './rights.js';

export interface Attempt {
  readonly names: readonly string[];
  readonly lease: bigint;
}

/** Draws one request. What the request refers to is kept here: it has to be there before. */
export class Draw {
  readonly actor: Actor;
  readonly leases = new Map<bigint, Hanging>();
  readonly attempts = new Map<string, Attempt>();
  readonly #random: Random;
  /** Of the request: makes what it refers to its own. */
  readonly #number: number;
  #deletesRange = false;

  constructor(random: Random, actor: Actor, number: number) {
    this.#random = random;
    this.actor = actor;
    this.#number = number;
  }

  /** Also what hangs on leases of others may be gone afterwards. */
  get deletesRange(): boolean {
    return this.#deletesRange;
  }

  below(bound: number): number {
    return this.#random.below(bound);
  }

  flag(): boolean {
    return this.#random.below(2) === 0;
  }

  pick<T>(items: readonly T[]): T {
    return pick(this.#random, items);
  }

  /** Its own in the whole run. */
  fresh(kind: string): string {
    return `${kind}-${this.#number}`;
  }

  key(): string {
    return this.#mark(this.flag() ? this.#begin() : this.#end() - 1);
  }

  span(): Span {
    const [begin, end] = [this.#begin(), this.#end()];
    const relation = this.pick(['single', 'inside', 'inside', 'edge', 'edge', 'far', 'prefix', 'open', 'all', 'empty']);
    switch (relation) {
      case 'inside':
        return this.#between(begin, end);
      case 'edge':
        return this.#between(begin + this.below(3) - 1, end + this.below(3) - 1);
      case 'far':
        return this.#between(this.below(MARKS.length), this.below(MARKS.length));
      case 'prefix': {
        const name = this.pick(NAMES);
        return { key: `${name}/`, rangeEnd: `${name}0` };
      }
      case 'open':
        return { key: this.#mark(begin + this.below(3) - 1), rangeEnd: OPEN_END };
      case 'all':
        return { key: '\0', rangeEnd: OPEN_END };
      case 'empty':
        return { key: this.#mark(end), rangeEnd: this.#mark(begin) };
      default:
        return { key: this.key(), rangeEnd: '' };
    }
  }

  /** To delete. */
  doomed(): Span {
    const span = this.leases.size === 0 ? this.span() : { key: this.key(), rangeEnd: '' };
    this.#deletesRange ||= span.rangeEnd !== '';
    return span;
  }

  name(): string {
    return this.pick(NAMES);
  }

  /** One of its own, with something on it or not. */
  lease(): bigint {
    const id = BigInt(this.#number * 10 + 1_000_000 + this.leases.size);
    const keys = Array.from({ length: this.below(3) }, (_, place) => `${this.key()}\0\u0001${id}.${place}`);
    this.leases.set(id, { keys: this.#deletesRange ? [] : keys, names: this.below(3) === 0 ? [this.name()] : [] });
    return id;
  }

  leaseOrNone(): bigint {
    return this.flag() && !this.#deletesRange ? this.lease() : 0n;
  }

  /** One that holds or waits. */
  attempt(): string {
    const attempt = this.fresh('attempt');
    const names = this.flag() ? [this.name()] : [this.name(), 'a'];
    const lease = BigInt(this.#number * 10 + 1_000_009);
    this.leases.set(lease, { keys: [], names });
    this.attempts.set(attempt, { names, lease });
    return attempt;
  }

  #between(begin: number, end: number): Span {
    return { key: this.#mark(begin), rangeEnd: this.#mark(end) };
  }

  #mark(place: number): string {
    return MARKS[Math.min(Math.max(place, 0), MARKS.length - 1)] ?? '';
  }

  /** Where one of the caller's permissions begins. */
  #begin(): number {
    const { key } = this.#permission();
    return MARKS.indexOf(key);
  }

  /** Where one of them ends, maybe another. */
  #end(): number {
    const { key, rangeEnd } = this.#permission();
    if (rangeEnd === '') return MARKS.indexOf(key) + 1;
    return rangeEnd === OPEN_END ? MARKS.length : MARKS.indexOf(rangeEnd);
  }

  #permission(): Span {
    const { permissions } = this.actor.rights;
    return permissions.length === 0 ? { key: this.pick(MARKS), rangeEnd: OPEN_END } : this.pick(permissions);
  }
}
