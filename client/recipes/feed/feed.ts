/** A watch with a durable cursor. The key `feed/NAME/cursor` also holds back the members' automatic compaction. */
import {
  type CursorRecord,
  cursorKey,
  feedLock,
  decodeCursor,
  encodeCursor,
  isCursor,
} from '../../../common/recipes/feed.ts';
import { traceWork } from '../../api/tracing.ts';
import { cmp, get, type Op, type Ownership, put, type Txn } from '../../api/txn.ts';
import type { Watch, WatchBatch } from '../../api/watch.ts';
import type { CallOptions } from '../../calls/caller.ts';
import { pause, waitAtMost, withLinkedSignal } from '../../calls/waiting.ts';
import { revision } from '../../core/ids.ts';
import { checkInteger, invalid } from '../../core/numbers.ts';
import { checkOptions } from '../../core/option-names.ts';
import { assertNotLost } from '../../core/outage-options.ts';
import { invalidArgument, isQuorateError, messageOf } from '../../core/quorate-error.ts';
import type { Grant } from '../locks/grant.ts';
import { onAbort } from '../../lib/on-abort.ts';
import { reportLateError } from '../supervision/late-errors.ts';
import type { Mutex } from '../locks/mutex.ts';
import {
  checkName,
  lost,
  runWorker,
  WORKER_OPTIONS,
  type Worker,
  type WorkerOptions,
  type WorkDeps,
} from '../workers/worker.ts';
import { canSplit, explainOversize, sizeOf, sliceBatch } from './batches.ts';
import { CursorCheck } from './cursor-check.ts';
import { checkedByCluster, recordFinished } from '../supervision/finished-work.ts';
import { withUnknownOutcome } from '../supervision/outcome.ts';
import { commitWithRetries, isTransient } from '../runtime/retry.ts';
import type { Traced } from '../supervision/callback-trace.ts';
import { POLICIES } from '../../core/callback-fate.ts';
import { reportCaught } from '../../lib/callback-observer.ts';
import { ownedGrant } from '../locks/grant-ownership.ts';
import { RestartBackoff } from '../supervision/restart-backoff.ts';
import type { Limits, Owned } from '../supervision/owned.ts';
import type { Task } from '../supervision/running-tasks.ts';
import { type StartedEnd, supervise, superviseWhenFree } from '../supervision/supervise.ts';
import { BatchSignals } from './batch-signals.ts';

/** Options of `client.feed`. */
export interface FeedOptions {
  /** The feed delivers the changes of the keys with this prefix. All consumers of a name must use the same prefix. */
  readonly prefix: string;
}

/** Options of `feed.consume`. */
export interface FeedConsumeOptions extends WorkerOptions {
  /**
   * The most entries or events in a batch. A single revision with more events is delivered whole, as its own batch.
   * Default: no limit. The consumer lowers the size if a function fails because its `batch.commit` is too large.
   */
  readonly batchSize?: number;
  /**
   * If the function or sink throws, logs the error, leaves the feed to the other consumers, and joins them again after a
   * backoff of 1 to 30 s. Default: false, so `consume` rejects.
   */
  readonly restart?: boolean | undefined;
}

/** The lock of a feed's active consumer. Its `signal` aborts if the lock is lost. */
export type FeedLock = Pick<Grant, 'token' | 'signal' | 'assertHeld'>;

/** A feed's name in a sink, and its consumer's lock. The fencing helpers take it as their claim. */
export interface FeedClaim {
  readonly name: string;
  readonly grant: FeedLock;
}

/**
 * A batch of a feed. A snapshot is `resync` (discard your copy), any number of `initial` pages, and `synced`. After it,
 * each `events` batch has whole revisions.
 */
