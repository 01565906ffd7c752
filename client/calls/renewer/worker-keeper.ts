/**
 * The main thread's side of the lease renewer thread. It reads each lease's deadline from shared memory rather than
 * from messages, so the deadline is current even right after the event loop was blocked.
 */
import { join } from 'node:path';
import { Worker, type WorkerOptions } from 'node:worker_threads';
import { startThread } from '../../../common/platform/start-thread.ts';
import type { LeaseId } from '../../core/ids.ts';
import { LeaseDeadline, type LeaseState, momentOf } from '../../core/lease-deadline.ts';
import type { MemberRotation } from '../../core/member-rotation.ts';
import { invalidArgument, QuorateError } from '../../core/quorate-error.ts';
import type { Authenticator } from '../authenticator.ts';
import { withTimeout } from '../waiting.ts';
import type { GrantedLease, HeldLease, LeaseEvents } from '../stream/kept-lease.ts';
import type { Keeper } from '../stream/lease-keeper.ts';
import type { Clock, Timer } from '../../lib/clock.ts';
import type { Logger } from '../../lib/logger.ts';
import { LEASES_MAX, LeaseTable, sharedClock } from './lease-table.ts';
import type { FromRenewer, RenewerData, ToRenewer } from './messages.ts';

/** How often the main event loop writes a heartbeat to the LeaseTable shared with the lease renewal thread. */
const TICK_MS = 50;

/** The startup timeout of the renewer thread, generous enough for a busy machine. */
const START_MS = 30_000;

export class WorkerLease implements HeldLease {
  readonly id: LeaseId;
  readonly slot: number;
  readonly events: LeaseEvents;
  readonly hasBinding: boolean;
  readonly hasOutageGrace: boolean;
  /** The count at the last access of the deadline. */
  lapses = 0;
  readonly #table: LeaseTable;
  readonly #deadline: LeaseDeadline;
  #timer: Timer | undefined;
  #isAtRisk = false;
  #isOver = false;

  constructor(granted: GrantedLease, slot: number, table: LeaseTable, events: LeaseEvents) {
    const { id, sent, ttlMs, reconnectMs, outageGraceMs } = granted;
    this.id = id;
    this.slot = slot;
    this.events = events;
    this.#table = table;
    this.#deadline = new LeaseDeadline(sent, ttlMs, reconnectMs, outageGraceMs);
    this.hasBinding = reconnectMs !== undefined;
    this.hasOutageGrace = outageGraceMs !== undefined;
    // Defer the first check, so that `onLost` cannot fire before the caller has received the lease.
    this.#timer = sharedClock.setTimer(() => this.#check(), 0);
  }

