import { ownCopy } from '../common/own-copy.ts';
import type { Admin } from './admin/admin.ts';
import type { CallerStats, CallOptions, ClientState } from './calls/caller.ts';
import { ExpiringWrites } from './calls/expiring-writes.ts';
import type { GrantNotices } from './calls/session/grant-notices.ts';
import { type ObserveOptions, ObserveStream } from './calls/stream/observe-stream.ts';
import type { RangeChunk } from './calls/stream/range-stream.ts';
import type { WatchStart } from './calls/watch-starts.ts';
import type { CronJob } from './recipes/cron/run.ts';
import type { Schedule } from './recipes/cron/schedule.ts';
import { Schedules } from './recipes/cron/schedules.ts';
import type { CronOptions, IntervalCronOptions } from './recipes/cron/spec.ts';
import type { DroppedCalls } from './calls/dropped-calls.ts';
import type { Admission } from './recipes/runtime/admission.ts';
import { BackgroundReleases } from './recipes/locks/background-releases.ts';
import { Barrier } from './recipes/barriers/barrier.ts';
import { Config, type ConfigOptions } from './recipes/data/config.ts';
import { Counter } from './recipes/data/counter.ts';
import { Election } from './recipes/elections/election.ts';
import { type IdBlock, Ids, type IdsOptions } from './recipes/data/ids.ts';
import { CrowdLimits } from './recipes/locks/crowd-limits.ts';
import { Latch } from './recipes/barriers/latch.ts';
import { Mirror, type MirrorOptions } from './recipes/data/mirror.ts';
import { type OnceFunction, type OnceOptions, runOnce } from './recipes/data/once.ts';
import { OnceResults } from './recipes/data/once-results.ts';
import { type Permits, RateLimiter, type RateLimiterOptions } from './recipes/data/rate-limiter.ts';
import { Reservations } from './recipes/data/reservations.ts';
import { transact, type Transaction, type TransactOptions } from './recipes/data/transact.ts';
import type { LockDeps } from './recipes/locks/self-waits.ts';
import { RequestOrder } from './recipes/locks/request-order.ts';
import { WebLocks } from './recipes/locks/web-locks.ts';
import type { GrantKind } from './recipes/locks/grant-trace.ts';
import { checkStringName } from './recipes/runtime/arguments.ts';
import { Closing, closeTimeoutOf } from './recipes/supervision/closing.ts';
import { RunningTasks } from './recipes/supervision/running-tasks.ts';
import { innerTimeoutMs } from './recipes/runtime/retry.ts';
import { LeasePool } from './recipes/runtime/lease-pool.ts';
import { Mutex, type MutexOptions } from './recipes/locks/mutex.ts';
import { readHolders } from './recipes/locks/read-holders.ts';
import { RwLock } from './recipes/locks/rw-lock.ts';
import { Semaphore } from './recipes/locks/semaphore.ts';
import { backoffMs } from './core/backoff.ts';
import { invalid } from './core/numbers.ts';
import { checkOptions } from './core/option-names.ts';
import type { PlainOptions } from './core/plain-options.ts';
import { describeTimeouts } from './calls/timeout-errors.ts';
import type { History } from './calls/history.ts';
import type { TokenMonitor } from './core/token-monitor.ts';
import type { Clock } from './lib/clock.ts';
import type { KeyRange } from './wire/key-range.ts';
import { Keyspace, type KeyspaceOptions } from './api/keyspace.ts';
import { Kv } from './api/kv.ts';
import { type LeaseDeps, Leases } from './api/lease.ts';
import { WorkSet } from './recipes/sets/work-set.ts';
import { ExpiringLocks } from './recipes/locks/expiring/expiring-locks.ts';
import { defineOwnedLocks } from './expiring-lock-calls.ts';
import { defineWorkSets } from './work-set.ts';
import { defineLiveness } from './api/liveness.ts';
import { pause } from './calls/waiting.ts';
import { OpenWatches, type WatchReader } from './api/open-watches.ts';
import type { TxnDeps } from './api/send-txn.ts';
import { TxnReleases } from './api/txn-releases.ts';
import type { StandardSchema } from './api/standard-schema.ts';
import type { Status, StatusEmitter } from './api/status.ts';
import { Txn } from './api/txn.ts';
import { type OpenWatch, type Watch, WATCH_OPTIONS, type WatchOptions, type WatchDeps } from './api/watch.ts';
import { invalidArgument } from './core/quorate-error.ts';
import { shareAcrossCopies } from './core/shared-class.ts';
import { Feed, type FeedOptions } from './recipes/feed/feed.ts';
import { Partitions, type PartitionsOptions } from './recipes/sets/partitions.ts';
import { Queue, type QueueOptions, withDefaultSchema } from './recipes/queue/queue.ts';
import { Registry } from './recipes/registry/registry.ts';
import type { WorkDeps } from './recipes/workers/worker.ts';
import type { WorkReports } from './recipes/reports/work-reports.ts';

