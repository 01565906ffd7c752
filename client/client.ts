/** What users hold: everything that can be asked of a cluster, and the end of it. */
import type { Admin } from './admin/admin.js';
import type { Caller, CallerStats } from './calls/caller.js';
import type { Keeper } from './calls/stream/lease-keeper.js';
import type { ObserveOptions } from './calls/stream/observe-stream.js';
import type { CronJob } from './cron/run.js';
import type { Schedule } from './cron/schedule.js';
import { Schedules } from './cron/schedules.js';
import type { CronOptions } from './cron/spec.js';
import { Barrier } from './recipes/barrier.js';
import type { Election } from './recipes/election.js';
import { NamedRecipes } from './recipes/named-recipes.js';
import { Latch } from './recipes/latch.js';
import { LeasePool } from './grant/lease-pool.js';
import type { Mutex, MutexOptions } from './recipes/mutex.js';
import type { RwLock } from './recipes/rw-lock.js';
import type { Semaphore } from './recipes/semaphore.js';
import { backoffMs } from './core/backoff.js';
import { checkOptions, unknownOptionsWarning } from './core/option-names.js';
import type { Clock } from './lib/clock.js';
import { type Logger, warnOnce } from './lib/logger.js';
import type { Random } from './lib/random.js';
import type { KeyRange } from './wire/key-range.js';
import { Keyspace, type KeyspaceOptions } from './api/keyspace.js';
import { Kv } from './api/kv.js';
import { Leases } from './api/lease.js';
import type { LeaseEvent } from './api/lease-event.js';
import { pause } from './api/pause.js';
import type { Requests } from './api/requests.js';
import type { Status, StatusEmitter } from './api/status.js';
import { Txn } from './api/txn.js';
import { Watch, WATCH_OPTIONS, type WatchOptions, type WatchPorts } from './api/watch.js';

/** What a client is made of; connect.ts puts it together. */
export interface ClientParts {
  readonly admin: Admin;
  readonly caller: Caller;
  readonly requests: Requests;
  readonly leaseKeeper: Keeper;
  readonly onLeaseEvent: (event: LeaseEvent) => void;
  readonly openWatch: WatchPorts['open'];
  readonly board: StatusEmitter;
  readonly clock: Clock;
  /**
   * What the wall clock of the member that answered last shows now, in milliseconds since 1970. It may be too low, not too
   * high: see MemberTime. Undefined: no member has said it, as before the first reply, and always with etcd.
   */
  readonly memberTime: () => number | undefined;
  readonly random: Random;
  readonly timeoutMs: number;
  /** How `observe` of an election reaches the members. */
  readonly observe: ObserveOptions;
  readonly isExactlyOnce: boolean;
  readonly logger: Logger;
  /** This process, for people who look at schedules. */
  readonly instance: string;
  readonly stats: () => CallerStats;
  /** Settles when the only member, one in this process, has ended. */
  readonly memberEnded?: Promise<unknown> | undefined;
  /** Ends what lies below the caller. */
  readonly end: () => void;
}

export interface ClientStats extends CallerStats {
  /** Leases that are kept alive. */
  readonly leases: number;
  /** The least time that was left of a lease when a renewal of it was answered; Infinity: none was. */
  readonly leaseMarginMsMin: number;
  /** Watches that are open. */
  readonly watches: number;
}

const CLOSE_MS = 5_000;
/** What is left for the end of the leases, where the work before it has taken all the time. */
const LEAVE_MS = 1_000;

export class Client implements AsyncDisposable {
  readonly kv: Kv;
  readonly lease: Leases;
  /** Members, users, roles, alarms, backups and diagnosis. */
  readonly admin: Admin;
  /** Whether the members keep sessions: then no write is ever applied twice, and `session` reads are what they say. */
  readonly isExactlyOnce: boolean;
  /** What runs when, and what became of it: see `cron`. */
  readonly schedules: Schedules;
  readonly #parts: ClientParts;
  readonly #pool: LeasePool;
  readonly #grants: NamedRecipes;
  readonly #watches = new Set<Watch>();
  readonly #watchPorts: WatchPorts;
  #closing: Promise<void> | undefined;

