import { createHash } from 'node:crypto';
import { types } from 'node:util';

/** Returns a hash of fixed length, in which no character of one part can act as a separator between parts. */
export function computeDigest(...parts: readonly unknown[]): string {
  return sha256(JSON.stringify(parts));
}

/** Like `computeDigest`, but independent of the order of the fields in objects. */
export function computeSortedDigest(...parts: readonly unknown[]): string {
  return sha256(JSON.stringify(parts, sortFields));
}

function sortFields(_name: string, value: unknown): unknown {
  if (typeof value !== 'object' || value === null || Array.isArray(value) || types.isBoxedPrimitive(value))
    return value;
  return Object.fromEntries(Object.entries(value).toSorted(([a], [b]) => (a < b ? -1 : 1)));
}

function sha256(text: string): string {
  return createHash('sha256').update(text).digest('hex');
}
