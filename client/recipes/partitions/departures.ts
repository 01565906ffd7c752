/**
 * Ends the reservation for a worker that stops while the workers return from an outage. That worker may have no key whose
 * deletion the others could see, so it writes its former partitions to `partitions/NAME/departed/LEASE` and removes the
 * key at once. The waiting worker reads the write from the history. After any failure, the reservation lasts its TTL.
 */
import { parseJsonObject } from '#common/recipes/fields.js';
import { put } from '../../api/txn.js';
import type { Watch } from '../../api/watch.js';
import { revision } from '../../core/ids.js';
import { messageOf } from '../../core/quorate-error.js';
import { leaseGrant, leaseRevoke, randomLeaseId } from '../../wire/lease-wire.js';
import type { WorkDeps, Worker } from '../runtime/worker.js';

const DEPARTED = 'departed/';

/** Gives up `indexes`, in the one round trip that the worker has to revoke its lease. */
export function announceDeparture({ deps, lease }: Worker, prefix: string, indexes: readonly number[]): void {
  // etcd could apply the three writes in any order.
  if (!deps.isExactlyOnce()) return;
  // The lease removes the key even if the last write is lost.
  const id = randomLeaseId(deps.random);
  const write = put(`${prefix}${DEPARTED}${lease.id}`, JSON.stringify({ indexes }), { lease: id });
  const options = { timeout: Math.min(deps.timeoutMs, lease.ttlMs) };
  Promise.all([
    deps.caller.call(leaseGrant(lease.ttlMs, id), options),
    deps.txn().then(write).commit(options),
    deps.caller.call(leaseRevoke(id), options),
  ]).catch((error: unknown) => logFailure(deps, error));
}

/** Follows the departures after the revision `after`, until `close` or the end of the worker's period. */
export class Departures {
  /** The partitions that no stopped worker has given up. */
  readonly #awaited: Set<unknown>;
  readonly #watch: Watch;

  constructor({ deps, signal }: Worker, set: { prefix: string; count: number }, after: number, onChange: () => void) {
    this.#awaited = new Set(Array(set.count).keys());
    this.#watch = deps.watch({ prefix: set.prefix + DEPARTED }, { from: revision(after + 1), signal });
    this.#read(onChange).catch((error: unknown) => logFailure(deps, error));
  }

  /** Returns whether any free partition has a former owner that may still return. */
  hasMissingOwner(owners: ReadonlyMap<unknown, unknown>): boolean {
    return [...this.#awaited].some((index) => !owners.has(index));
  }

  close(): void {
    this.#watch.close();
  }

  async #read(onChange: () => void): Promise<void> {
    for await (const batch of this.#watch) {
      if (batch.kind !== 'events') continue;
      const texts = batch.events.flatMap((event) => (event.kind === 'put' ? event.kv.text() : []));
      for (const index of texts.flatMap((text) => parseJsonObject(text)['indexes'])) this.#awaited.delete(index);
      onChange();
    }
  }
}

function logFailure({ logger }: WorkDeps, error: unknown): void {
  logger.debug(`the partitions of a stopped worker stay reserved: ${messageOf(error)}`);
}
