/** Reads and releases what partition sets and work sets have in common: workers, owners and failures. */
import { del } from '../../client/index.ts';
import {
  decodeFailure,
  decodeWorker,
  FAILURES,
  type ItemFailure,
  OWNERS,
  type WorkerRecord,
  WORKERS,
} from '../../common/recipes/sets.ts';
import type { Entry, ReadOptions } from './keys.ts';
import { readUnder, type Scope } from './recipes.ts';

export interface SetWorker extends WorkerRecord {
  readonly lease: string;
  /** Whether the other workers leave this one out of the shares. */
  readonly isSuspect: boolean;
}

export interface Owner {
  readonly token: number;
  /** Undefined if the owner key belongs to no worker. */
  readonly worker: SetWorker | undefined;
}

export interface StoredFailure extends ItemFailure {
  readonly revision: number;
}

export interface SetKeys {
  /** Oldest first. */
  readonly workers: readonly SetWorker[];
  /** By the number of a partition, or the ID of an item. */
  readonly owners: ReadonlyMap<string, Owner>;
  readonly failures: ReadonlyMap<string, StoredFailure>;
  readonly isTruncated: boolean;
  readonly revision: number;
}

/** Returns the workers of the set whose keys have this prefix, oldest first. */
export async function readWorkers(
  scope: Scope,
  prefix: string,
): Promise<Pick<SetKeys, 'workers' | 'isTruncated' | 'revision'>> {
  const { entries, more, revision } = await readUnder(scope, prefix + WORKERS);
  const records = entries
    .toSorted((a, b) => a.createRevision - b.createRevision)
    .flatMap(({ value, lease }) => {
      const record = decodeWorker(value.toString());
      return lease === undefined || record === undefined ? [] : [{ ...record, lease }];
    });
  const isAnyHealthy = records.some(({ stalled }) => stalled !== true);
  const workers = records.map((record) => ({ ...record, isSuspect: isAnyHealthy && record.stalled === true }));
  return { workers, isTruncated: more, revision };
}

/** Reads all keys at one revision. `options` apply to the owners and the failures. */
export async function readSetKeys(scope: Scope, prefix: string, options: ReadOptions = {}): Promise<SetKeys> {
  const { workers, isTruncated, revision } = await readWorkers(scope, prefix);
  const read = (directory: string) => readUnder(scope, prefix + directory, { ...options, revision: BigInt(revision) });
  const [owners, failures] = await Promise.all([read(OWNERS), read(FAILURES)]);
  return {
    workers,
    owners: ownersOf(owners.entries, workers),
    failures: failuresOf(failures.entries),
    isTruncated: isTruncated || owners.more || failures.more,
    revision,
  };
}

/** The keys of `entries` are relative to `owners/`. */
export function ownersOf(entries: readonly Entry[], workers: readonly SetWorker[]): SetKeys['owners'] {
  const byLease = new Map<string | undefined, SetWorker>(workers.map((worker) => [worker.lease, worker]));
  return new Map(entries.map((kv) => [kv.key.toString(), { token: kv.modRevision, worker: byLease.get(kv.lease) }]));
}

/** The keys of `entries` are relative to `failures/`. */
export function failuresOf(entries: readonly Entry[]): SetKeys['failures'] {
  return new Map(
    entries.flatMap((kv) => {
      const failure = decodeFailure(kv.value.toString());
      return failure === undefined ? [] : [[kv.key.toString(), { ...failure, revision: kv.modRevision }]];
    }),
  );
}

/**
 * Deletes the owner key of a partition or item, and ends the wait that a `RetryAfterError` has requested. Returns the fencing
 * token that this ends, or undefined without an owner.
 */
export async function releaseOwner(scope: Scope, prefix: string, id: string): Promise<number | undefined> {
  const client = await scope.client();
  const failureKey = prefix + FAILURES + id;
  const isWaiting = decodeFailure((await client.kv.get(failureKey))?.text() ?? '')?.wait !== undefined;
  const { results } = await client
    .txn()
    .then(del(prefix + OWNERS + id, { prevKv: true }), ...(isWaiting ? [del(failureKey)] : []))
    .commit();
  return results[0]?.prev?.[0]?.modRevision;
}
