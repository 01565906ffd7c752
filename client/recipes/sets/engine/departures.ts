/**
 * Ends the reservation for a worker that stops while the workers return from an outage. That worker may have no key whose
 * deletion the others could see, so it writes its lease IDs to the set's key `departed/LEASE` and removes the key at
 * once. The waiting worker reads that write, and the owners of each item, from the history. After any failure,
 * the reservation lasts its TTL.
 */
import { parseJsonObject } from '../../../../common/recipes/fields.ts';
import { put } from '../../../api/txn.ts';
import type { Watch } from '../../../api/watch.ts';
import { type LeaseId, revision } from '../../../core/ids.ts';
import { messageOf } from '../../../core/quorate-error.ts';
import { leaseGrant, leaseRevoke, randomLeaseId } from '../../../wire/lease-wire.ts';
import type { WatchEvent } from '../../../wire/watch-wire.ts';
import type { RangeMirror } from '../../runtime/range-mirror.ts';
import type { WorkDeps, Worker } from '../../workers/worker.ts';

const DEPARTED = 'departed/';
/** Beyond this many leases, further departures are ignored. */
const DEPARTED_LEASES_MAX = 100_000;

/** Gives up the items of `leases`, in the one round trip that the worker has to revoke its lease. */
export function announceDeparture({ deps, lease }: Worker, prefix: string, leases: readonly LeaseId[]): void {
  // etcd could apply the three writes in any order.
  if (!deps.isExactlyOnce()) return;
  // The lease removes the key even if the last write is lost.
  const id = randomLeaseId(deps.random);
  const write = put(`${prefix}${DEPARTED}${lease.id}`, JSON.stringify({ leases }), { lease: id });
  const options = { timeout: Math.min(deps.timeoutMs, lease.ttlMs) };
  Promise.all([
    deps.caller.call(leaseGrant(lease.ttlMs, id), options),
    deps.txn().then(write).commit(options),
    deps.caller.call(leaseRevoke(id), options),
  ]).catch((error: unknown) => logFailure(deps, error));
}

interface DeparturesSpec {
  readonly prefix: string;
  readonly ownerKeys: readonly string[];
  /** A revision from before the outage. */
  readonly after: number;
  readonly onChange: () => void;
}

/** Follows the departures from a set, until `close` or the end of the worker's period. */
export class Departures {
  readonly #prefix: string;
  /** The first and last lease of each owner key since `after`. A returning worker can reclaim an item of its successor. */
  readonly #formerOwners: Map<string, { first?: LeaseId | undefined; last?: LeaseId | undefined }>;
  /** The free item that has last kept the reservation. */
  #awaitedKey: string | undefined;
  readonly #departed = new Set<unknown>();
  readonly #watch: Watch;
  #revision: number;

  constructor({ deps, signal }: Worker, { prefix, ownerKeys, after, onChange }: DeparturesSpec) {
    this.#prefix = prefix;
    this.#revision = after;
    this.#formerOwners = new Map(ownerKeys.map((key) => [key, {}]));
    this.#watch = deps.watch({ prefix }, { from: revision(after + 1), prevKv: true, signal });
    this.#read(onChange).catch((error: unknown) => logFailure(deps, error));
  }

  /** Returns whether `copy` has free items, and only stopped workers have owned them. */
  endsReservation(copy: RangeMirror): boolean {
    if (this.#departed.size === 0) return false;
    if (this.#awaitedKey !== undefined && this.#isAwaited(this.#awaitedKey, copy)) return false;
    const freeKeys = [...this.#formerOwners.keys()].filter((key) => !copy.keys.has(key));
    // A returning worker reclaims its items in this order, so the last one saves the most scans.
    this.#awaitedKey = freeKeys.findLast((key) => this.#isAwaited(key, copy));
    if (freeKeys.length === 0 || this.#awaitedKey !== undefined) return false;
    return [...copy.keys.values()].every(({ modRevision }) => modRevision <= this.#revision);
  }

  close(): void {
    this.#watch.close();
  }

  /** Returns whether an item is free, and a former owner is unknown or has not stopped. */
  #isAwaited(key: string, copy: RangeMirror): boolean {
    const { first, last } = this.#formerOwners.get(key) ?? {};
    return !copy.keys.has(key) && !(this.#departed.has(first) && this.#departed.has(last));
  }

  async #read(onChange: () => void): Promise<void> {
    for await (const batch of this.#watch) {
      if (batch.kind !== 'events') continue;
      for (const event of batch.events) this.#record(event);
      this.#revision = batch.revision;
      onChange();
    }
  }

  #record(event: WatchEvent): void {
    const { key } = event.kind === 'put' ? event.kv : event;
    const owners = this.#formerOwners.get(key);
    if (owners !== undefined) {
      owners.last = (event.kind === 'put' ? event.kv : event.prev)?.lease;
      owners.first ??= owners.last;
    }
    if (event.kind !== 'put' || !key.startsWith(DEPARTED, this.#prefix.length)) return;
    const { leases } = parseJsonObject(event.kv.text());
    if (Array.isArray(leases) && this.#departed.size < DEPARTED_LEASES_MAX)
      for (const lease of leases) this.#departed.add(lease);
  }
}

function logFailure({ logger }: WorkDeps, error: unknown): void {
  logger.debug(`the items of a stopped worker stay reserved: ${messageOf(error)}`);
}
