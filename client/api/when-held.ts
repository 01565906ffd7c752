import type { CallOptions } from '../calls/caller.js';
import { checkMethod, hasMethod } from '../core/argument-types.js';

interface Checks {
  whenHeld(options: CallOptions): Promise<void>;
  assertHeld(): void;
  assertAlive(): void;
}

/**
 * Waits while a lock, term, job, partition, cron run or lease is at risk, as during its `outageGrace`, and resolves
 * once it is held. There is no default timeout. For a fake without a `whenHeld` method, it only calls `assertHeld` or
 * `assertAlive`.
 *
 * @throws GRANT_LOST (LEASE_LOST for a lease), DEADLINE_EXCEEDED or CANCELED.
 * @example
 * ```ts
 * await whenHeld(lock, { signal: lock.stopSignal });
 * await sendInvoice();
 * ```
 */
export async function whenHeld(
  owner: { assertHeld(): void } | { assertAlive(): void },
  options: CallOptions = {},
): Promise<void> {
  const checks = owner as Checks;
  if (hasMethod(owner, 'whenHeld')) return await checks.whenHeld(options);
  const name = hasMethod(owner, 'assertAlive') ? 'assertAlive' : 'assertHeld';
  checkMethod('whenHeld takes a lock, term, job, partition, cron run or lease', owner, name);
  checks[name]();
}

/**
 * Defines the deprecated method `whenHeld`. Each class declares it as an optional `any`, because fakes from before 0.7.0
 * lack it: no other type is callable and also accepts the `undefined` that a mapped mock type adds to an optional member.
 */
export function defineWhenHeld<Owner>(
  prototype: Owner,
  wait: (owner: Owner, options: CallOptions) => Promise<void>,
): void {
  const value = function whenHeld(this: Owner, options: CallOptions = {}): Promise<void> {
    return wait(this, options);
  };
  Object.defineProperty(prototype, 'whenHeld', { value, writable: true, configurable: true });
}
