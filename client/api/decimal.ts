/** Reads and adds the decimal integers of `kv.add`, by the same rules as a member. */
import { QuorateError } from '../core/quorate-error.ts';
import type { KeyValue } from '../wire/key-value.ts';
import type { AddOptions } from './txn.ts';

const INTEGER = /^(?:0|-?[1-9]\d*)$/;
const VALUE_BYTES_MAX = 17;

/** Returns the integer in a key, or 0 for a missing key. Throws NOT_AN_INTEGER or INTEGER_OVERFLOW. */
export function integerIn(kv: KeyValue | null): number {
  if (kv === null) return 0;
  const text = kv.text();
  if (text.length <= VALUE_BYTES_MAX && INTEGER.test(text)) return safe(Number(text));
  throw new QuorateError('NOT_AN_INTEGER', {
    detail: `the key holds ${kv.value.length} bytes that are not a decimal integer of at most 16 digits`,
  });
}

/** Returns the sum, or the unchanged value with `ok: false` if the sum is beyond a bound. */
export function addWithinBounds(
  kv: KeyValue | null,
  delta: number,
  bounds: AddOptions,
): { ok: boolean; value: number } {
  const { min = -Infinity, max = Infinity } = bounds;
  const value = integerIn(kv);
  const sum = safe(value + delta);
  return sum >= min && sum <= max ? { ok: true, value: sum } : { ok: false, value };
}

function safe(value: number): number {
  if (Number.isSafeInteger(value)) return value;
  const detail = `${value} is outside ${Number.MIN_SAFE_INTEGER} to ${Number.MAX_SAFE_INTEGER}`;
  throw new QuorateError('INTEGER_OVERFLOW', { detail });
}