export type FeedBatch = WatchBatch & {
  /** The consumer's lock, with its fencing `token`. */
  readonly grant: FeedLock;
  /** Aborts when the lock is lost, after which another consumer may get the batch, and when the function has failed. */
  readonly signal: AbortSignal;
  /**
   * Aborts with `signal`, and when the consumer is stopped. To leave the batch to the next consumer, call
   * `batch.stopSignal.throwIfAborted()`. After any other use, also in an earlier batch, a batch that returns after a stop
   * is delivered again, unless it has called `commit`.
   */
  readonly stopSignal: AbortSignal;
  /**
   * Stores the cursor after this batch now, in one transaction with `ops`, instead of when the function returns. Rejects
   * with FENCED or GRANT_LOST if another consumer may be active, and then nothing is written. If a function fails
   * because `ops` add to a full queue, the consumer waits for room and delivers the batch again.
   *
   * In a sink, the call only validates `ops`, which take effect after `store` has resolved. If the consumer fails between
   * the sink's commit and `ops`, the feed continues with a snapshot.
   */
  commit(...ops: readonly Op<unknown>[]): Promise<void>;
};

/** A destination that stores the cursor together with the effects of each batch, so that they happen exactly once. */
export interface FeedSink {
  /** Fences off the earlier consumers, then returns the stored cursor, or 0 if there is none. */
  load(claim: FeedClaim): Promise<number>;
  /**
   * Stores `cursor` and applies `batch` in one fenced transaction. There is no batch while the prefix is quiet. If it
   * rejects with GRANT_LOST, the consumer starts again at the cursor that `load` returns. After three such restarts
   * without progress, `consume` rejects with the next error.
   */
  store(claim: FeedClaim, cursor: number, batch: FeedBatch | undefined): Promise<void>;
}

interface FeedSpec extends FeedOptions {
  readonly name: string;
  /** The name of the feed in a sink. It includes the client's namespace. */
  readonly sinkName: string;
  readonly cursorCheck: CursorCheck;
}

interface ConsumerSpec extends FeedSpec {
  /** Describes the feed in messages, and identifies it among the client's callbacks. */
  readonly label: string;
  readonly batchSize: number;
  readonly limits: Limits;
}

type Ops = readonly Op<unknown>[];
type Destination = FeedSink | ((batch: FeedBatch) => unknown);

const QUEUE_FULL_PAUSE_MS = 1_000;
/** How often the cursor of a quiet prefix advances. */
const PROGRESS_MS = 5_000;
/** The most restarts that a sink may request while its cursor does not advance. */
const SINK_RESTARTS_MAX = 3;

/** The restarts that the sink has requested since its cursor last advanced. */
interface Restarts {
  count: number;
}

/** Carries an error of a feed's function or sink past `runWorker`, which could take it for the loss of its lease. */
class FunctionFailure extends Error {}

/** An outage or a nested loss has failed the function or sink. The consumer keeps its lock, and resumes at the stored cursor. */
class Interruption extends Error {}

/** Delivers every change under a prefix to one consumer at a time, and resumes where the last consumer stopped. */
export class Feed {
  readonly #deps: WorkDeps;
  readonly #feed: FeedSpec;
  readonly #lock: () => Mutex;

  /** @internal */
  constructor(deps: WorkDeps, names: Pick<FeedSpec, 'name' | 'sinkName'>, lock: () => Mutex, options: FeedOptions) {
    checkName('the name of a feed', names.name);
    checkOptions('client.feed', options, { prefix: true });
    if (typeof options?.prefix !== 'string') throw invalid('the prefix of a feed must be a string', options?.prefix);
    this.#deps = deps;
    this.#feed = { ...names, prefix: options.prefix, cursorCheck: new CursorCheck(cursorKey(names.name)) };
    this.#lock = lock;
  }