  /** @internal Use `connect`. */
  constructor(parts: ClientParts) {
    const { caller, requests, timeoutMs } = parts;
    this.#parts = parts;
    this.admin = parts.admin;
    this.isExactlyOnce = parts.isExactlyOnce;
    this.kv = new Kv(caller, requests, parts, timeoutMs);
    this.lease = new Leases(caller, requests.namespace, parts.leaseKeeper, parts.clock, parts.onLeaseEvent);
    this.#pool = new LeasePool(this.lease, parts, timeoutMs);
    this.#grants = new NamedRecipes({ ...parts, pool: this.#pool, namespace: requests.namespace });
    this.schedules = new Schedules({
      ...parts,
      kv: this.kv,
      txn: () => this.txn(),
      watch: (range, options) => this.watch(range, options),
      leases: this.lease,
      pool: this.#pool,
      lock: (name) => this.#grants.cronLock(name),
    });
    this.#watchPorts = {
      open: parts.openWatch,
      read: (range, consistency, limit, signal) => this.kv.list(range, { consistency, limit, signal }),
      pause: (failures, signal) => pause(parts.clock, backoffMs(failures, parts.random), signal),
      onBegin: (watch) => {
        this.#watches.add(watch);
        return this.#closing === undefined;
      },
      onOver: (watch) => this.#watches.delete(watch),
    };
  }

  /** Begins a transaction. */
  txn(): Txn {
    return new Txn(this.#parts.caller, this.#parts.requests);
  }

  /** A lock that one holds at a time. One object takes it once at a time: see `queue`. */
  mutex(name: string, options?: MutexOptions): Mutex {
    return this.#grants.mutex([name], options);
  }

  /** Several mutexes at once, all or none: whoever asks in whatever order, nobody waits in a circle. */
  multiLock(names: readonly string[], options?: Pick<MutexOptions, 'queue'>): Mutex {
    return this.#grants.mutex(names, options);
  }

  /** A lock that many hold to read, or one to write. */
  rwLock(name: string): RwLock {
    return this.#grants.rwLock(name);
  }

  /** So many permits. All that use the name must say the same number. */
  semaphore(name: string, options: { readonly permits: number }): Semaphore {
    checkOptions('client.semaphore', options, { permits: true });
    return this.#grants.semaphore(name, options.permits);
  }

  /** So many meet before any goes on. */
  barrier(name: string): Barrier {
    const { clock, random } = this.#parts;
    const watch = this.watch.bind(this);
    return new Barrier({ kv: this.kv, txn: () => this.txn(), watch, pool: this.#pool, clock, random }, name);
  }

  /** Opens once each participant has counted down. All must name the same ones. */
  latch(name: string, participants: readonly string[]): Latch {
    const { clock, random } = this.#parts;
    const watch = this.watch.bind(this);
    return new Latch({ txn: () => this.txn(), watch, clock, random }, name, participants);
  }

  /** One leader at a time. */
  election(name: string): Election {
    return this.#grants.election(name);
  }

  /**
   * Runs a job at the times of a rule, each time on one of the instances that ask for it. Needs `node-cron`, which reads the rule. Rejects
   * with INVALID_ARGUMENT where the rule or an option makes no sense, and does not wait for the cluster.
   */
  cron(name: string, options: CronOptions, job: CronJob): Promise<Schedule> {
    return this.schedules.start(name, options, job);
  }

  /** Everything that happens to a key, or to a range of them. Begins when it is iterated; leaving the loop ends it. */
  watch(range: KeyRange, options: WatchOptions = {}): Watch {
    this.#parts.requests.checkWatched(range);
    checkOptions('client.watch', options, WATCH_OPTIONS, ['revision']);
    const unread = unknownOptionsWarning('client.watch', options, WATCH_OPTIONS);
    if (unread !== undefined) warnOnce(this.#parts.logger, unread);
    return new Watch(range, options, this.#watchPorts);
  }

  /** The keys below a prefix, with values that fit a schema. */
  keyspace<Input, Output, Key = string>(
    prefix: string,
    options: KeyspaceOptions<Input, Output, Key>,
  ): Keyspace<Input, Output, Key> {
    checkOptions('client.keyspace', options, { value: true, key: true, codec: true }, ['ttl', 'lease']);
    return new Keyspace(this.kv, (range, watchOptions) => this.watch(range, watchOptions), prefix, options);
  }

  /** What happens to this client from now on, until it is closed or the loop is left. */
  status(options: { readonly signal?: AbortSignal } = {}): AsyncIterableIterator<Status> {
    checkOptions('client.status', options, { signal: true });
    return this.#parts.board.listen(options.signal);
  }

  /** Counts since the beginning, and what is under way now. */
  stats(): Readonly<ClientStats> {
    const { count: leases, marginMsMin: leaseMarginMsMin } = this.lease;
    return { ...this.#parts.stats(), leases, leaseMarginMsMin, watches: this.#watches.size };
  }

  /**
   * Ends everything that this client began. Loops over watches, leaders and status end, leases are revoked, the session is closed, and calls that wait
   * for other clients reject with CLOSED. Other calls, the jobs of schedules, the bodies of `run` and those of `lead`, whose signal is aborted,
   * may finish for at most `timeout` ms (default 5,000); where they take all of it, the leases get at most a second more. The job or body that
   * calls this first is not waited for. Safe to call again; never rejects.
   */
  close({ timeout = CLOSE_MS }: { readonly timeout?: number } = {}): Promise<void> {
    this.#closing ??= this.#close(Math.max(0, Number(timeout) || 0));
    return this.#closing;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #close(timeoutMs: number): Promise<void> {
    const { caller, clock, board, memberEnded, end } = this.#parts;
    const deadlineAt = clock.now() + timeoutMs;
    // It does not come back, so nobody waits for its answers.
    void memberEnded?.then(() => caller.close(0));
    for (const watch of this.#watches) watch.close();
    // What a lock guards goes on, so the lock must: also that of a body which begins while a job ends.
    await Promise.all([this.schedules.close(timeoutMs), this.#grants.resign(timeoutMs)]);
    await this.#grants.drainRuns(Math.max(0, deadlineAt - clock.now()));
    this.#pool.close();
    // In this order: the leases are revoked by the last calls that the caller takes.
    const leftMs = Math.max(deadlineAt - clock.now(), Math.min(timeoutMs, LEAVE_MS));
    await Promise.all([this.lease.revokeAll(leftMs), caller.close(leftMs)]);
    end();
    board.close();
  }
}
