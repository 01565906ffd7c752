/** How the keys of a work set become items, for its workers and for the readers of their status. */
import { isUtf8 } from 'node:buffer';
import type { TypedValues } from '../../api/typed-values.ts';
import { QuorateError } from '../../core/quorate-error.ts';
import type { KeyValue } from '../../wire/key-value.ts';

/** An error names the start of a long key. */
const SHOWN_KEY_LENGTH = 60;

export interface ItemSettings<Value> {
  readonly name: string;
  readonly prefix: string;
  /** The length of `prefix` in UTF-8. */
  readonly prefixBytes: number;
  readonly values: TypedValues<unknown, Value>;
  readonly maxKeys: number;
  readonly maxBytes: number;
}

/** Rejects with INVALID_VALUE if the key is not UTF-8, or the schema does not accept the value. */
export async function decodeItem<Value>({ values }: ItemSettings<Value>, kv: KeyValue): Promise<Value> {
  const { key, keyBytes, value } = kv;
  const shown = key.length > SHOWN_KEY_LENGTH ? `${key.slice(0, SHOWN_KEY_LENGTH)}...` : key;
  if (!isUtf8(keyBytes)) throw new QuorateError('INVALID_VALUE', { detail: `the key ${shown} is not valid UTF-8` });
  // The codec gets a copy, because it may decode in place, and the worker compares later values with this one.
  return values.decode(Buffer.from(value), shown);
}

export function tooLargeText(
  { prefix, maxKeys, maxBytes }: ItemSettings<unknown>,
  count: number,
  bytes: number,
): string {
  return `${JSON.stringify(prefix)} has at least ${count} keys and ${bytes} bytes: maxKeys is ${maxKeys}, and maxBytes is ${maxBytes}`;
}