/** The dependencies of a `Client`, which connect.ts assembles. */
export interface ClientDeps extends LeaseDeps {
  readonly admin: Admin;
  readonly history: History;
  readonly tokenMonitor: TokenMonitor;
  readonly waitForOwnLocks?: boolean | undefined;
  readonly notices: GrantNotices;
  readonly admission: Admission;
  readonly dropped: DroppedCalls;
  readonly openWatch: WatchDeps['open'];
  readonly markWatchStart: () => WatchStart;
  readonly streamRange: (request: Uint8Array, options: CallOptions) => AsyncIterable<RangeChunk>;
  readonly board: StatusEmitter;
  /** Estimates the quorum clock in Unix milliseconds. Undefined until a member sends its time. */
  readonly memberTime: () => number | undefined;
  /** Like `memberTime`, but it follows the members' wall clocks at once when they are set back. */
  readonly memberWallTime: () => number | undefined;
  /** Connection settings for the streams of `election.observe`. */
  readonly observe: ObserveOptions;
  readonly isExactlyOnce: () => boolean;
  /** Identifies this process as the holder of locks and in the run history of schedules. */
  readonly instance: string;
  /** True with `leaseRenewer: 'worker'`. */
  readonly renewsInWorker?: boolean;
  readonly stats: () => CallerStats;
  readonly abandon: (detail: string | undefined) => void;
  /** Settles when the in-process member has stopped. Undefined for network connections. */
  readonly memberEnded?: Promise<unknown> | undefined;
  /** @internal */
  readonly reports?: WorkReports;
  /** Closes the streams and connections. */
  readonly end: () => void;
}

export interface ClientStats extends CallerStats {
  /** Number of leases that the client keeps alive. */
  readonly leases: number;
  /** The smallest remaining TTL of any lease when its keepalive response arrived. Infinity until the first response. */
  readonly leaseMarginMsMin: number;
  /**
   * Number of callbacks that still run after they have stalled or lost their ownership, and so keep this process out of
   * their work.
   */
  readonly abandonedCallbacks: number;
  /** Number of open watches. */
  readonly watches: number;
}

const CLOSE_MS = 5_000;
/** Minimum time that `close` allows for revoking leases, even if running jobs used up its timeout. */
const LEAVE_MS = 900;
/** Without a finite `timeout`, the most time for revoking leases in an outage. It covers an election. */
const OUTAGE_LEAVE_MS = 3_000;
/** The most services whose registry one client uses. Each that it reads keeps a watch open. */
const REGISTRIES_MAX = 1_000;

