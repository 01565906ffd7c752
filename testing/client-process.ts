/** One simulated process of an application: a real client with its own clock, random numbers and connections. */
import { checkTypes } from '../client/api/connect-options.ts';
import { invalid } from '../client/core/numbers.ts';
import { messageOf, propertyOf } from '../client/core/quorate-error.ts';
import { type Client, type Clock, connect, type Logger, type Random, type Timer } from '../client/index.ts';
import { callbackObservers } from '../client/lib/callback-observer.ts';
import { onAbort } from '../client/lib/on-abort.ts';
import type { TestClientOptions, TestProcess, Trackable } from './api.ts';
import type { CallbackLog } from './caught-errors.ts';
import { ClientTransport, type ClientTransportDeps } from './client-transport.ts';
import { TestClusterError } from './errors.ts';
import { currentInstance, type Instance, placeIn } from './globals/instance.ts';
import { removeSigtermListeners } from './globals/sigterm-listeners.ts';
import type { Scheduler } from './scheduler.ts';
import { brokenConnection, ProcessSteps, type Step } from './steps/process-steps.ts';
import type { Timeline } from './timeline.ts';
import { streamOf, withSeededIds } from './virtual/draws.ts';
import { clockOf, type SimProcess } from './virtual/process.ts';

export interface ClientProcessDeps
  extends Pick<ClientTransportDeps, 'process' | 'isExplored' | 'memberAt' | 'isCutOff' | 'listenerFor'> {
  /** Seeds the random numbers of this process. */
  readonly seed: number;
  /** True for a process from `spawn`, whose calls the test does not await itself. */
  readonly isSpawned: boolean;
  readonly hasVirtualGlobals: boolean;
  /** How many deploys the instance has had. */
  readonly deploys: number;
  readonly fail: (error: unknown) => void;
  /** Receives the steps of the application, if `explore` needs them. */
  readonly onStep: ((step: Step) => void) | undefined;
  readonly scheduler: Scheduler;
  readonly timeline: Timeline;
  readonly callbacks: CallbackLog;
  readonly exit: (process: ClientProcess) => void;
}

/** The errors that functions passed to `run` have thrown. */
const thrownInRun = new WeakSet<object>();

export class ClientProcess implements TestProcess, Instance {
  /** The name of the client. A deploy adds a number, such as `a (2)`, because two processes can then run at once. */
  readonly label: string;
  readonly clock: Clock;
  readonly startedAt: number;
  readonly isVirtual: boolean;
  readonly process: SimProcess;
  readonly steps: ProcessSteps | undefined;
  readonly transport: ClientTransport;
  isTerminating = false;
  /** True once a successor runs under the same name. Faults then hit only the successor. */
  isReplaced = false;
  /** Undefined until the client has connected. */
  client: Client | undefined;
  readonly #deps: ClientProcessDeps;
  /** A separate stream, so that the application's draws do not change those of the SDK. */
  readonly #random: Random;
  /** The reject functions of the pending `sleep` calls. */
  readonly #sleeps = new Set<(error: unknown) => void>();
  /** The reject functions of the pending `run` calls. */
  readonly #runs = new Set<(error: unknown) => void>();
  readonly name: string;

  constructor(name: string, deps: ClientProcessDeps) {
    this.name = name;
    const { seed, scheduler, process } = deps;
    this.#deps = deps;
    this.label = deps.deploys === 0 ? name : `${name} (${deps.deploys + 1})`;
    this.#random = streamOf(seed, 'application');
    this.process = process;
    this.startedAt = process.now();
    this.isVirtual = deps.hasVirtualGlobals;
    this.transport = new ClientTransport({ ...deps, time: scheduler.time, random: streamOf(seed, 'network') });
    this.steps = deps.onStep && new ProcessSteps(process, scheduler, deps.onStep);
    this.clock = {
      ...clockOf(process),
      setTimer: (callback, ms) => {
        if (!(typeof ms === 'number' && ms >= 0)) throw invalid('a delay must be at least 0, in milliseconds', ms);
        // As with setTimeout, the shortest delay is 1 ms. Otherwise a polling loop would stop time.
        return this.setTimer(callback, Math.max(1, ms), placeIn(this));
      },
    };
  }

  readonly exit = (): never => {
    this.#deps.exit(this);
    // The code after the call must not run. The errors of an ended process fail no test.
    throw this.#killedError();
  };

  readonly sleep = (ms: number, signal?: AbortSignal): Promise<void> =>
    new Promise((resolve, reject) => {
      const fail = (error: unknown): void => {
        timer.cancel();
        this.#sleeps.delete(fail);
        reject(error);
      };
      const timer = this.clock.setTimer(() => {
        this.#sleeps.delete(fail);
        forget();
        resolve();
      }, ms);
      this.#sleeps.add(fail);
      const forget = onAbort(signal, () => this.process.run(() => fail(signal?.reason)));
    });

  readonly random = (): number => this.#random.below(2 ** 32) / 2 ** 32;

