import type { CallOptions } from '../calls/caller.ts';
import { checkMethod } from '../core/argument-types.ts';
import { CALL_OPTIONS, checkOptions } from '../core/option-names.ts';

/** Each owner has this internal method, so that the function also accepts owners from another copy of this package. */
interface Waitable {
  whenHeld(options: CallOptions): Promise<void>;
}

/**
 * Waits while a lock, term, job, partition, cron run or lease is at risk, as during its `outageGrace`, and resolves
 * once it is held. There is no default timeout.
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
  checkMethod('whenHeld takes a lock, term, job, partition, cron run or lease', owner, 'whenHeld');
  checkOptions('whenHeld', options, CALL_OPTIONS);
  await (owner as unknown as Waitable).whenHeld(options);
}
