/**
 * Ends the reservation for a worker that stops while the workers return from an outage. That worker may have no key whose
 * deletion the others could see, so it lists its former partitions in `partitions/NAME/departed/LEASE` for one TTL.
 */
import { parseJsonObject } from '#common/recipes/fields.js';
import { put } from '../../api/txn.js';
import { messageOf } from '../../core/quorate-error.js';
import { leaseGrant, randomLeaseId } from '../../wire/lease-wire.js';
import type { RangeMirror } from '../runtime/range-mirror.js';
import type { Worker } from '../runtime/worker.js';

const DEPARTED = 'departed/';

/** Gives up `indexes`, in the time that the worker has to revoke its lease. After a failure, the reservation remains. */
export function announceDeparture({ deps, lease }: Worker, prefix: string, indexes: readonly number[]): void {
  // The option `ttl` would share a lease, whose grant has a longer timeout and would delay `close`.
  const id = randomLeaseId(deps.random);
  const write = put(`${prefix}${DEPARTED}${lease.id}`, JSON.stringify({ indexes }), { lease: id });
  const options = { timeout: Math.min(deps.timeoutMs, lease.ttlMs) };
  Promise.all([deps.caller.call(leaseGrant(lease.ttlMs, id), options), deps.txn().then(write).commit(options)]).catch(
    (error: unknown) => deps.logger.debug(`the partitions of a stopped worker stay reserved: ${messageOf(error)}`),
  );
}

/** Returns whether any free partition has a former owner that may still return. */
export function hasMissingOwner(
  copy: RangeMirror,
  prefix: string,
  owners: ReadonlyMap<number, unknown>,
  count: number,
): boolean {
  const departed = new Set(
    [...copy.keys.values()]
      .filter(({ key }) => key.startsWith(DEPARTED, prefix.length))
      .flatMap((kv) => parseJsonObject(kv.text())['indexes']),
  );
  return Array.from({ length: count }).some((_, index) => !owners.has(index) && !departed.has(index));
}
