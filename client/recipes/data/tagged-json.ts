/** A JSON codec that keeps the contents that JSON drops: it writes a Set as `{"quorate:Set":[1,2]}`, for example. */
import { types } from 'node:util';
import type { Codec } from '../../api/typed-values.ts';
import { bufferFrom } from '../../wire/bytes.ts';

const RESTORE_BY_TAG = new Map<string, (contents: never) => unknown>([
  ['quorate:Map', (entries: [unknown, unknown][]) => new Map(entries)],
  ['quorate:Set', (items: unknown[]) => new Set(items)],
  ['quorate:BigInt', BigInt],
  ['quorate:Number', Number],
  ['quorate:undefined', () => undefined],
]);

/** Other types change as in plain JSON: a Date becomes a string. */
export const taggedJson = {
  encode: (value): string => JSON.stringify(value, (_, part: unknown) => tagged(part)),
  decode: (bytes): unknown => JSON.parse(bufferFrom(bytes).toString(), (_, part: unknown) => restored(part)),
} satisfies Codec;

function tagged(part: unknown): unknown {
  if (types.isMap(part)) return { 'quorate:Map': [...part] };
  if (types.isSet(part)) return { 'quorate:Set': [...part] };
  if (typeof part === 'bigint') return { 'quorate:BigInt': String(part) };
  if (typeof part === 'number' && !Number.isFinite(part)) return { 'quorate:Number': String(part) };
  return part === undefined ? { 'quorate:undefined': true } : part;
}

function restored(part: unknown): unknown {
  if (typeof part !== 'object' || part === null) return part;
  const entries = Object.entries(part);
  const [tag = '', contents] = entries[0] ?? [];
  const restore = RESTORE_BY_TAG.get(tag);
  return restore === undefined || entries.length > 1 ? part : restore(contents as never);
}
