/**
 * The keys that a user may read and write. The permissions of all its roles are merged, so one request may span
 * adjacent ranges of two roles. Instances are immutable.
 */
import { countLeading } from '../../lib/binary-search.ts';
import { type ByteString, compareByteStrings } from '../../lib/bytes.ts';
import { FROM_KEY_ON, type KeyRange } from '../model/key-range.ts';
import type { Permission, Right } from '../model/auth-records.ts';

/** The keys in [from, to). An undefined `to` means no upper bound. */
interface Interval {
  readonly from: ByteString;
  to: ByteString | undefined;
}

export class KeyRights {
  /** The user has the root role, which allows every operation, including administration. */
  readonly isRoot: boolean;
  readonly #read: readonly Interval[];
  readonly #write: readonly Interval[];

  constructor(isRoot: boolean, permissions: readonly Permission[]) {
    this.isRoot = isRoot;
    this.#read = merged(permissions, 'read');
    this.#write = merged(permissions, 'write');
  }

  /** Whether the user may read every key in the range, existing or not. */
  mayRead(range: KeyRange): boolean {
    return this.isRoot || covers(this.#read, range);
  }

  /** Returns the first span of keys in [from, to) that the user may read. An undefined `to` means no upper bound. */
  firstReadable(from: ByteString, to: ByteString | undefined): Readonly<Interval> | undefined {
    const read = this.isRoot ? [{ from, to }] : this.#read;
    const endsBefore = (end: ByteString | undefined): boolean => end !== undefined && end <= from;
    const first = read[countLeading(read.length, (at) => endsBefore(read[at]?.to))];
    if (first === undefined || (to !== undefined && (first.from >= to || from >= to))) return undefined;
    const endsFirst = first.to !== undefined && (to === undefined || first.to < to);
    return { from: first.from > from ? first.from : from, to: endsFirst ? first.to : to };
  }

  mayWrite(range: KeyRange): boolean {
    return this.isRoot || covers(this.#write, range);
  }

  /** Whether these rights allow every write that `other` allows. */
  includesWritesOf(other: KeyRights): boolean {
    if (this === other || this.isRoot) return true;
    return (
      !other.isRoot && other.#write.every(({ from, to }) => this.mayWrite({ key: from, rangeEnd: to ?? FROM_KEY_ON }))
    );
  }
}

export const ALL_RIGHTS = new KeyRights(true, []);

/** Merges the permissions that include `wanted` into sorted intervals that neither overlap nor touch. */
function merged(permissions: readonly Permission[], wanted: Exclude<Right, 'readWrite'>): readonly Interval[] {
  const intervals = permissions
    .filter(({ right }) => right === wanted || right === 'readWrite')
    .map(intervalOf)
    .sort((a, b) => compareByteStrings(a.from, b.from));
  const apart: Interval[] = [];
  for (const next of intervals) {
    const last = apart.at(-1);
    if (last === undefined || (last.to !== undefined && last.to < next.from)) apart.push(next);
    else if (last.to !== undefined && (next.to === undefined || next.to > last.to)) last.to = next.to;
  }
  return apart;
}

function covers(intervals: readonly Interval[], range: KeyRange): boolean {
  const { from, to } = intervalOf(range);
  const interval = intervals[countLeading(intervals.length, (at) => (intervals[at]?.from ?? '') <= from) - 1];
  if (interval === undefined) return false;
  return interval.to === undefined || (to !== undefined && to <= interval.to);
}

/** Converts a range to an interval. An inverted range counts as its first key, so it still needs a permission. */
function intervalOf({ key, rangeEnd }: KeyRange): Interval {
  if (rangeEnd === FROM_KEY_ON) return { from: key, to: undefined };
  return { from: key, to: rangeEnd > key ? rangeEnd : `${key}\0` };
}
