/**
 * Splits numbered partitions over workers. There is no coordinator: each worker follows the keys `workers/LEASE` and
 * `owners/INDEX`, which are on the workers' leases, and releases or claims partitions until it has its share.
 */
import {
  decodeWorker,
  encodeWorker,
  ownerKey,
  PARTITIONS_MAX,
  partitionsPrefix,
  type WorkerRecord,
  WORKERS,
} from '#common/recipes/partitions.js';
import { traceWork } from '../../api/tracing.js';
import { cmp, del, put } from '../../api/txn.js';
import { waitAtMost } from '../../calls/waiting.js';
import { type LeaseId, revision } from '../../core/ids.js';
import { checkInteger, checkMs } from '../../core/numbers.js';
import { checkOptions, type NamesOf, rejectAll } from '../../core/option-names.js';
import { invalidArgument } from '../../core/quorate-error.js';
import { Assignment } from './assignment.js';
import { Departures } from './departures.js';
import { earlyLimits, inheritExpected, stableAfterMs, type Workers } from './expected-workers.js';
import { freePartitions, planFor } from './partition-plan.js';
import { type Partition, type PartitionCall, runPartition } from './partition-run.js';
import { isReserving, WorkerHistory } from './worker-history.js';
import { STALL_CHECK_MS, WorkerStalls, YIELD_MS } from './worker-stalls.js';
import {
  BATCH_OPS,
  checkName,
  type FollowedRange,
  lost,
  runWorker,
  type Worker,
  WORKER_OPTIONS,
  type WorkerOptions,
  type WorkDeps,
} from '../runtime/worker.js';
import { checkFunction } from '../runtime/arguments.js';
import { checkStopTimeout } from '../runtime/stopping.js';

/** Options of `client.partitions`. */
export interface PartitionsOptions {
  /** The number of partitions, from 1 to 4,096. All workers of a name must use the same count. */
  readonly count: number;
  /**
   * How many milliseconds a worker waits before it hands partitions over, or takes those of a missing worker. A
   * replacement takes free partitions at once. Default: 0.
   */
  readonly rebalanceDelay?: number;
  /** How many milliseconds a handover waits for the old owner's function to return. Default: 10,000. */
  readonly stopTimeout?: number;
  /** @deprecated Use `stopTimeout`. */
  readonly handoverTimeout?: number;
}

type Owners = ReadonlyMap<number, LeaseId | undefined>;
type Settings = Required<Omit<PartitionsOptions, 'handoverTimeout'>> & { readonly name: string };

interface Owned {
  readonly partition: Partition;
  /** Settles when the application's function has returned or stalled. */
  readonly running: Promise<void>;
}

const OPTIONS: NamesOf<PartitionsOptions> = {
  count: true,
  rebalanceDelay: true,
  stopTimeout: true,
  handoverTimeout: true,
};
const HANDOVER_MS = 10_000;

/** A fixed number of partitions, which the running workers share evenly. */
export class Partitions {
  readonly #deps: WorkDeps;
  readonly #settings: Settings;

  /** @internal */
  constructor(deps: WorkDeps, name: string, options: PartitionsOptions) {
    checkName('the name of a partition set', name);
    checkOptions(deps, 'client.partitions', options, OPTIONS, rejectAll);
    checkInteger('count', options?.count, 1, PARTITIONS_MAX);
    const { count, rebalanceDelay = 0, handoverTimeout, stopTimeout = handoverTimeout ?? HANDOVER_MS } = options;
    checkInteger('rebalanceDelay', rebalanceDelay, 0);
    if (handoverTimeout !== undefined) {
      checkMs('handoverTimeout', handoverTimeout);
      if (handoverTimeout !== stopTimeout)
        throw invalidArgument('handoverTimeout is an older name of stopTimeout: pass only stopTimeout');
    }
    checkStopTimeout(stopTimeout);
    this.#deps = deps;
    this.#settings = { name, count, rebalanceDelay, stopTimeout };
  }

