/** Limits the listeners, iterators and waiting calls of a client, so that a leak fails before it fills the heap. */
import { QuorateError } from './quorate-error.ts';

/** The most listeners, iterators or waiting calls of one kind on one object. */
export const SUBSCRIBERS_MAX = 65_536;
/** The most watches of one client. They share a stream, and no member accepts more. */
export const WATCHES_MAX = 1_000_000;

/** Throws TOO_MANY_WAITING if `count` has reached `max`. */
export function checkCapacity(what: string, count: number, max = SUBSCRIBERS_MAX): void {
  if (count >= max) throw new QuorateError('TOO_MANY_WAITING', { detail: `there can be at most ${max} ${what}` });
}
