/** Converts key ranges between the command line, etcd's wire format and the SDK. */
import type { KeyRange } from '../../client/index.ts';
import { BOUNDLESS, endOfPrefix, prefixRange, type WireRange } from '../../common/key-range.ts';
import { usageError } from '../core/failure.ts';
import type { ParsedOptions } from '../core/options.ts';

export * from '../../common/key-range.ts';

export function singleKey(key: Buffer): WireRange {
  return { key, rangeEnd: Buffer.alloc(0) };
}

/** Parses `KEY [RANGE_END]` with `--prefix` or `--from-key`, as etcdctl does. */
export function rangeFrom([key = '', end]: readonly string[], opts: ParsedOptions): WireRange {
  const isPrefix = opts.has('prefix');
  const isFrom = opts.has('from-key');
  if (isPrefix && isFrom) throw usageError('--prefix and --from-key are mutually exclusive');
  if (end !== undefined && (isPrefix || isFrom)) {
    throw usageError(`--${isPrefix ? 'prefix' : 'from-key'} cannot be combined with a range end`);
  }
  if (isPrefix) return prefixRange(Buffer.from(key));
  if (isFrom) return { key: key === '' ? BOUNDLESS : Buffer.from(key), rangeEnd: BOUNDLESS };
  if (key === '') throw usageError('the key is empty', 'use --prefix with an empty key to select all keys');
  return { key: Buffer.from(key), rangeEnd: Buffer.from(end ?? '') };
}

/** Parses the range of a deletion or permission, which also takes `--all`. The command line has refused an empty KEY without it. */
export function writtenRangeFrom(args: readonly string[], opts: ParsedOptions): WireRange {
  if (!opts.has('all')) {
    if (args.length === 0) throw usageError('KEY is missing', 'to select every key, use --all');
    return rangeFrom(args, opts);
  }
  if (args.some((arg) => arg !== '')) throw usageError('--all cannot be combined with a key');
  return prefixRange(Buffer.alloc(0));
}

/** Throws a usage Failure unless `del` has both `--range` and a range end, or neither. In Redis, `del A B` means two keys. */
export function checkRangeOption(hasEnd: boolean, opts: ParsedOptions): void {
  if (opts.has('range') && !hasEnd) throw usageError('--range needs KEY and END');
  if (hasEnd && !opts.has('range')) {
    throw usageError('del takes one key', 'to delete all keys from KEY up to END, add --range');
  }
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
