/** An SDK process that runs callbacks under locks, and records what an application can observe of each call. */
import {
  type Client,
  connect,
  type Grant,
  isQuorateError,
  put,
  type RunOptions,
  type Term,
} from '../../../../client/index.ts';
import type { Timer } from '../../../../server/lib/clock.ts';
import { withSeededIds } from '../../../../testing/virtual/draws.ts';
import type { Form, Scenario } from '../plan/draw-lock-drill.ts';
import { sleep } from '../recipes/deployment.ts';
import type { SdkProcess, WorkloadDeps } from '../world/workload-deps.ts';
import { Tap } from './tap.ts';

export const TTL_MS = 3_000;
/** The lock that all calls request. A `multiLock` has at least 16 names that sort before it. */
export const LOCK = 'item/9';
const KEY = 'owner';

export type Held = Grant | Term;

export interface CallSpec {
  /** Names the call in messages, and in the log as the metadata of its acquire requests. */
  readonly id: string;
  readonly form: Form;
  readonly callback: Scenario['callback'];
  readonly workMs: number;
  /** Whether the callback ends with a fenced write. */
  readonly writes: boolean;
  readonly options: RunOptions;
}

export interface Call extends CallSpec {
  readonly app: Application;
  /** Set when the callback starts. An election runs it again after a loss. */
  grant?: Held;
  isRunning: boolean;
  isSettled: boolean;
  /** When the lock's `signal` aborted under the running callback. */
  abortedMs?: number | undefined;
  /** When the callback last returned. */
  returnedMs?: number;
  wasFenced?: boolean;
  writtenRevision?: number;
}

export interface CallEvents {
  called(call: Call): void;
  started(call: Call, grant: Held): void;
  /** The callback has read the key that every holder writes, with `session` consistency. */
  read(call: Call, token: number, revision: number): void;
  settled(call: Call, error: unknown): void;
}

export class Application {
  readonly process: SdkProcess;
  readonly tap: Tap;
  /** The pending timers of the SDK. */
  readonly timers = new Set<Timer>();
  state: 'open' | 'closing' | 'closed' | 'crashed' = 'open';
  readonly #deps: WorkloadDeps;
  readonly #events: CallEvents;
  #client: Client | undefined;

  constructor(deps: WorkloadDeps, events: CallEvents) {
    this.#deps = deps;
    this.#events = events;
    this.process = deps.sdk.begin({ isDriftBounded: true });
    this.tap = new Tap(this.process);
  }

  get client(): Client {
    if (this.#client === undefined) throw new Error('the application is not connected');
    return this.#client;
  }

  /** Connects, and opens the session with the member at `address`. */
  async start(address: string): Promise<void> {
    const { name, random, addresses } = this.process;
    const clock = { ...this.process.clock, setTimer: this.#setTimer.bind(this) };
    const log = (message: string): void => this.#deps.trace(`${name} logs: ${message}`);
    const logger = { debug: log, info: log, warn: log, error: log };
    this.tap.route = address;
    this.#client = await connect(addresses, {
      name,
      clock,
      random: withSeededIds(random),
      logger,
      transport: this.tap,
    });
    await this.#client.kv.put(name, '');
    this.tap.route = undefined;
    await this.#readFromAll();
  }

  async close(timeout: number): Promise<void> {
    this.state = 'closing';
    await this.client.close({ timeout });
    this.state = 'closed';
  }

  crash(): void {
    this.state = 'crashed';
    this.process.end();
  }

  call(spec: CallSpec): Call {
    const call: Call = { ...spec, app: this, isRunning: false, isSettled: false };
    const settle = (error?: Error): void => {
      call.isSettled = true;
      this.#deps.trace(`${call.id} ${error === undefined ? 'succeeds' : `rejects: ${error.message}`}`);
      this.#events.settled(call, error);
    };
    this.#events.called(call);
    this.#run(call, (grant) => this.#work(call, grant)).then(() => settle(), settle);
    return call;
  }

  /** Returns the oldest revision of the key that any member serves. The SDK spreads these reads over the members. */
  async #readFromAll(): Promise<number> {
    const reads = this.process.addresses.map(() => this.client.kv.get(KEY, { consistency: 'session' }));
    return Math.min(...(await Promise.all(reads)).map((entry) => entry?.modRevision ?? 0));
  }

  #setTimer(callback: () => void, ms: number): Timer {
    const timer = this.process.clock.setTimer(() => {
      this.timers.delete(timer);
      callback();
    }, ms);
    this.timers.add(timer);
    return {
      cancel: () => {
        if (this.timers.delete(timer)) timer.cancel();
      },
    };
  }

  async #run({ id, form, options: given }: Call, body: (grant: Held) => Promise<void>): Promise<void> {
    const { client } = this;
    const options = { ...(given.lease === undefined && { ttl: TTL_MS }), ...given, metadata: id };
    if (form === 'mutex') return client.mutex(LOCK).run(body, options);
    if (form === 'election') return client.election(LOCK).lead(body, { ...options, forceResign: 'signal' in given });
    if (form === 'steal') return client.locks.request(LOCK, { ...options, steal: true }, body);
    if (form !== 'multiLock') return client.locks.request(LOCK, { ...options, mode: form }, body);
    const length = this.#deps.random.below(4) === 0 ? 128 : 17;
    return client.multiLock(Array.from({ length }, (_, at) => `item/${at}`)).run(body, options);
  }

  async #work(call: Call, grant: Held): Promise<void> {
    const { client } = this;
    this.#deps.trace(`${call.id} starts with token ${grant.token}`);
    this.#events.started(call, grant);
    call.grant = grant;
    call.isRunning = true;
    call.abortedMs = undefined;
    call.wasFenced = false;
    grant.signal.addEventListener('abort', () => {
      if (call.isRunning && call.grant === grant) call.abortedMs = this.#deps.clock.now();
    });
    this.tap.onStep('callback start');
    this.#readFromAll().then(
      (revision) => this.#events.read(call, grant.token, revision),
      () => undefined,
    );
    await new Promise((resolve) => {
      void sleep(this.process.clock, call.workMs).then(resolve);
      if (call.callback === 'cooperative') grant.stopSignal.addEventListener('abort', resolve);
    });
    try {
      if (call.writes)
        call.writtenRevision = (await client.txn().require(grant).then(put(KEY, grant.attempt)).commit()).revision;
    } catch (error) {
      // The callback hides the error, so only the SDK can report the loss.
      call.wasFenced = isQuorateError(error, 'FENCED');
    }
    this.#deps.trace(`${call.id} returns`);
    call.isRunning = false;
    call.returnedMs = this.#deps.clock.now();
    this.tap.onStep('callback end');
  }
}
