/**
 * Shares the items of a partition set or work set among workers. There is no coordinator: each worker follows the set's keys,
 * which are on the workers' leases, and releases or claims items until it has its share.
 */
import { encodeWorker, type WorkerRecord } from '../../../../common/recipes/sets.ts';
import { traceWork } from '../../../api/tracing.ts';
import { del, put } from '../../../api/txn.ts';
import { ChangeSignal } from '../../../calls/change-signal.ts';
import { invalidArgument } from '../../../core/quorate-error.ts';
import { RangeMirror } from '../../runtime/range-mirror.ts';
import { lost, runWorker, type WorkDeps, type Worker, type WorkerOptions } from '../../workers/worker.ts';
import { Balancer } from './balancer.ts';
import { Blame } from './blame.ts';
import { Departures } from './departures.ts';
import { inheritExpected, stableAfterMs, type Workers } from './expected-workers.ts';
import { HungCallbacks } from './hung-callbacks.ts';
import type { ItemSource, SetSpec } from './item-source.ts';
import { OwnedItems } from './owned-items.ts';
import { SetBoard } from './set-board.ts';
import { ownerKey, workerKey } from './set-keys.ts';
import { SetWriter } from './set-writer.ts';
import { isReserving, WorkerHistory } from './worker-history.ts';

/** How often a worker that is blamed, or has hung callbacks, checks whether that has ended. */
const BLAME_CHECK_MS = 1_000;

/** The state that outlasts the leases of one call of `run`. */
interface SetCall {
  readonly spec: SetSpec;
  readonly history: WorkerHistory;
  readonly blame: Blame;
  readonly hung: HungCallbacks;
}

/** The time until the next step, if that step is due even without a change. */
type Wait = number | undefined;

/** Joins a set as a worker. Resolves when `options.signal` or the client's `close` has stopped the worker. */
export async function runSetWorker(deps: WorkDeps, spec: SetSpec, options: WorkerOptions): Promise<void> {
  const history = new WorkerHistory();
  const blame = new Blame();
  let isRunning = true;
  const call = { spec, history, blame, hung: new HungCallbacks(deps, spec, () => isRunning && blame.isSuspect) };
  try {
    await runWorker(deps, { ...options, name: `the worker of ${spec.label}`, takesOverKeys: true }, (worker) =>
      new SetWorker(worker, call).run().finally(() => history.addLostLease(worker.lease)),
    );
  } finally {
    isRunning = false;
  }
}