  /**
   * Joins as a worker, and calls `body` for each partition that it gets. If `body` throws, it is logged and called
   * again. If it returns early, the worker keeps the partition. Resolves when `signal` or `close` has stopped the worker.
   *
   * @throws INVALID_ARGUMENT if the running workers use another `count`.
   * @example
   * ```ts
   * await client.partitions('mail', { count: 64 }).run(async ({ index, signal }) => {
   *   while (!signal.aborted) await sendNext(index);
   * });
   * ```
   */
  async run(body: (partition: Partition) => unknown, options: WorkerOptions = {}): Promise<void> {
    checkFunction('the argument of partitions.run', body);
    checkOptions(this.#deps, 'partitions.run', options, WORKER_OPTIONS, rejectAll);
    const label = `the partitions ${JSON.stringify(this.#settings.name)}`;
    const spec = { ...options, name: `the worker of ${label}` };
    const settings = { ...this.#settings, stopTimeout: options.stopTimeout ?? this.#settings.stopTimeout };
    const history = new WorkerHistory();
    const progressTimeout = options.progressTimeout ?? Infinity;
    const stalls = new WorkerStalls(this.#deps, label);
    const call = {
      label,
      setName: settings.name,
      body,
      progressTimeout,
      rebalanceDelay: settings.rebalanceDelay,
      stalls,
    };
    await runWorker(this.#deps, { ...spec, takesOverKeys: true }, (worker) =>
      new PartitionWorker(worker, settings, call, history).run().finally(() => history.addLostLease(worker.lease)),
    );
  }
}

class PartitionWorker {
  readonly #worker: Worker;
  readonly #settings: Settings;
  readonly #call: PartitionCall;
  readonly #history: WorkerHistory;
  readonly #prefix: string;
  readonly #workerKey: string;
  /** The key of each partition's owner. */
  readonly #keys: readonly string[];
  readonly #owned = new Map<number, Owned>();
  #isCountChecked = false;
  /** Whether the worker has ever had its share. Until then it ignores `rebalanceDelay`, to replace one that has left. */
  #isSettled = false;
  #unbalancedAt: number | undefined;
  /** Since when this worker, while stalled, has seen free partitions that it could run. */
  #freeSince: number | undefined;
  /** The lease IDs of the running workers, and the time of the last join or leave. */
  #membership = { ids: '', changedAt: 0 };
  /** A TTL after this worker has joined. It then stops waiting for other workers to return from an outage. */
  #reservedUntil = 0;
  #departures: Departures | undefined;

  constructor(worker: Worker, settings: Settings, call: PartitionCall, history: WorkerHistory) {
    this.#worker = worker;
    this.#settings = settings;
    this.#call = call;
    this.#history = history;
    this.#prefix = partitionsPrefix(settings.name);
    this.#workerKey = this.#workerKeyOf(worker.lease.id);
    this.#keys = Array.from({ length: settings.count }, (_, index) => ownerKey(settings.name, index));
  }

  async run(): Promise<void> {
    const worker = this.#worker;
    const { lease, deps } = worker;
    const { name, stopTimeout } = this.#settings;
    this.#history.recoverAfter(worker, this.#prefix);
    const { lostLeases } = this.#history;
    const record = this.#encodeRecord({ returning: lostLeases.length > 0 ? true : undefined });
    // One transaction replaces the worker's key, so that the shares of the other workers do not change.
    const deletes = lostLeases.map((id) => del(this.#workerKeyOf(id)));
    await worker.commit(deps.txn().then(put(this.#workerKey, record, { lease }), ...deletes));
    this.#reservedUntil = deps.clock.now() + lease.ttlMs;
    const copy = worker.follow({ prefix: this.#prefix });
    await worker.spawn(worker.repeat(copy.changes, () => (copy.isCurrent ? this.#step(copy) : undefined)));
    // The revocation of the lease releases all partitions at once.
    const owned = [...this.#owned.values()];
    for (const { partition } of owned) partition.windDown('the worker is stopping');
    await worker.drain(
      stopTimeout,
      owned.map(({ running }) => running),
    );
    for (const { partition } of owned) partition.end('the worker has stopped');
    traceWork('partitions.owned', name, 0);
  }

  /** Makes at most one write. Returns the time until the next step, if that step is due even without a change. */
  async #step(copy: FollowedRange): Promise<number | undefined> {
    const { lease, deps } = this.#worker;
    const { name, rebalanceDelay } = this.#settings;
    const workers = this.#workersIn(copy);
    const owners = this.#takeOwners(copy);
    traceWork('partitions.owned', name, this.#owned.size);
    const owned = [...this.#owned.values()];
    const released = owned.filter(({ partition }) => partition.isEnded).slice(0, BATCH_OPS);
    if (released.length > 0)
      return this.#release(
        copy,
        released.map(({ partition }) => partition),
      );
    const reservedMs = isReserving(workers) ? this.#reservedUntil - deps.clock.now() : 0;
    if (workers.get(lease.id)?.returning === true) return this.#recover(copy, workers, owners, reservedMs);
    if (reservedMs > 0) return reservedMs;
    const expected = workers.get(lease.id)?.expected;
    this.#departures?.close();
    this.#history.endRecovery();
    this.#history.indexes = [...this.#owned.keys()];
    this.#history.workerCount = workers.size;
    this.#history.revision = copy.revision;
    this.#history.expected = expected;
    const isRecordedAsStalled = workers.get(lease.id)?.stalled === true;
    if (isRecordedAsStalled !== this.#call.stalls.isStalled) return this.#storeExpected(copy, expected);
    if (rebalanceDelay === 0) return this.#rebalance(copy, workers, owners);
    const ids = [...workers.keys()].join();
    if (ids !== this.#membership.ids) this.#membership = { ids, changedAt: deps.clock.now() };
    if (expected === undefined) return this.#storeExpected(copy, this.#firstExpected(workers, owners));
    const stableInMs =
      this.#membership.changedAt + stableAfterMs(expected, workers.size, rebalanceDelay) - deps.clock.now();
    if (stableInMs <= 0) return this.#storeExpected(copy, workers.size);
    return Math.min(stableInMs, (await this.#rebalance(copy, workers, owners)) ?? Infinity);
  }

  /** Claims the partitions of the lost lease, and waits for the other workers if this one is the first to return. */
  #recover(copy: FollowedRange, workers: Workers, owners: Owners, reservedMs: number): Promise<undefined> | number {
    const indexes = this.#call.stalls.runnable(this.#history.reclaimable(owners));
    if (indexes.length > 0) return this.#claim(copy, indexes.slice(0, BATCH_OPS));
    this.#history.revokeLostLeases();
    if (reservedMs > 0 && this.#history.awaitsOthers(this.#worker.lease.id, workers)) {
      // The partitions of a stopped worker wait for its replacement.
      if (this.#settings.rebalanceDelay > 0) return reservedMs;
      this.#departures ??= new Departures(this.#worker, {
        prefix: this.#prefix,
        ownerKeys: this.#keys,
        // A restored cluster can be behind the revision that the worker saw last.
        after: Math.min(this.#history.revision ?? copy.revision, copy.revision),
        onChange: () => copy.changes.notify(),
      });
      if (!this.#departures.endsReservation(copy)) return reservedMs;
    }
    return this.#storeExpected(copy, this.#firstExpected(workers, owners));
  }

  #firstExpected(workers: Workers, owners: Owners): number | undefined {
    const { count, rebalanceDelay } = this.#settings;
    return rebalanceDelay === 0 ? undefined : inheritExpected(workers, owners, count, this.#history.expected);
  }

  /** Moves toward this worker's share. Returns the time until `rebalanceDelay` ends, if the worker waits. */
  #rebalance(copy: FollowedRange, workers: Workers, owners: Owners): Promise<undefined> | number | undefined {
    const { lease, deps } = this.#worker;
    const { count, rebalanceDelay } = this.#settings;
    const stalled = [...workers.keys()].filter((id) => workers.get(id)?.stalled === true);
    const healthy = [...workers.keys()].filter((id) => !stalled.includes(id));
    if (stalled.includes(lease.id)) return this.#yield(copy, workers.size, owners, healthy.length > 0);
    this.#freeSince = undefined;
    const owned = [...this.#owned.values()];
    const { share, claims } = planFor(lease.id, healthy, owners, count, undefined, stalled);
    if (owned.length === share) {
      this.#isSettled = true;
      this.#unbalancedAt = undefined;
      return undefined;
    }
    this.#unbalancedAt ??= deps.clock.now();
    if (rebalanceDelay > 0) {
      const early = planFor(lease.id, healthy, owners, count, earlyLimits(workers, count), stalled);
      if (early.claims.length > 0) return this.#claim(copy, early.claims.slice(0, BATCH_OPS));
    }
    const waitMs = this.#unbalancedAt + rebalanceDelay - deps.clock.now();
    if (this.#isSettled && waitMs > 0) return waitMs;
    this.#handOverSurplus(copy, share);
    return claims.length > 0 ? this.#claim(copy, claims.slice(0, BATCH_OPS)) : undefined;
  }

  /**
   * The step of a stalled worker. It claims only the partitions that stay free, because all workers have stalled, or because
   * workers of older releases still count it in their shares.
   */
  #yield(copy: FollowedRange, workerCount: number, owners: Owners, hasHealthy: boolean): Promise<undefined> | number {
    const { count, rebalanceDelay } = this.#settings;
    const now = this.#worker.deps.clock.now();
    const indexes = this.#call.stalls.runnable(freePartitions(owners, count));
    this.#unbalancedAt = undefined;
    if (indexes.length === 0) {
      this.#freeSince = undefined;
      if (hasHealthy) this.#handOverSurplus(copy, Math.ceil(count / workerCount));
      return STALL_CHECK_MS;
    }
    this.#freeSince ??= now;
    const mayClaim = !hasHealthy || now - this.#freeSince >= YIELD_MS + rebalanceDelay;
    return mayClaim ? this.#claim(copy, indexes.slice(0, BATCH_OPS)) : STALL_CHECK_MS;
  }

  #handOverSurplus(copy: FollowedRange, share: number): void {
    const running = [...this.#owned.values()].filter(({ partition }) => !partition.signal.aborted);
    for (const surplus of running.slice(share)) void this.#handOver(surplus).then(() => copy.changes.notify());
  }

  /** Returns the workers that use this worker's `count`. */
  #workersIn(copy: FollowedRange): Workers {
    const { name, count } = this.#settings;
    const all = [...copy.keys.values()]
      .filter(({ key }) => key.startsWith(WORKERS, this.#prefix.length))
      .sort((a, b) => b.createRevision - a.createRevision)
      .flatMap((kv) => (kv.lease === undefined ? [] : { id: kv.lease, record: decodeWorker(kv.text()) }));
    const workers: Workers = new Map(all.flatMap(({ id, record }) => (record?.count === count ? [[id, record]] : [])));
    if (!workers.has(this.#worker.lease.id)) throw lost('the key of the worker was deleted');
    const oldest = all.at(-1)?.record?.count;
    if (!this.#isCountChecked && oldest !== count) {
      throw invalidArgument(
        `count is ${count}, but the running workers of ${JSON.stringify(name)} use ${JSON.stringify(oldest)}`,
      );
    }
    this.#isCountChecked = true;
    return workers;
  }

  /** Starts and ends partitions as their keys have changed, and returns the owner of each partition. */
  #takeOwners(copy: FollowedRange): Owners {
    const { lease } = this.#worker;
    const owners = new Map<number, LeaseId | undefined>();
    for (let index = 0; index < this.#settings.count; index += 1) {
      const kv = copy.keys.get(this.#keyOf(index));
      const known = this.#owned.get(index)?.partition;
      if (known !== undefined && known.token !== kv?.modRevision) {
        known.end('the partition was released');
        this.#owned.delete(index);
      }
      if (kv === undefined) continue;
      owners.set(index, kv.lease);
      if (kv.lease !== lease.id || this.#owned.has(index)) continue;
      this.#worker.deps.tokenMonitor.assigned(kv.modRevision);
      const onGone = (): void => partition.end('the partition was released');
      const partition = Object.assign(new Assignment(kv.key, kv.modRevision, this.#worker, onGone), { index });
      const running = runPartition(this.#worker, this.#call, partition, () => copy.changes.notify());
      this.#owned.set(index, { partition, running });
    }
    return owners;
  }

  async #handOver({ partition, running }: Owned): Promise<void> {
    const { deps, signal } = this.#worker;
    partition.windDown('the partition is moving to another worker');
    await waitAtMost(deps.clock, this.#settings.stopTimeout, running, signal);
    // A stopping worker waits for all its functions itself.
    if (!signal.aborted) partition.end('the partition was handed over');
  }

  // A failed comparison means that the local copy is outdated. The change that follows triggers the next step.

  async #release(copy: FollowedRange, partitions: readonly Partition[]): Promise<undefined> {
    const areOwned = partitions.map(({ index, token }) => cmp(this.#keyOf(index)).modRevision.equals(revision(token)));
    const deletes = partitions.map(({ index }) => del(this.#keyOf(index)));
    const result = await this.#worker.commit(
      this.#worker.deps
        .txn()
        .if(...areOwned)
        .then(...deletes),
    );
    if (result.ok) copy.expectWrite(result.revision);
  }

  async #claim(copy: FollowedRange, indexes: readonly number[]): Promise<undefined> {
    const { lease, deps } = this.#worker;
    const areUnchanged = indexes.map((index) => {
      const kv = copy.keys.get(this.#keyOf(index));
      return kv === undefined ? cmp(this.#keyOf(index)).absent() : cmp(kv.key).modRevision.equals(kv.modRevision);
    });
    const puts = indexes.map((index) => put(this.#keyOf(index), '', { lease }));
    const result = await this.#worker.commit(
      deps
        .txn()
        .if(...areUnchanged)
        .then(...puts),
    );
    if (result.ok) copy.expectWrite(result.revision);
  }

  /** Also removes `returning` from the worker's record, and updates `stalled`. */
  async #storeExpected(copy: FollowedRange, expected: number | undefined): Promise<undefined> {
    const { lease, deps } = this.#worker;
    const write = put(this.#workerKey, this.#encodeRecord({ expected }), { lease });
    const result = await this.#worker.commit(deps.txn().if(cmp(this.#workerKey).exists()).then(write));
    if (result.ok) copy.expectWrite(result.revision);
  }

  #encodeRecord(fields: Pick<WorkerRecord, 'expected' | 'returning'>): string {
    const stalled = this.#call.stalls.isStalled ? true : undefined;
    return encodeWorker({ name: this.#worker.deps.instance, count: this.#settings.count, stalled, ...fields });
  }

  #workerKeyOf(lease: LeaseId): string {
    return `${this.#prefix}${WORKERS}${lease}`;
  }

  #keyOf(index: number): string {
    return this.#keys[index] ?? '';
  }
}
