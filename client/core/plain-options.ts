/**
 * The base of the option types. It makes TypeScript reject an object that only shares a field with the options, such as
 * the `signal` of a lock.
 */
export interface PlainOptions {
  /** A lock, term, job or item is not an options object. Fence a write with `txn().require(owner)`. */
  readonly assertHeld?: never;
  /** A lease is not an options object. Pass `{ lease }`. */
  readonly assertAlive?: never;
  /** A function is not an options object. */
  readonly apply?: never;
}