  /** Reports a lease that is lost or whose renewal is overdue, and schedules a check for its next possible change. */
  #check(): void {
    if (this.state === 'lost') return;
    const now = sharedClock.now();
    const riskAt = this.#deadline.warnAt;
    const isAtRisk = now >= riskAt;
    if (isAtRisk && !this.#isAtRisk) this.events.onRisk(this.confirmedMs);
    this.#isAtRisk = isAtRisk;
    const nextAt = isAtRisk ? Math.min(this.#deadline.lostAt, now + this.ttlMs / 3) : riskAt;
    this.#timer = sharedClock.setTimer(() => this.#check(), Math.max(1, nextAt - now));
  }

  get state(): LeaseState {
    this.#pull();
    const state = this.#deadline.state(momentOf(sharedClock));
    if (state === 'lost') this.lose();
    return state;
  }

  get confirmedMs(): number {
    this.#pull();
    return this.#deadline.confirmedMs(momentOf(sharedClock));
  }

  get remainingMs(): number {
    this.#pull();
    return this.#deadline.remainingMs(momentOf(sharedClock));
  }

  get ttlMs(): number {
    return this.#deadline.ttlMs;
  }

  get isDisconnected(): boolean {
    this.#pull();
    return this.#deadline.disconnectedAt !== undefined;
  }

  lose(): void {
    this.#deadline.end();
    if (this.#isOver) return;
    this.stop();
    this.events.onLost();
  }

  stop(): void {
    this.#isOver = true;
    this.#timer?.cancel();
  }

  #pull(): void {
    const renewal = this.#table.read(this.slot);
    if (renewal === undefined || this.#isOver) return;
    this.#deadline.renewed(renewal.sent, renewal.ttlMs);
    this.#deadline.disconnectedAt = renewal.disconnectedAt;
    this.lapses = renewal.lapses ?? 0;
  }
}

export class WorkerKeeper implements Keeper<WorkerLease> {
  readonly #data: Omit<RenewerData, 'memory'>;
  readonly #rotation: Pick<MemberRotation, 'fallbackMember'>;
  /** The advertised member in use while no configured endpoint is reachable, as last sent to the renewer thread. */
  #fallbackMember: string | undefined;
  #clusterId: bigint | undefined;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #authenticator: Authenticator | undefined;
  readonly #table = new LeaseTable();
  readonly #leases = new Map<number, WorkerLease>();
  /** The slots of the shared lease table that are new, or to which the renewer thread has confirmed its last write. */
  readonly #freeSlots = Array.from({ length: LEASES_MAX }, (_, slot) => slot);
  readonly #starting = Promise.withResolvers<void>();
  #hasStarted = false;
  #worker: Worker | undefined;
  #ticking: Timer | undefined;

  /** `clock` is the clock on which the `sent` times of lease grants were measured. */
  constructor(
    data: Omit<RenewerData, 'memory'>,
    rotation: Pick<MemberRotation, 'fallbackMember'>,
    clock: Clock,
    logger: Logger,
    authenticator?: Authenticator,
  ) {
    this.#data = data;
    this.#rotation = rotation;
    this.#clock = clock;
    this.#logger = logger;
    this.#authenticator = authenticator;
    this.#starting.promise.catch(() => undefined);
    this.#worker = this.#start();
  }

  /** Waits for the renewer thread to start, before any lease needs it. Rejects with INVALID_ARGUMENT on failure. */
  async started(): Promise<void> {
    try {
      await withTimeout(sharedClock, { timeout: START_MS }, this.#starting.promise);
    } catch (error) {
      throw notStarted(error);
    }
  }

  keep({ sent, ...lasting }: GrantedLease, events: LeaseEvents): WorkerLease {
    const slot = this.#freeSlots.pop();
    if (slot === undefined) {
      const detail = `a renewer keeps at most ${LEASES_MAX} leases`;
      throw new QuorateError('TOO_MANY_WAITING', { detail, retryable: false });
    }
    this.#tick();
    const granted = { ...lasting, sent: { now: sent.now + sharedClock.now() - this.#clock.now(), wall: sent.wall } };
    this.#table.write(slot, granted);
    const lease: WorkerLease = new WorkerLease(granted, slot, this.#table, {
      ...events,
      onLost: () => {
        this.#forget(lease);
        events.onLost();
      },
    });
    this.#leases.set(slot, lease);
    this.#post({ kind: 'keep', slot, granted, login: this.#authenticator?.lastLogin });
    this.#worker?.ref();
    return lease;
  }

  release(lease: WorkerLease): void {
    lease.stop();
    this.#forget(lease);
  }

  verify({ slot }: WorkerLease): void {
    this.#post({ kind: 'verify', slot });
  }

  close(): void {
    // A client from `createClient` can close while the thread starts. Its exit is then not a failure.
    this.#starting.resolve();
    for (const lease of this.#leases.values()) lease.stop();
    this.#leases.clear();
    this.#ticking?.cancel();
    const worker = this.#worker;
    this.#worker = undefined;
    void worker?.terminate();
  }

  #forget(lease: WorkerLease): void {
    // The slot of a lease that has ended may belong to a newer lease.
    if (this.#leases.get(lease.slot) !== lease) return;
    this.#leases.delete(lease.slot);
    this.#post({ kind: 'release', slot: lease.slot });
    if (this.#leases.size === 0) this.#worker?.unref();
  }

  #post(message: ToRenewer): void {
    this.#worker ??= this.#start();
    this.#worker.postMessage(message);
  }

  get leases(): readonly WorkerLease[] {
    return [...this.#leases.values()];
  }

  /** Restricts the renewals to one cluster. */
  useCluster(clusterId: bigint): void {
    this.#clusterId = clusterId;
    this.#worker?.postMessage({ kind: 'cluster', clusterId } satisfies ToRenewer);
  }

  #start(): Worker {
    this.#fallbackMember = undefined;
    const workerData: RenewerData = { ...this.#data, memory: this.#table.memory };
    const worker = newWorker(workerData);
    if (this.#clusterId !== undefined)
      worker.postMessage({ kind: 'cluster', clusterId: this.#clusterId } satisfies ToRenewer);
    worker.on('message', (message: FromRenewer) => this.#onMessage(message));
    worker.on('error', (error: Error) => {
      this.#starting.reject(error);
      // The thread's leases will expire and be reported as lost. The next lease starts a new thread.
      if (this.#hasStarted) this.#logger.error(`the thread that renews leases has failed: ${error}`, { error });
    });
    worker.on('exit', () => {
      this.#starting.reject(new Error('the thread exited during startup'));
      if (this.#worker === worker) this.#worker = undefined;
      // The thread's connections have closed with it, so the cluster ends the bound leases after their grace period.
      for (const lease of [...this.#leases.values()]) if (lease.hasBinding) lease.lose();
    });
    return worker;
  }

  #onMessage(message: FromRenewer): void {
    if (message.kind === 'started') {
      this.#hasStarted = true;
      this.#starting.resolve();
      // Without leases, the thread must not keep the process alive.
      if (this.#leases.size === 0) this.#worker?.unref();
      return;
    }
    if (message.kind === 'warning') return this.#logger.warn(message.text);
    if (message.kind === 'released') {
      this.#freeSlots.push(message.slot);
      return;
    }
    const lease = this.#leases.get(message.slot);
    if (lease === undefined) return;
    if (message.kind === 'lost') return lease.lose();
    if (message.kind === 'binding') return lease.events.onBinding?.(message.isBound);
    if (message.kind === 'disconnected') return lease.events.onDisconnected?.(momentOf(sharedClock));
    lease.events.onRenewed(message.marginMs, momentOf(sharedClock));
  }

  #tick(): void {
    this.#table.tick(sharedClock.now());
    const { fallbackMember } = this.#rotation;
    if (fallbackMember !== this.#fallbackMember) this.#post({ kind: 'fallbackMember', address: fallbackMember });
    this.#fallbackMember = fallbackMember;
    this.#ticking?.cancel();
    this.#ticking = sharedClock.setTimer(() => {
      if (this.#leases.size > 0) this.#tick();
    }, TICK_MS);
  }
}

function newWorker(workerData: RenewerData): Worker {
  // Do not inherit the process's Node.js flags: some of them would prevent the thread from starting.
  const options: WorkerOptions = { workerData, execArgv: [] };
  const here: string | undefined = import.meta.url;
  try {
    // A CommonJS bundle has only `__dirname`. Keep the `new URL(...)` expression below literal, as bundlers detect it.
    if (here === undefined) return startThread(() => new Worker(join(__dirname, 'renewer.js'), options));
    return startThread(() => new Worker(new URL('./renewer.ts', import.meta.url), options));
  } catch (error) {
    throw notStarted(error);
  }
}

function notStarted(error: unknown): QuorateError {
  const reason = error instanceof Error ? error.message.split('\n', 1)[0] : String(error);
  const detail =
    `the thread of leaseRenewer 'worker' failed to start (${reason}). For a bundle, build 'quorate/renewer' or ` +
    "'@quorate/client/renewer' as renewer.js beside it, or exclude the package from it. leaseRenewer 'loop' needs no thread";
  return invalidArgument(detail, { cause: error });
}
