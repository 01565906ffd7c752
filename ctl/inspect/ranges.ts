/** Converts key ranges between the command line, etcd's wire format and the SDK. */
import type { KeyRange } from '@quorate/client';
import { usageError } from '../core/failure.js';
import type { ParsedOptions } from '../core/options.js';

export interface WireRange {
  readonly key: Buffer;
  /** The exclusive end of the range. Empty for a single key. */
  readonly rangeEnd: Buffer;
}

/** In etcd's API, a zero byte means "from the first key" as a key, and "up to the last key" as a range end. */
export const BOUNDLESS = Buffer.from([0]);

export function prefixRange(prefix: Uint8Array): WireRange {
  return { key: prefix.length === 0 ? BOUNDLESS : Buffer.from(prefix), rangeEnd: endOfPrefix(prefix) };
}

export function singleKey(key: Buffer): WireRange {
  return { key, rangeEnd: Buffer.alloc(0) };
}

/** Returns the smallest key that is greater than `key`. */
export function keyAfter(key: Uint8Array): Buffer {
  return Buffer.concat([key, Buffer.from([0])]);
}

/** Returns the smallest key that is greater than every key with the prefix, or BOUNDLESS if there is none. */
export function endOfPrefix(prefix: Uint8Array): Buffer {
  for (let last = prefix.length - 1; last >= 0; last -= 1) {
    const byte = prefix[last] ?? 0;
    if (byte < 0xff) return Buffer.concat([prefix.subarray(0, last), Buffer.from([byte + 1])]);
  }
  return BOUNDLESS;
}

/** Parses `KEY [RANGE_END]` with `--prefix` or `--from-key`, as etcdctl does. */
export function rangeFrom([key = '', end]: readonly string[], opts: ParsedOptions): WireRange {
  const [isPrefix, isFrom] = [opts.has('prefix'), opts.has('from-key')];
  if (isPrefix && isFrom) throw usageError('--prefix and --from-key are mutually exclusive');
  if (end !== undefined && (isPrefix || isFrom)) {
    throw usageError(`--${isPrefix ? 'prefix' : 'from-key'} cannot be combined with a range end`);
  }
  if (isPrefix) return prefixRange(Buffer.from(key));
  if (isFrom) return { key: key === '' ? BOUNDLESS : Buffer.from(key), rangeEnd: BOUNDLESS };
  if (key === '') throw usageError('the key is empty', 'use --prefix with an empty key to select all keys');
  return { key: Buffer.from(key), rangeEnd: Buffer.from(end ?? '') };
}

export function isSingle({ rangeEnd }: WireRange): boolean {
  return rangeEnd.length === 0;
}

/** Moves a range into a namespace. An open-ended range stops at the end of the namespace. */
export function inNamespace(namespace: string, { key, rangeEnd }: WireRange): WireRange {
  const prefix = Buffer.from(namespace);
  const start = Buffer.concat([prefix, key]);
  if (rangeEnd.length === 0) return { key: start, rangeEnd };
  return { key: start, rangeEnd: rangeEnd.equals(BOUNDLESS) ? endOfPrefix(prefix) : Buffer.concat([prefix, rangeEnd]) };
}

/** Converts a range for the SDK, which adds its namespace itself. */
export function clientRange({ key, rangeEnd }: WireRange): KeyRange {
  if (rangeEnd.length === 0) return key;
  return rangeEnd.equals(BOUNDLESS) ? { start: key } : { start: key, end: rangeEnd };
}