class SetWorker {
  readonly #worker: Worker;
  readonly #call: SetCall;
  readonly #changes: ChangeSignal;
  readonly #board: SetBoard;
  readonly #copy: RangeMirror;
  readonly #writer: SetWriter;
  readonly #balancer: Balancer;
  /** The items whose value has changed since the last step. */
  readonly #changedValues = new Set<string>();
  /** The partitions that this worker cannot take. */
  #hungPartitions: ReadonlySet<string> = new Set();
  #isAgreementChecked = false;
  /** The workers of the last step, their lease IDs, and the time of the last join or leave. */
  #membership: { readonly workers?: Workers; readonly ids: string; readonly changedAt: number } = {
    ids: '',
    changedAt: 0,
  };
  /** A TTL after this worker has joined. It then stops waiting for other workers to return from an outage. */
  #reservedUntil = 0;
  #departures: Departures | undefined;

  constructor(worker: Worker, call: SetCall) {
    const { spec } = call;
    this.#worker = worker;
    this.#call = call;
    this.#changes = new ChangeSignal(worker.deps.clock);
    this.#board = new SetBoard(spec);
    this.#copy = new RangeMirror((key) => this.#board.keyChanged(key));
    this.#writer = new SetWriter(worker, spec.prefix, this.#copy, this.#board, () => this.#changes.notify());
    this.#balancer = new Balancer(worker.lease.id, this.#board, spec, (id) => this.#canRun(id));
  }

  async run(): Promise<void> {
    const worker = this.#worker;
    const { lease, deps } = worker;
    const { spec, history, blame } = this.#call;
    const { prefix } = spec;
    const notify = (): void => this.#changes.notify();
    history.recoverAfter(worker, prefix);
    blame.startLease();
    const { lostLeases } = history;
    const returning = lostLeases.length > 0 ? true : undefined;
    const record = encodeWorker({ ...this.#fixedFields, stalled: history.wasBlamed, returning });
    // One transaction replaces the worker's key, so that the shares of the other workers do not change.
    const deletes = lostLeases.map((id) => del(workerKey(prefix, id)));
    await worker.commit(deps.txn().then(put(workerKey(prefix, lease.id), record, { lease }), ...deletes));
    this.#reservedUntil = deps.clock.now() + lease.ttlMs;
    worker.keepCurrent({ prefix }, this.#copy, notify);
    const source = spec.open(worker, (id) => this.#changedValues.add(id), notify);
    const owned = new OwnedItems({ ...this.#call, worker, source }, this.#board, notify);
    const step = async (): Promise<Wait> => {
      if (!this.#copy.isCurrent || !source.isKnown) return undefined;
      this.#follow(source, owned);
      const waitMs = await this.#step(source, owned);
      return Math.min(waitMs ?? Infinity, Math.max(0, this.#board.expiresAt - deps.clock.now()));
    };
    await worker.spawn(worker.repeat(this.#changes, step));
    await owned.stopAll();
    traceWork('partitions.owned', spec.metricName, 0);
  }

  /** Starts and ends items as their keys have changed. */
  #follow(source: ItemSource, owned: OwnedItems): void {
    const board = this.#board;
    const { spec, blame, hung, history } = this.#call;
    const { lease, deps } = this.#worker;
    const now = deps.clock.now();
    for (const id of this.#changedValues) board.itemChanged(id);
    const changed = board.update(this.#copy.keys, source, now);
    this.#checkOwnRecord();
    for (const id of this.#changedValues) owned.restart(id);
    this.#changedValues.clear();
    for (const id of changed) {
      blame.observe(id, board.entry(id));
      this.#balancer.follow(id, owned.follow(id), now);
      history.follow(id, board.entry(id));
    }
    const { workers, total } = board;
    const evenShare = Math.floor((total.healthy + total.failing) / workers.size);
    const isOtherHealthy = board.isOtherHealthy(lease.id);
    const wasSuspect = blame.isSuspect;
    const { partitions } = hung;
    blame.update({ owned: board.loadOf(lease.id).healthy, evenShare, isOtherHealthy, hung: partitions }, now);
    this.#hungPartitions = new Set(partitions);
    const mayAllMove = workers !== this.#membership.workers || blame.isSuspect !== wasSuspect;
    owned.moveFailing(mayAllMove ? owned.runs.keys() : changed);
    const ids = [...workers.keys()].join();
    this.#membership = { workers, ids, changedAt: ids === this.#membership.ids ? this.#membership.changedAt : now };
    traceWork('partitions.owned', spec.metricName, owned.runs.size);
  }

  #checkOwnRecord(): void {
    const { workers, oldest } = this.#board;
    const { fields, prefix } = this.#call.spec;
    if (!workers.has(this.#worker.lease.id)) throw lost('the key of the worker was deleted');
    const option = fields.count === undefined ? 'prefix' : 'count';
    if (!this.#isAgreementChecked && oldest?.[option] !== fields[option]) {
      const [own, name, theirs] = [fields[option], prefix.split('/')[1], oldest?.[option]].map((one) =>
        JSON.stringify(one),
      );
      throw invalidArgument(`${option} is ${own}, but the running workers of ${name} use ${theirs}`);
    }
    this.#isAgreementChecked = true;
  }

  /** Makes one write of each kind, so that a stream of failures holds up no claim or release. */
  async #step(source: ItemSource, owned: OwnedItems): Promise<Wait> {
    const writer = this.#writer;
    const { expected, returning } = this.#board.workers.get(this.#worker.lease.id) ?? {};
    if (await this.#storeRecord(source, { expected, returning })) return undefined;
    const waitMs = await this.#balance(source, owned);
    // The other workers must learn of a failure before they see its item free.
    const isStoring = await writer.failures(owned.unstoredFailures());
    await writer.release(owned.ended(false, isStoring));
    await writer.claim(owned.ended(true, isStoring).map(({ id }) => id));
    return waitMs;
  }

  /** Moves toward the worker's share, with at most one write. */
  async #balance(source: ItemSource, owned: OwnedItems): Promise<Wait> {
    const { workers } = this.#board;
    const { lease, deps } = this.#worker;
    const { history, blame } = this.#call;
    const { expected, returning } = workers.get(lease.id) ?? {};
    const reservedMs = isReserving(workers) ? this.#reservedUntil - deps.clock.now() : 0;
    if (returning === true) return this.#recover(source, reservedMs);
    if (reservedMs > 0) return reservedMs;
    this.#departures?.close();
    history.endRecovery();
    history.owned = owned.runs;
    history.workerCount = workers.size;
    history.revision = this.#copy.revision;
    history.expected = expected;
    const next = this.#nextExpected(expected);
    if (await this.#storeRecord(source, { expected: next.expected })) return undefined;
    const { claims, keep, waitMs } = this.#balancer.decide(deps.clock.now());
    owned.keepOnly(keep, (id) => this.#balancer.isPinned(id));
    if (await this.#writer.claim(claims)) return undefined;
    const isWatchingBlame = blame.isBlamed || this.#hungPartitions.size > 0;
    return Math.min(waitMs, next.waitMs, isWatchingBlame ? BLAME_CHECK_MS : Infinity);
  }

  /** Claims the items of the lost lease, and waits for the other workers if this one is the first to return. */
  async #recover(source: ItemSource, reservedMs: number): Promise<Wait> {
    const board = this.#board;
    const { spec, history } = this.#call;
    const ids = history.nextReclaims((id) => this.#canRun(id));
    if (ids.length > 0) {
      await this.#writer.claim(ids);
      return undefined;
    }
    history.revokeLostLeases();
    if (reservedMs > 0 && history.awaitsOthers(this.#worker.lease.id, board.workers)) {
      // The items of a stopped worker wait for its replacement.
      if (spec.rebalanceDelay > 0) return reservedMs;
      const { revision } = this.#copy;
      this.#departures ??= new Departures(this.#worker, {
        prefix: spec.prefix,
        ownerKeys: board.ids().map((id) => ownerKey(spec.prefix, id)),
        // A restored cluster can be behind the revision that the worker saw last.
        after: Math.min(history.revision ?? revision, revision),
        onChange: () => this.#changes.notify(),
      });
      if (!this.#departures.endsReservation(this.#copy)) return reservedMs;
    }
    await this.#storeRecord(source, { expected: this.#nextExpected(undefined).expected });
    return undefined;
  }

  /** Returns the expected number of workers to store, and the time until it may change. */
  #nextExpected(stored: number | undefined): { readonly expected: number | undefined; readonly waitMs: number } {
    const board = this.#board;
    const { workers, total } = board;
    const { spec, history } = this.#call;
    if (spec.rebalanceDelay === 0) return { expected: undefined, waitMs: Infinity };
    if (stored === undefined) {
      const expected = inheritExpected(workers, board.ownedCounts(), total.healthy + total.failing, history.expected);
      return { expected, waitMs: Infinity };
    }
    const stableAt = this.#membership.changedAt + stableAfterMs(stored, workers.size, spec.rebalanceDelay);
    const waitMs = stableAt - this.#worker.deps.clock.now();
    return waitMs > 0 ? { expected: stored, waitMs } : { expected: workers.size, waitMs: Infinity };
  }

  /** Writes the worker's record if it differs from the stored one. Resolves like the methods of `SetWriter`. */
  async #storeRecord({ problem }: ItemSource, fields: Pick<WorkerRecord, 'expected' | 'returning'>): Promise<boolean> {
    const { workers } = this.#board;
    const { history, blame } = this.#call;
    history.wasBlamed = blame.isBlamed ? true : undefined;
    const hung = this.#hungPartitions.size > 0 ? [...this.#hungPartitions] : undefined;
    const text = encodeWorker({
      ...this.#fixedFields,
      ...fields,
      quota: blame.quota,
      hung,
      stalled: history.wasBlamed,
      problem,
    });
    const stored = workers.get(this.#worker.lease.id);
    return stored !== undefined && text !== encodeWorker(stored) && (await this.#writer.record(text));
  }

  get #fixedFields(): WorkerRecord {
    return { name: this.#worker.deps.instance, ...this.#call.spec.fields };
  }

  #canRun(id: string): boolean {
    return !this.#hungPartitions.has(id) && !(this.#call.hung.isRefused(id) && this.#board.entry(id).isFailing);
  }
}