  /**
   * Waits until this consumer is the active one, and passes it one batch at a time. A function gets each batch at least
   * once, and a sink exactly once. Resolves when `signal` or `close` has stopped the consumer.
   *
   * @throws Without `restart`, the error of the function or sink. Also INVALID_ARGUMENT if the cursor has another prefix,
   * or UNSUPPORTED on etcd.
   * @example
   * ```ts
   * await client.feed('search', { prefix: 'products/' }).consume(async (batch) => {
   *   if (batch.kind === 'events') await index(batch.events);
   * });
   * ```
   */
  async consume(
    destination: FeedSink | ((batch: FeedBatch) => unknown),
    options: FeedConsumeOptions = {},
  ): Promise<void> {
    if (typeof destination !== 'function' && typeof destination?.store !== 'function')
      throw invalid('the argument of feed.consume must be a function or a FeedSink', destination);
    checkOptions('feed.consume', options, { ...WORKER_OPTIONS, batchSize: true, restart: true });
    if (options.batchSize !== undefined) checkInteger('batchSize', options.batchSize, 1);
    const label = `the feed ${JSON.stringify(this.#feed.name)}`;
    const { batchSize = Infinity, progressTimeout, stopTimeout, signal } = options;
    const feed = { ...this.#feed, label, batchSize, limits: { progressTimeout, stopTimeout } };
    const { clock, logger, tasks, reports } = this.#deps;
    const backoff = new RestartBackoff();
    for (;;) {
      const startedAt = clock.now();
      try {
        return await this.#runConsumer(feed, destination, options, backoff);
      } catch (error) {
        if (!(error instanceof FunctionFailure)) throw error;
        const { cause } = error;
        const ms = backoff.nextMs(cause);
        if (options.restart !== true || ms === Infinity) throw withUnknownOutcome(cause);
        const source = `the consumer of ${label}`;
        reportCaught(logger, source, cause);
        const failure = { error: cause, durationMs: clock.now() - startedAt, delayMs: ms };
        reports?.add({ kind: 'feed-failed', name: feedLock(feed.name), token: 0, ...failure });
        logger.error(`${source} failed, and restarts after a backoff of ${ms} ms: ${messageOf(cause)}`, cause);
        await withLinkedSignal([signal, tasks.stopSignal], (stop) => pause(clock, ms, stop).catch(() => undefined));
        if (signal?.aborted === true || tasks.stopSignal.aborted) return;
      }
    }
  }

  async #runConsumer(
    feed: ConsumerSpec,
    destination: Destination,
    options: FeedConsumeOptions,
    backoff: RestartBackoff,
  ): Promise<void> {
    const { clock, tasks } = this.#deps;
    const { label } = feed;
    const spec = { ...options, name: `the consumer of ${label}` };
    const restarts = { count: 0 };
    await runWorker(this.#deps, spec, async (worker) => {
      await tasks.unfinished.outlastStalled(this.#deps, label, () => ({ signal: worker.signal }));
      await feed.cursorCheck.resetIfLost(worker);
      // The revocation of the lease releases the lock.
      const grant = await worker.outlastAlarms(() =>
        this.#lock().acquire({ lease: worker.lease, signal: worker.signal, metadata: this.#deps.instance }),
      );
      onAbort(grant.signal, () => worker.end(grant.signal.reason));
      const activeSince = clock.now();
      const consuming = worker.spawn(new FeedConsumer(worker, grant, feed, destination, restarts).run());
      // Only a stop limits the wait. After a lost lock, the next batch must not start while the function still runs.
      await waitAtMost(clock, Infinity, consuming, worker.stopSignal);
      backoff.ranFor(clock.now() - activeSince);
      await worker.drain(options.stopTimeout ?? POLICIES.batch.stopTimeout, [consuming]);
    });
  }
}

/** Returns the last revision that is completely processed after `batch`, or 0 during a snapshot. */
function cursorAfter(batch: WatchBatch): number {
  return batch.kind === 'synced' || batch.kind === 'events' ? batch.revision : 0;
}

class FeedConsumer {
  readonly #worker: Worker;
  readonly #grant: Grant;
  readonly #feed: ConsumerSpec;
  readonly #destination: Destination;
  readonly #restarts: Restarts;
  readonly #key: string;
  #signals: BatchSignals;
  /** The modRevision of the cursor's key, or 0 if it does not exist. */
  #storedAt = 0;
  /** The last revision that is completely processed, or 0 during a snapshot. */
  #cursor = 0;
  /** The cluster that the cursor was loaded from. A late write of the cursor must not name its successor. */
  #clusterId: bigint | undefined;
  #batchSize: number;
  /** The excused errors under this lease since the cursor last advanced. */
  #interruptions = 0;
  /** The last error of `batch.commit`, if a smaller batch or a later attempt may succeed. */
  #refusal: Error | undefined;

