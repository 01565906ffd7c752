/** Converts the API's key ranges to etcd's `key` and `range_end` fields. */
import { BOUNDLESS, endOfPrefix, keyAfter, prefixRange } from '../../common/key-range.ts';
import { ownCopy } from '../../common/own-copy.ts';
import { type Bytes, bufferFrom } from './bytes.ts';
import type { ByteWriter } from './byte-writer.ts';

/**
 * Selects a single key, all keys with a `prefix`, or the keys from `start` (inclusive) to `end` (exclusive). Without
 * `end`, the range has no upper bound. A range with any other field is refused with INVALID_ARGUMENT.
 */
export type KeyRange =
  | Bytes
  | ({ readonly prefix: Bytes; readonly start?: never; readonly end?: never } & NoForeignBounds)
  | ({ readonly start: Bytes; readonly end?: Bytes; readonly prefix?: never } & NoForeignBounds);

/**
 * The bounds of other etcd clients. Listing them makes TypeScript reject them in variables, and not only in literals.
 * @inline
 */
type NoForeignBounds = { readonly rangeEnd?: never; readonly range_end?: never; readonly limit?: never };

const EMPTY = Buffer.alloc(0);

/** The prefix that a client adds to all its keys, or undefined if it has none. */
export type Namespace = Buffer | undefined;

export function namespaceFrom(prefix: Bytes | undefined): Namespace {
  return prefix === undefined || prefix.length === 0 ? undefined : ownCopy(bufferFrom(prefix));
}

/** Writes `key` and `range_end` as fields 1 and 2, their numbers in both RangeRequest and DeleteRangeRequest. */
export function writeRange(writer: ByteWriter, namespace: Namespace, range: KeyRange): void {
  if (isSingleKey(range)) return writer.bytes(1, namespace, range);
  const { key, rangeEnd } = boundsOf(namespace, range);
  writer.bytes(1, undefined, key);
  writer.bytes(2, undefined, rangeEnd);
}

export function boundsOf(
  namespace: Namespace,
  range: KeyRange,
): { readonly key: Uint8Array; readonly rangeEnd: Uint8Array } {
  const within = (bytes: Bytes): Buffer => Buffer.concat([namespace ?? EMPTY, bufferFrom(bytes)]);
  if (isSingleKey(range)) return { key: within(range), rangeEnd: EMPTY };
  if (range.prefix !== undefined) return prefixRange(within(range.prefix));
  const key = within(range.start);
  const rangeEnd = range.end === undefined ? endOfPrefix(namespace ?? EMPTY) : within(range.end);
  return { key: key.length === 0 ? BOUNDLESS : key, rangeEnd };
}

/** Returns whether the range cannot contain a key, because its end is not after its start. */
export function isEmptyRange(namespace: Namespace, range: KeyRange): boolean {
  const { key, rangeEnd } = boundsOf(namespace, range);
  return rangeEnd.length > 0 && !BOUNDLESS.equals(rangeEnd) && Buffer.compare(rangeEnd, key) <= 0;
}

/** Returns the part of the range after the key `last`, for fetching the next page. */
export function rangeAfter(range: Exclude<KeyRange, Bytes>, last: Uint8Array): KeyRange {
  const start = keyAfter(last);
  if (range.prefix === undefined) return range.end === undefined ? { start } : { start, end: range.end };
  const end = endOfPrefix(bufferFrom(range.prefix));
  return end === BOUNDLESS ? { start } : { start, end };
}

export function isSingleKey(range: KeyRange): range is Bytes {
  return typeof range === 'string' || range instanceof Uint8Array;
}
