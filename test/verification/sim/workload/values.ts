/**
 * Generates values that are unique within a run: a token (client ID and counter), an optional payload, and padding.
 *
 *     3.17            3.17:100            3.17:100!xxxxxxxx
 */
import type { Random } from '../../../../server/lib/random.ts';
import { chance, pick } from './draw.ts';
import type { ValueSizes } from './mix.ts';

/** Padding bytes. They include 0x00 and 0xff, to expose code that treats bytes as text. */
const FILLERS = ['x', '\x00', '\xff', '\xe9', '\n'];

export class Values {
  readonly #sizes: ValueSizes;
  #made = 0;

  constructor(sizes: ValueSizes) {
    this.#sizes = sizes;
  }

  fresh(client: number, random: Random, payload = ''): string {
    return `${this.token(client)}${payload === '' ? '' : `:${payload}`}${this.#filler(random)}`;
  }

  token(client: number): string {
    this.#made += 1;
    return `${client}.${this.#made}`;
  }

  #filler(random: Random): string {
    const { usualMax, hugePercent, hugeMax } = this.#sizes;
    const size = random.below(chance(random, hugePercent) ? hugeMax : usualMax);
    return size === 0 ? '' : `!${pick(random, FILLERS).repeat(size)}`;
  }
}

/** Returns a value without its padding, which is short and still unique. */
export function shortOf(value: string): string {
  const end = value.indexOf('!');
  return end === -1 ? value : value.slice(0, end);
}

export function payloadOf(value: string): string {
  const short = shortOf(value);
  const start = short.indexOf(':');
  return start === -1 ? '' : short.slice(start + 1);
}