  constructor(worker: Worker, grant: Grant, feed: ConsumerSpec, destination: Destination, restarts: Restarts) {
    this.#worker = worker;
    this.#grant = grant;
    this.#feed = feed;
    this.#destination = destination;
    this.#restarts = restarts;
    this.#batchSize = feed.batchSize;
    this.#key = cursorKey(feed.name);
    this.#signals = new BatchSignals(grant.signal, worker.signal);
  }

  async run(): Promise<void> {
    const { deps, signal } = this.#worker;
    const range = { prefix: this.#feed.prefix };
    for (;;) {
      try {
        this.#cursor = await this.#load();
        if (this.#cursor > 0) await this.#read(deps.watch(range, { from: revision(this.#cursor + 1), signal }), false);
        if (signal.aborted) return;
        await this.#deliver({ kind: 'resync', revision: revision(this.#cursor) });
        return await this.#read(deps.watch(range, { initial: true, signal }), true);
      } catch (error) {
        if (!(error instanceof Interruption) || signal.aborted) throw error;
        this.#worker.warn('the consumer resumes at its cursor after an outage or a lost lock', error.cause);
        await this.#feed.cursorCheck.resetIfLost(this.#worker);
      }
    }
  }

  /** Describes the consumer's lock to `supervise`. After a stall or a loss, the consumer waits for its callback. */
  #owned(): Owned & { readonly task: Task } {
    const worker = this.#worker;
    const grant = this.#grant;
    const { label } = this.#feed;
    return {
      ...ownedGrant(worker.deps, grant),
      task: { isRecorded: true },
      handle: this.#signals,
      progressHandle: grant,
      waitSignal: worker.signal,
      name: label,
      describe: () => label,
      excuses: this.#interruptions,
      causeOf: () => (grant.state === 'lost' ? 'loss' : undefined),
      needsRestart: () => !worker.stopSignal.aborted,
      observe: (listener) => {
        const forgets = [grant.observe(listener), onAbort(worker.signal, () => listener('stop'))];
        return () => forgets.forEach((forget) => forget());
      },
      abortSignals: () => {
        this.#signals.abortAfterFailure();
        this.#signals = new BatchSignals(grant.signal, worker.signal);
      },
    };
  }

  async #load(): Promise<number> {
    const { name, prefix } = this.#feed;
    const { history } = this.#worker.deps;
    const kv = await this.#worker.send((options) => this.#worker.deps.kv.get(this.#key, options));
    this.#clusterId = history.clusterId;
    this.#storedAt = kv?.modRevision ?? 0;
    // The feed is new, or an operator has reset it. A cursor in the sink does not count then.
    if (kv === null) return 0;
    const stored = decodeCursor(kv.text());
    if (stored?.prefix !== prefix) {
      throw invalidArgument(
        `the feed ${JSON.stringify(name)} follows the prefix ${JSON.stringify(stored?.prefix)}, not ${JSON.stringify(prefix)}: reset it, or use another name`,
      );
    }
    const cursor = await this.#resumePoint(stored);
    const isFromOtherCluster = stored.cluster !== undefined && stored.cluster !== this.#clusterId?.toString(16);
    const isFromReplacedHistory = kv.modRevision <= history.replacedAt;
    if (isFromOtherCluster || isFromReplacedHistory) {
      this.#worker.warn('a snapshot follows, because the cursor is from before a recovery of the cluster');
      await this.#discardCursor();
      return 0;
    }
    if (stored.cluster === undefined) await this.#writeCursor(this.#encode(stored), []);
    return cursor;
  }