  readonly track = <Result>(work: Trackable<Result>): Promise<Result> =>
    trackIo(this.#deps.scheduler, this, work, (callback) => this.process.run(callback));

  readonly run = <Result>(work: () => Result | PromiseLike<Result>): Promise<Result> =>
    new Promise((resolve, reject) => {
      if (typeof work !== 'function') throw invalid('run needs a function', work);
      if (this.process.isEnded) throw this.#killedError();
      this.#runs.add(reject);
      this.process.run(() => {
        void (async () => work())()
          .then(resolve, (error: Error) => {
            thrownInRun.add(Object(error) as object);
            reject(error);
          })
          .finally(() => this.#runs.delete(reject));
      });
    });

  readonly setTimer: Instance['setTimer'] = (callback, ms, place, isImmediate = false) => {
    const { steps } = this;
    const fire = steps && place ? (): void => steps.take({ kind: 'timer', place }, callback) : callback;
    const set = (): Timer => clockOf(this.process).setTimer(fire, ms);
    return isImmediate ? set() : this.#deps.scheduler.asTimer(set);
  };

  readonly crash = (error: unknown): void => {
    if (!this.process.isEnded) this.#deps.fail(error);
  };

  async connect(addresses: readonly string[], options: TestClientOptions): Promise<Client> {
    const { label: name, transport } = this;
    const clock = clockOf(this.process);
    const random = withSeededIds(streamOf(this.#deps.seed, 'client'));
    const logger = options.logger === undefined ? this.#timelineLogger() : forwardingTo(options.logger);
    callbackObservers.set(logger, this.#deps.callbacks.observerOf(this));
    this.client = await connect(addresses, { ...options, name, transport, clock, random, logger });
    return this.client;
  }

  kill(): void {
    if (this.process.isEnded) return;
    this.process.end();
    this.transport.processEnded();
    this.#sleeps.clear();
    removeSigtermListeners((owner) => owner === this);
    for (const reject of this.#runs) reject(this.#killedError());
    // The code of a spawned process must not run on, not even to handle a rejection.
    if (!this.#deps.isSpawned) this.client?.abandon();
  }

  /** Closes the client because the test has failed. Unless the test has received `error`, its pending calls report it. */
  abandon(error: unknown, isReported: boolean): void {
    const isAwaited = !isReported && !this.#deps.isSpawned;
    this.client?.abandon(isAwaited ? messageOf(error) : undefined);
    if (isAwaited) for (const fail of [...this.#sleeps]) fail(error);
    if (!isReported) for (const reject of this.#runs) reject(error);
  }

  #killedError(): TestClusterError {
    return new TestClusterError('KILLED', `the process ${JSON.stringify(this.name)} was killed`);
  }

  #timelineLogger(): Logger {
    const ignore = (): void => undefined;
    const log = (message: string, ...[detail]: readonly unknown[]): void => {
      // Warnings about lost leases repeat what the timeline shows of faults and lock holders.
      const kind = propertyOf(detail, 'kind');
      if (kind !== 'leaseAtRisk' && kind !== 'leaseLost') this.#deps.timeline.add(`${this.label} logs: ${message}`);
    };
    return { debug: ignore, info: ignore, warn: log, error: log };
  }
}

/** Returns a new logger, because the logger identifies a client's observer, and several clients may share `logger`. */
function forwardingTo(logger: Logger): Logger {
  checkTypes({ logger });
  return {
    debug: (...args) => logger.debug(...args),
    info: (...args) => logger.info(...args),
    warn: (...args) => logger.warn(...args),
    error: (...args) => logger.error(...args),
  };
}

/** Returns whether the application threw `error` inside `run`, as opposed to the scenario's own code. */
export function isFromInstance(error: unknown): boolean {
  return thrownInRun.has(Object(error) as object);
}

/**
 * Tracks real I/O, as two steps of `instance`. A function runs outside of any instance, so that the I/O gets real timers.
 * `deliver` runs the callback that passes the result on.
 */
export function trackIo<Result>(
  scheduler: Scheduler,
  instance: Instance | undefined,
  work: Trackable<Result>,
  deliver: (callback: () => void) => void,
): Promise<Result> {
  const start = (run: Parameters<Scheduler['track']>[1]): Promise<Result> =>
    scheduler.track(typeof work === 'function' ? currentInstance.run(undefined, work) : work, run);
  if (instance?.steps === undefined) return start(deliver);
  const { steps, process } = instance;
  const call = steps.callStep({ canFail: typeof work === 'function' });
  const result: Step = { kind: 'result', place: call.place };
  const run = (): Promise<Result> =>
    start((settle, reject) =>
      deliver(() => steps.take(result, () => (steps.takeFailure() ? reject(brokenConnection()) : settle()))),
    );
  steps.ioStarted();
  if (typeof work === 'function' && steps.isInterruptedAt(call))
    return new Promise<void>((resume) => process.run(resume)).then(run);
  return steps.takeFailure() ? scheduler.track(Promise.reject(brokenConnection()), deliver) : run();
}
