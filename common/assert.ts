/**
 * A violated invariant, which is always a bug in Quorate. No code recovers from it: a member exits with a specific exit
 * code and leaves its durable state unchanged.
 */
export class InvariantError extends Error {
  override readonly name = 'InvariantError';
  readonly details: Readonly<Record<string, unknown>>;

  constructor(message: string, details: Readonly<Record<string, unknown>> = {}) {
    const pairs = Object.entries(details).map(([key, value]) => `${key}=${String(value)}`);
    super(pairs.length === 0 ? message : `${message} (${pairs.join(' ')})`);
    this.details = details;
  }
}

/** Throws InvariantError unless `condition` holds, also in production. Keep `details` cheap to evaluate. */
export function assert(
  condition: boolean,
  message: string,
  details?: Readonly<Record<string, unknown>>,
): asserts condition {
  if (!condition) throw new InvariantError(message, details);
}

/** Ends an exhaustive switch: a missing case is a compile error, and an unexpected value throws InvariantError. */
export function assertNever(value: never): never {
  throw new InvariantError('unreachable case', { value: JSON.stringify(value) });
}