  /** Makes the next consumer start with a snapshot too, in case this one fails after its copy was discarded. */
  #discardCursor(): Promise<void> {
    return this.#writeCursor(this.#encode({ revision: 0, synced: false }), []);
  }

  async #resumePoint(stored: CursorRecord): Promise<number> {
    const { sinkName } = this.#feed;
    const sink = this.#destination;
    if (typeof sink === 'function') return stored.synced ? stored.revision : 0;
    const cursor = await this.#run((task) =>
      this.#worker.call(() => sink.load({ name: sinkName, grant: this.#grant }), task),
    );
    if (stored.pending !== undefined && cursor >= stored.pending) {
      this.#worker.warn(`a snapshot follows, because the sink stored revision ${cursor} without its batch.commit`);
      return 0;
    }
    // A database failover during a snapshot can bring back a cursor from before a reset of the feed.
    return stored.synced || cursor === stored.revision ? cursor : 0;
  }

  /** Delivers the batches of `watch`. Unless the watch brings its own snapshots, it returns when one is needed. */
  async #read(watch: Watch, hasSnapshots: boolean): Promise<void> {
    const { deps, signal } = this.#worker;
    watch.onResumed(() => void this.#worker.spawn(this.#assertNoRollback()));
    const tick = (): void => {
      watch.requestProgress();
      timer = deps.clock.setTimer(tick, PROGRESS_MS);
    };
    let timer = deps.clock.setTimer(tick, PROGRESS_MS);
    // A function that never returns must not keep the process alive through this timer.
    const forget = onAbort(signal, () => timer.cancel());
    try {
      for await (const batch of watch) {
        if (signal.aborted) return;
        if (batch.kind === 'resync') {
          this.#worker.warn(
            'a snapshot follows, because the history that the consumer needs was compacted or replaced',
          );
          if (!hasSnapshots) return;
        }
        if (batch.kind === 'initial')
          await this.#deliverInParts({ ...batch, entries: batch.entries.filter((kv) => !isCursor(kv)) });
        else if (batch.kind !== 'events') await this.#deliver(batch);
        else await this.#deliverEvents(batch);
      }
    } finally {
      forget();
      timer.cancel();
    }
  }

  async #assertNoRollback(): Promise<void> {
    if (await this.#feed.cursorCheck.resetIfLost(this.#worker)) throw lost('the feed was reset');
  }

  async #deliverEvents(batch: Extract<WatchBatch, { kind: 'events' }>): Promise<void> {
    const events = batch.events.filter((event) => event.kind !== 'put' || !isCursor(event.kv));
    // A batch without events reports progress. One new revision is no progress: it is the last write of the cursor.
    const isProgress = batch.events.length === 0 && batch.revision > this.#cursor + 1;
    if (events.length > 0 || isProgress) await this.#deliverInParts({ ...batch, events });
  }

  async #deliverInParts(batch: WatchBatch): Promise<void> {
    const worker = this.#worker;
    let start = 0;
    let sizeMax = this.#batchSize;
    do {
      const part = sliceBatch(batch, start, sizeMax);
      const size = sizeOf(part);
      try {
        await this.#deliver(part);
        start += size;
      } catch (error) {
        const isRefused = error instanceof FunctionFailure && this.#refusal && error.cause === this.#refusal;
        // A sink must not get events twice, and may have committed before it called `batch.commit`.
        if (!isRefused || typeof this.#destination !== 'function') throw error;
        sizeMax = Math.max(1, Math.ceil(size / 2));
        if (isQuorateError(this.#refusal, 'QUEUE_FULL')) {
          worker.warn(`batch.commit waits for room in a queue: ${this.#refusal.message}`);
          await pause(worker.deps.clock, QUEUE_FULL_PAUSE_MS, worker.signal);
        } else if (canSplit(part)) {
          this.#batchSize = sizeMax;
          worker.warn(`batch.commit is too large for ${size} changes: retrying with batchSize ${sizeMax}`);
        } else throw error;
      }
    } while (start < sizeOf(batch) && !this.#worker.signal.aborted);
  }

  async #deliver(batch: WatchBatch): Promise<void> {
    if (batch.kind === 'resync' && this.#cursor > 0) await this.#discardCursor();
    const grant = this.#grant;
    const destination = this.#destination;
    const { name, sinkName } = this.#feed;
    const cursor = cursorAfter(batch);
    const isSink = typeof destination !== 'function';
    let accepted: { readonly ops: Ops; readonly done: Promise<void> } | undefined;
    let isOver = false;
    const commit = async (...ops: Ops): Promise<void> => {
      if (isOver || accepted !== undefined) throw invalidArgument('the batch is already committed');
      accepted = { ops, done: isSink ? this.#prepare(batch, ops) : this.#commit(batch, ops) };
      await accepted.done.catch((error: unknown) => {
        accepted = undefined;
        this.#refusal = isQuorateError(error, 'QUEUE_FULL') ? error : explainOversize(error, batch);
        throw this.#refusal ?? error;
      });
    };
    const owner = { grant, commit, signal: this.#signals.signal, stopSignal: this.#signals.stopSignal };
    const given = batch.kind === 'events' && batch.events.length === 0 ? undefined : { ...batch, ...owner };
    const hasCallback = isSink || given !== undefined;
    const traced = hasCallback ? (): Traced => ({ target: 'batch', name, handle: grant }) : undefined;
    let hasUsedStop = false;
    const run = async (): Promise<void> => {
      await (isSink ? destination.store({ name: sinkName, grant }, cursor, given) : given && destination(given));
      // Only the first reaction to the return can tell whether the callback has ended before its stop.
      hasUsedStop = this.#signals.hasUsedStop;
    };
    const call = (task: Task): Promise<void> | undefined => (hasCallback ? this.#worker.call(run, task) : undefined);
    await this.#run(call, { traced, hasUsedStop: () => hasUsedStop, hasCommitted: () => accepted !== undefined });
    if (cursor > 0) {
      this.#restarts.count = 0;
      this.#interruptions = 0;
    }
    isOver = true;
    if (accepted === undefined) await this.#record(batch, []);
    else if (isSink) {
      const { ops, done } = accepted;
      const owned = { ...this.#owned(), hasCommitted: () => true };
      const record = (): Promise<void> =>
        this.#worker.call(() => done.then(() => this.#record(batch, ops)), owned.task);
      this.#resultOf(await supervise(owned, POLICIES.batch, { stopTimeout: this.#feed.limits.stopTimeout }, record));
    }
    this.#cursor = cursor;
    if (batch.kind === 'events') traceWork('feed.events', name, batch.events.length);
    if (batch.kind === 'synced') traceWork('feed.snapshots', name, 1);
  }

  async #run<Result>(
    callback: (task: Task) => Promise<Result> | Result,
    batch?: Pick<Owned, 'traced' | 'hasUsedStop' | 'hasCommitted'>,
  ): Promise<Result> {
    const { signal } = this.#worker;
    const mayStart = (): boolean => {
      if (signal.aborted) return false;
      assertNotLost(this.#grant);
      return true;
    };
    const owned = { ...this.#owned(), ...batch, mayStart };
    const end = await superviseWhenFree(owned, POLICIES.batch, this.#feed.limits, () => callback(owned.task));
    if (end.fate === 'unstarted') throw signal.reason;
    return this.#resultOf(end);
  }

  /** An error of the function or the sink ends `consume`, except for those that restart the consumer. */
  #resultOf<Result>(end: StartedEnd<Result>): Result {
    if (end.fate === 'done') return end.result;
    if (end.fate === 'stalled' || end.fate === 'overrun') throw end.error;
    const { fate, error, causes } = end;
    if (fate === 'excused') {
      this.#interruptions += 1;
      throw new Interruption('the function or sink of a feed was interrupted', { cause: error });
    }
    if (fate === 'interrupted' && !causes.includes('outage'))
      reportLateError(this.#worker.deps.logger, 'a feed consumer that has lost its lock', error);
    this.#grant.assertHeld();
    // LEASE_AT_RISK may be about this lock, if a renewal has followed it.
    if (isQuorateError(error, 'LEASE_AT_RISK')) throw error;
    const isRestart = typeof this.#destination !== 'function' && isQuorateError(error, 'GRANT_LOST');
    if (isRestart) {
      this.#restarts.count += 1;
      if (this.#restarts.count <= SINK_RESTARTS_MAX) throw error;
    }
    throw new FunctionFailure('the function or sink of a feed has failed', { cause: error });
  }

  /** Validates the `batch.commit` of a sink, and records it as pending, so that the next consumer detects its loss. */
  async #prepare(batch: WatchBatch, ops: Ops): Promise<void> {
    const synced = this.#cursor > 0;
    const pending = ops.length > 0 && cursorAfter(batch) > 0 ? batch.revision : undefined;
    const text = this.#encode({ revision: synced ? this.#cursor : batch.revision, synced, pending });
    // Members check the size and permissions of a branch even if its condition is false, as this one always is.
    const dryRun = this.#worker.deps.txn().require(this.#grant).if(cmp(this.#key).version.lessThan(0));
    await this.#send(dryRun.then(put(this.#key, text), ...ops));
    if (pending !== undefined) await this.#writeCursor(text, []);
  }

  /** Stores the cursor of a finished batch. Only the old lock proves that no other consumer has begun to repeat the batch. */
  #record(batch: WatchBatch, ops: Ops): Promise<void> {
    const { deps, lease } = this.#worker;
    const recordLate = async (): Promise<void> => {
      const txn = this.#guarded(checkedByCluster(this.#grant)).then(put(this.#key, this.#textAfter(batch)), ...ops);
      await commitWithRetries(deps, { retryIf: isTransient }, txn);
    };
    return recordFinished(lease, () => this.#commit(batch, ops), recordLate);
  }

  #textAfter(batch: WatchBatch): string {
    return this.#encode({ revision: batch.kind === 'resync' ? 0 : batch.revision, synced: cursorAfter(batch) > 0 });
  }

  #encode(position: Omit<CursorRecord, 'prefix' | 'cluster'>): string {
    return encodeCursor({ ...position, prefix: this.#feed.prefix, cluster: this.#clusterId?.toString(16) });
  }

  #guarded(lock: Ownership): Txn {
    const isUnchanged = cmp(this.#key).modRevision.equals(revision(this.#storedAt));
    return this.#worker.deps.txn().require(lock).if(isUnchanged);
  }

  async #commit(batch: WatchBatch, ops: Ops): Promise<void> {
    const { name } = this.#feed;
    const cursor = cursorAfter(batch);
    await this.#writeCursor(this.#textAfter(batch), ops);
    if (cursor > 0) traceWork('feed.lag', name, Math.max(0, this.#storedAt - 1 - cursor));
  }

  async #writeCursor(text: string, ops: Ops): Promise<void> {
    const worker = this.#worker;
    const guarded = this.#guarded(this.#grant);
    const result = await this.#send(guarded.then(put(this.#key, text), ...ops).else(get(this.#key)));
    // The key may have this text from an attempt with an unknown outcome.
    const stored = result.ok ? undefined : result.results[0];
    if (!result.ok && stored?.text() !== text) {
      const reset = lost('the feed was reset');
      worker.end(reset);
      throw reset;
    }
    this.#storedAt = stored?.modRevision ?? result.revision;
    this.#feed.cursorCheck.wrote({ text, modRevision: this.#storedAt, clusterId: this.#clusterId });
  }

  /** Commits a transaction that requires the lock, and restarts the consumer if the lock is lost. */
  async #send<Result>(txn: { commit(options: CallOptions): Promise<Result> }): Promise<Result> {
    const worker = this.#worker;
    try {
      return await worker.commit(txn, this.#grant.signal);
    } catch (error) {
      if (isQuorateError(error, 'FENCED') || isQuorateError(error, 'GRANT_LOST')) worker.end(lost(error.detail));
      throw error;
    }
  }
}
