/**
 * Draws the keys and ranges of requests, so that they fall inside, outside and on the edges of the user's permissions.
 */
import type { Random } from '../../../server/lib/random.ts';
import { pick } from '../../../testing/virtual/draws.ts';
import type { TestUser } from './accounts.ts';
import { BOUNDARIES, NAMES, OPEN_END, type Span } from './key-space.ts';
import type { Attached } from './rights.ts';

export interface Attempt {
  readonly names: readonly string[];
  readonly lease: bigint;
}

/** Draws the arguments of one request, and records the leases and attempts that must exist before it is sent. */
export class ArgumentGenerator {
  readonly user: TestUser;
  readonly leases = new Map<bigint, Attached>();
  readonly attempts = new Map<string, Attempt>();
  readonly #random: Random;
  /** The case number, which makes the request's lease IDs and names unique. */
  readonly #number: number;
  #deletesRange = false;

  constructor(random: Random, user: TestUser, number: number) {
    this.#random = random;
    this.user = user;
    this.#number = number;
  }

  /** True if the request deletes a range, which may remove keys attached to other cases' leases. */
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

  /** Returns a name that is unique within the run. */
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
        return this.#between(this.below(BOUNDARIES.length), this.below(BOUNDARIES.length));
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

  /** Draws a range to delete. */
  spanToDelete(): Span {
    const span = this.leases.size === 0 ? this.span() : { key: this.key(), rangeEnd: '' };
    this.#deletesRange ||= span.rangeEnd !== '';
    return span;
  }

  name(): string {
    return this.pick(NAMES);
  }

  /** Returns a new lease for this request, possibly with keys and a lock attached. */
  lease(): bigint {
    const id = BigInt(this.#number * 10 + 1_000_000 + this.leases.size);
    const keys = Array.from({ length: this.below(3) }, (_, place) => `${this.key()}\0\u0001${id}.${place}`);
    this.leases.set(id, { keys: this.#deletesRange ? [] : keys, names: this.below(3) === 0 ? [this.name()] : [] });
    return id;
  }

  leaseOrNone(): bigint {
    return this.flag() && !this.#deletesRange ? this.lease() : 0n;
  }

  /** Returns a new acquire attempt, which will be holding or waiting when the request is sent. */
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
    return BOUNDARIES[Math.min(Math.max(place, 0), BOUNDARIES.length - 1)] ?? '';
  }

  /** Returns the index in `BOUNDARIES` at which a random permission of the user starts. */
  #begin(): number {
    const { key } = this.#permission();
    return BOUNDARIES.indexOf(key);
  }

  /** Returns the index in `BOUNDARIES` at which a random permission of the user ends. */
  #end(): number {
    const { key, rangeEnd } = this.#permission();
    if (rangeEnd === '') return BOUNDARIES.indexOf(key) + 1;
    return rangeEnd === OPEN_END ? BOUNDARIES.length : BOUNDARIES.indexOf(rangeEnd);
  }

  #permission(): Span {
    const { permissions } = this.user.rights;
    return permissions.length === 0 ? { key: this.pick(BOUNDARIES), rangeEnd: OPEN_END } : this.pick(permissions);
  }
}