/** A connection to a Quorate or etcd cluster, from `connect` or `createClient`. Share one in a process, and `close` it. */
export class Client implements AsyncDisposable {
  static {
    shareAcrossCopies(this, Symbol.for('@quorate/client/Client'));
    describeTimeouts(this, 'client', { once: 2, transact: 1, mirror: 1, config: 2 }, (self) => self.#deps);
  }

  /** Reads and writes keys. */
  readonly kv: Kv;
  /** Grants leases, which the client keeps alive until they are revoked. */
  readonly lease: Leases;
  /** Distributed locks with the Web Locks API, the interface of `navigator.locks`. */
  readonly locks: WebLocks;
  /** Members, users, roles, alarms, backups and diagnosis. */
  readonly admin: Admin;
  /** Lists, triggers and removes the schedules that `cron` creates, and returns their run history. */
  readonly schedules: Schedules;
  readonly #deps: ClientDeps;
  readonly #txnDeps: TxnDeps;
  readonly #pool: LeasePool;
  readonly #grants: LockDeps;
  readonly #recipeDeps: WorkDeps;
  readonly #registries = new Map<string, Registry>();
  readonly #idBlocks: Reservations<IdBlock>;
  readonly #permits: Reservations<Permits>;
  readonly #onceResults: OnceResults;
  readonly #tasks = new RunningTasks();
  readonly #watches: OpenWatches;
  readonly #watchLoop: OpenWatch = (range, options) => this.#openWatch(range, options, 'loop');
  readonly #watchWait: OpenWatch = (range, options) => this.#openWatch(range, options, 'wait');
  readonly #closing: Closing;

  /** @internal Use `connect`. */
  constructor(deps: ClientDeps) {
    this.#deps = deps;
    this.admin = deps.admin;
    defineWorkSets(this, (name, options) => new WorkSet(this.#recipeDeps, name, options));
    defineLiveness(this, () => this.state === 'closed' || this.#tasks.unfinished.isLive);
    this.#closing = new Closing({ ...deps, tasks: this.#tasks });
    const { endLoop } = this.#closing;
    const kvDeps = { ...deps, expiring: new ExpiringWrites(deps), releases: new TxnReleases(deps) };
    this.#txnDeps = kvDeps;
    this.kv = new Kv(kvDeps);
    this.lease = new Leases(deps);
    this.#pool = new LeasePool(this.lease, deps, innerTimeoutMs(deps));
    const expiringLocks = new ExpiringLocks(deps);
    defineOwnedLocks(this, {
      extend: (name, options) => expiringLocks.extend(this.#nameOf('mutex', name), options),
      release: (name, options) => expiringLocks.release(this.#nameOf('mutex', name), options),
    });
    this.#grants = {
      ...deps,
      pool: this.#pool,
      order: new RequestOrder(deps.clock),
      expiringLocks,
      cachedLocks: { count: 0 },
      backgroundReleases: new BackgroundReleases({ ...deps, tasks: this.#tasks }),
      crowds: new CrowdLimits(deps.clock),
      observers: { count: 0 },
      tasks: this.#tasks,
      endLoop,
    };
    const storedName = (name: string): Buffer => this.#inNamespace(`mutex/${name}`);
    this.locks = new WebLocks({ ...this.#grants, rpc: deps.admin.rpc, storedName });
    this.#recipeDeps = {
      ...deps,
      kv: this.kv,
      txn: () => this.txn(),
      watch: (range, options) => this.#openWatch(range, options, 'recipe'),
      pool: this.#pool,
      leases: this.lease,
      tasks: this.#tasks,
      endLoop,
    };
    this.#onceResults = new OnceResults(this.#recipeDeps);
    this.#idBlocks = new Reservations(deps.clock);
    this.#permits = new Reservations(deps.clock);
    const lock = (name: string): Mutex => new Mutex(this.#grants, [this.#nameOf('cron', name)], {}, 'cron');
    this.schedules = new Schedules({ ...this.#recipeDeps, lock, memberTime: deps.memberWallTime });
    this.#watches = new OpenWatches({
      endLoop,
      open: deps.openWatch,
      markStart: deps.markWatchStart,
      read: (range, options) => this.kv.list(range, { timeout: innerTimeoutMs(deps), ...options }),
      pause: (failures, signal) => pause(deps.clock, backoffMs(failures, deps.random), signal),
    });
  }

  /**
   * The current state of the connection to the cluster, without a request. For a readiness probe, use `isReady`.
   * A client of etcd has no session to observe, and once it is `connected`, it stays so until it closes.
   */
  get state(): ClientState {
    return this.#closing.hasBegun ? 'closed' : this.#deps.state();
  }

  /**
   * True for Quorate, whose sessions apply a retried write only once and provide `session` reads. False for etcd. It is
   * true while `state` is `connecting`.
   */
  get isExactlyOnce(): boolean {
    return this.#deps.isExactlyOnce();
  }

  /** @internal The client's clock, so that the timers of the framework integrations follow a test's virtual time. */
  get clock(): Clock {
    return this.#deps.clock;
  }

  /** @internal For the relay of an outbox, which has its own entry point. */
  get workDeps(): WorkDeps {
    return this.#recipeDeps;
  }

  /** @internal The `timeout` that `close` would have now by default. */
  get defaultCloseTimeout(): number {
    return Math.max(CLOSE_MS, this.#tasks.stopTimeouts.longestMs);
  }

  /** Starts building a transaction, which `commit` sends. See {@link Txn} for an example. */
  txn(): Txn {
    return new Txn(this.#txnDeps);
  }

  /**
   * Returns a distributed mutex. Nothing is sent until you acquire it. Concurrent `run` calls can share the object.
   */
  mutex(name: string, options?: MutexOptions): Mutex {
    return new Mutex(this.#grants, [this.#nameOf('mutex', name)], options);
  }

  /** Returns a mutex that acquires all `names` atomically. It cannot deadlock, whatever the order of the names. */
  multiLock(names: readonly string[]): Mutex {
    checkOptions('client.multiLock', arguments[1], {});
    if (typeof names?.map !== 'function') throw invalid('the names of a multiLock must be an array', names);
    const stored = names.map((name) => this.#nameOf('mutex', name));
    return new Mutex(this.#grants, stored);
  }

  /** Returns a read-write lock. Read-write locks have their own names, as semaphores do. */
  rwLock(name: string): RwLock {
    checkOptions('client.rwLock', arguments[1], {});
    return new RwLock(this.#grants, this.#nameOf('rwLock', name));
  }

  /** Returns a counting semaphore. Every client must use the same `permits` for a name. */
  semaphore(name: string, options: { readonly permits: number }): Semaphore {
    checkOptions('client.semaphore', options, { permits: true });
    return new Semaphore(this.#grants, this.#nameOf('semaphore', name), options?.permits);
  }

  /** Returns a barrier: `enter` blocks until `count` participants have entered. */
  barrier(name: string): Barrier {
    checkOptions('client.barrier', arguments[1], {});
    return new Barrier({ ...this.#recipeDeps, watch: this.#watchWait }, name);
  }

  /** Returns a latch that opens when all participants have counted down. Clients must list the same participants. */
  latch(name: string, participants: readonly string[]): Latch {
    checkOptions('client.latch', arguments[2], {});
    return new Latch({ ...this.#recipeDeps, watch: this.#watchWait }, name, participants);
  }

  /** Returns a leader election, in which one candidate leads at a time. */
  election(name: string): Election {
    checkOptions('client.election', arguments[1], {});
    const stored = this.#nameOf('election', name);
    const { observe, admin } = this.#deps;
    const open = (): ObserveStream => new ObserveStream(stored, observe, () => readHolders(admin.rpc, stored));
    return new Election(this.#grants, stored, open, (options) => readHolders(admin.rpc, stored, options));
  }

  /**
   * Runs `job` on a cron schedule. Each run happens on one of the processes that registered this name. Resolves without
   * waiting for the cluster, except to check whether a malformed rule is already stored.
   *
   * @throws INVALID_ARGUMENT for an invalid rule or option, or UNSUPPORTED on etcd.
   * @example
   * await client.cron('cleanup', { rule: '0 3 * * *', timezone: 'UTC' }, async () => cleanUp());
   * await client.cron('sync', { every: 90 * 60_000 }, async () => sync());
   */
  cron(name: string, options: CronOptions | IntervalCronOptions, job: CronJob): Promise<Schedule> {
    return this.schedules.start(name, options, job);
  }

  /** Returns a counter that all clients share. */
  counter(name: string): Counter {
    checkOptions('client.counter', arguments[1], {});
    return new Counter({ ...this.#recipeDeps, watch: this.#watchLoop }, keyOf('counter', name));
  }

  /** Returns a generator of unique IDs, which it reserves in blocks. */
  ids(name: string, options: IdsOptions = {}): Ids {
    const key = keyOf('ids', name);
    return new Ids(this.#recipeDeps, this.#idBlocks, key, () => this.#inNamespace(key).toString(), options);
  }

  /** Returns a rate limiter that all clients share. Throws UNSUPPORTED on etcd. */
  rateLimiter(name: string, options: RateLimiterOptions): RateLimiter {
    return new RateLimiter(this.#recipeDeps, this.#permits, keyOf('rateLimiter', name), options);
  }

  /**
   * Runs `run` on one of the clients that call this with `key`, stores its result, and returns that result to all of
   * them. If `run` throws, or its process dies or loses the lock before the result is stored, the next caller runs it.
   *
   * @throws The error of `run`, GRANT_LOST or FENCED if the lock was lost, INVALID_VALUE, or UNSUPPORTED on etcd.
   * @example
   * ```ts
   * const receipt = await client.once(`charge/${orderId}`, () => charge(orderId), { ttl: 86_400_000 });
   * ```
   */
  once<Result, Output>(
    key: string,
    run: OnceFunction<NoInfer<Result>>,
    options: OnceOptions<Result, Output> & { readonly value: StandardSchema<Result, Output> },
  ): Promise<Output>;
  /** Runs `run` once for `key`, and returns its stored result. Without `value` or `codec`, that must be plain JSON data. */
  once<Result>(key: string, run: OnceFunction<Result>, options?: OnceOptions<Result>): Promise<Result>;
  async once<Result>(key: string, run: OnceFunction<Result>, options: OnceOptions<Result> = {}): Promise<Result> {
    const { admission } = this.#deps;
    const refusal = admission.refusal(options);
    if (refusal !== undefined) return refusal;
    const storedKey = this.#nameOf('once', key);
    const mutex = new Mutex(this.#grants, [storedKey], {}, 'once');
    const history = { rpc: this.admin.rpc, storedKey };
    return runOnce(
      this.#recipeDeps,
      { key: keyOf('once', key), mutex, admission, onceResults: this.#onceResults, history },
      run,
      options,
    );
  }

  /**
   * Runs `run` as a serializable transaction over several keys, and returns its result. If another client changes a key
   * that `run` has read, `run` is called again, so it must have no other side effects. The timeout covers all attempts.
   * After a conflict on a key that they write, a client's transactions take turns with its other updates of that key.
   *
   * @example
   * ```ts
   * await client.transact(async (tx) => tx.put('copy', (await tx.get('original'))?.value ?? ''));
   * ```
   */
  transact<Result>(
    run: (transaction: Transaction) => Result | Promise<Result>,
    options: TransactOptions = {},
  ): Promise<Result> {
    return transact(this.#recipeDeps, run, options);
  }

  /** Loads the keys under `prefix` into a local map that follows the cluster. Rejects with MIRROR_TOO_LARGE. */
  async mirror<Value>(prefix: string, options: MirrorOptions<Value>): Promise<Mirror<Value>> {
    if (options === undefined) throw invalidArgument('client.mirror needs options such as { value: schema }');
    return new Mirror(this.#recipeDeps, prefix, options).start(options);
  }

  /** Loads the value of `key` and keeps it up to date. An invalid value never replaces the last valid one. */
  async config<Value>(
    key: string,
    schema: StandardSchema<unknown, Value>,
    options: ConfigOptions<NoInfer<Value>>,
  ): Promise<Config<Value>> {
    return new Config(this.#recipeDeps, key, schema, options).start(options);
  }

  /** Returns the registry of a service, in which instances register and clients find them. Each name has one object. */
  registry(service: string): Registry {
    checkOptions('client.registry', arguments[1], {});
    const known = this.#registries.get(service);
    if (known !== undefined) return known;
    if (this.#registries.size >= REGISTRIES_MAX)
      throw invalidArgument(`a client can use at most ${REGISTRIES_MAX} registries`);
    const registry = new Registry(this.#recipeDeps, service);
    this.#registries.set(service, registry);
    return registry;
  }

  /** Returns a set of numbered partitions, which `run` splits evenly over all workers of that name. */
  partitions(name: string, options: PartitionsOptions): Partitions {
    return new Partitions(this.#recipeDeps, name, options);
  }

  /** Returns a work queue whose jobs match the schema `options.value`, or else are plain JSON. Throws UNSUPPORTED on etcd. */
  queue<Input, Output = Input>(name: string, options: Partial<QueueOptions<Input, Output>> = {}): Queue<Input, Output> {
    return new Queue<Input, Output>(this.#recipeDeps, name, withDefaultSchema(options));
  }

  /** Returns a change feed: the changes under a prefix, with a cursor that outlives its consumers. */
  feed(name: string, options: FeedOptions): Feed {
    const stored = this.#nameOf('feed', name);
    const lock = (): Mutex => new Mutex(this.#grants, [stored], {}, 'feed');
    return new Feed(this.#recipeDeps, { name, sinkName: stored.toString() }, lock, options);
  }

  /**
   * Watches a key or range, and resumes after reconnects. The watch delivers the writes that this client sends after this
   * call, and any client's writes that follow such a request. It uses no resources until it is iterated, and leaving the
   * loop ends it.
   */
  watch(range: KeyRange, options: WatchOptions = {}): Watch {
    options ??= {};
    checkOptions('client.watch', options, WATCH_OPTIONS);
    return this.#openWatch(range, options, 'loop');
  }

  /** Returns a typed view of the keys under `prefix`, whose values are validated against the schema `options.value`. */
  keyspace<Input, Output, Key = string>(
    prefix: string,
    options: KeyspaceOptions<Input, Output, Key>,
  ): Keyspace<Input, Output, Key> {
    if (options === undefined) throw invalidArgument('client.keyspace needs options such as { value: schema }');
    checkOptions('client.keyspace', options, { value: true, key: true, codec: true });
    checkStringName('the prefix of a keyspace', prefix);
    return new Keyspace(this.kv, this.#watchLoop, prefix, options);
  }

  /** Yields future connection, leader and lease events, until the client closes, the signal aborts or the loop ends. */
  status(options: { readonly signal?: AbortSignal } & PlainOptions = {}): AsyncIterableIterator<Status> {
    checkOptions('client.status', options, { signal: true });
    return this.#deps.board.listen(options.signal);
  }

  /** Returns the client's counters since `connect`, and the current numbers of requests, leases and watches. */
  stats(): Readonly<ClientStats> {
    const { count: leases, marginMsMin: leaseMarginMsMin } = this.lease;
    const abandonedCallbacks = this.#tasks.unfinished.abandoned.length;
    return { ...this.#deps.stats(), leases, leaseMarginMsMin, abandonedCallbacks, watches: this.#watches.size };
  }

  /**
   * Closes the client. It revokes the client's leases, which releases its locks, and closes the session. Watch,
   * `observe` and `status` loops end. Admin calls and calls that wait for other clients reject with CLOSED. A lock that
   * is still held stays unavailable for its `lockDelay`.
   *
   * Running callbacks get their `stopSignal` and `timeout` ms to finish, and can use the client meanwhile. The default is
   * 5,000, or the longest finite `stopTimeout` that the program has set for a running callback, if that is longer. If the
   * callbacks use all of that time, the client logs a warning, and `close` takes at most one more second. `close` is
   * idempotent and never rejects.
   *
   * A lock or election callback that awaits the first call loses its lock. For any other awaiting callback, `close`
   * resolves when the other callbacks and the pending writes have ended, and the client finishes closing when the callback
   * has returned. If the async stack trace does not show the `await`, `close` waits for its `timeout`, and the work
   * runs again. In a callback, `void client.close()` avoids that.
   */
  close(options: { readonly timeout?: number } = {}): Promise<void> {
    const timeoutMs = closeTimeoutOf(this.#deps.logger, options ?? {});
    return this.#closing.begin(() => this.#close(timeoutMs));
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /**
   * @internal Marks the client as closed without any cleanup, for a process of a test cluster that has ended. New calls
   * reject with CLOSED. Pending calls do so only if `detail` is given.
   */
  abandon(detail?: string): void {
    void this.#closing.begin(() => Promise.resolve());
    this.#watches.refuseNew();
    this.#deps.abandon(detail);
  }

  /** Returns the name under which the cluster stores a lock or election: the namespace, then `KIND/NAME`. */
  #nameOf(kind: GrantKind, name: string): Buffer {
    return this.#inNamespace(keyOf(kind, name));
  }

  #inNamespace(key: string): Buffer {
    const { namespace = Buffer.alloc(0) } = this.#deps.requests;
    return ownCopy(Buffer.concat([namespace, Buffer.from(key)]));
  }

  #openWatch(range: KeyRange, options: WatchOptions, reader: WatchReader): Watch {
    this.#deps.requests.checkWatched(range);
    return this.#watches.create(range, options, reader);
  }

  async #close(givenMs: number | undefined): Promise<void> {
    const timeoutMs = givenMs ?? this.defaultCloseTimeout;
    const { caller, clock, board, memberEnded, end } = this.#deps;
    const deadlineAt = clock.now() + timeoutMs;
    // An in-process member never restarts, so pending calls fail as soon as it has stopped.
    void memberEnded?.then(() => caller.close(0));
    // A callback may be inside a watch loop, latch or barrier, which must end for it to return. Mirrors keep working.
    this.#watches.close({ except: 'recipe' });
    this.schedules.close();
    await this.#closing.drain(timeoutMs);
    this.#watches.refuseNew();
    this.#watches.close();
    this.#pool.close();
    const leftMs = Math.max(deadlineAt - clock.now(), Math.min(timeoutMs, LEAVE_MS));
    const isPatient = Number.isFinite(givenMs) || this.#deps.state() === 'connected';
    const revokeMs = isPatient ? leftMs : Math.min(leftMs, OUTAGE_LEAVE_MS);
    const endAt = clock.now() + leftMs;
    await this.lease.revokeAll(revokeMs, () => caller.close(Math.max(0, endAt - clock.now())), isPatient);
    end();
    board.close();
  }
}

/** Returns `KIND/NAME`, under which a recipe stores its state. */
function keyOf(kind: string, name: string): string {
  if (typeof name !== 'string' || name === '')
    throw invalid(`the name for client.${kind} must be a non-empty string`, name);
  return `${kind}/${name}`;
}
