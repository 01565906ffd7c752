/**
 * One call of a dependency. It ends with a promise or a Node.js callback, and may call back into the application
 * meanwhile, as a transaction does. Virtual time waits for the dependency, and continues while the application works.
 */
import { currentInstance, type Instance } from '../globals/instance.js';
import type { InstanceWarnings } from '../instance-warnings.js';
import { currentPlace } from '../steps/place.js';
import { brokenConnection, type Step } from '../steps/process-steps.js';
import type { PendingIo, RealCalls } from './real-calls.js';
import { aborterOf, isCallback, isNodeCallback, isStarted, isThenable, type Method, unwrap } from './values.js';

export interface CallDeps {
  readonly calls: RealCalls;
  readonly warnings: InstanceWarnings;
  readonly wrap: (value: unknown) => unknown;
  /** Marks the application's result of a transaction, which comes back unchanged. */
  readonly keep: (value: unknown) => void;
  /** Calls a callback of the application. The calls that it makes before it returns cannot be postponed. */
  readonly callBack: (callback: () => unknown) => unknown;
}

/** The places at which a callback was not called in time, so that later runs do not wait for a listener again. */
const listenerPlaces = new Set<string>();
const LISTENER_PLACES_MAX = 1_000;
/** The call that each function was last passed to, and the proxy that the dependency got for it. */
const callbacks = new WeakMap<object, WeakMap<object, { call: TrackedCall; readonly proxy: Method }>>();
const SCENARIO = {};

export class TrackedCall {
  readonly #deps: CallDeps;
  readonly #instance: Instance | undefined = currentInstance.getStore();
  /** Counts the synchronous calls of the process. */
  readonly #synchronousCalls: { count: number };
  readonly #step: Step | undefined;
  readonly #self: unknown;
  /** `starting` while the method runs, and then what it has returned. */
  #form: 'starting' | 'promise' | 'builder' | 'callback' | 'done' = 'starting';
  #hasCalledBack = false;
  /** How many callbacks of the application are still running. */
  #running = 0;
  #pending: PendingIo | undefined;
  /** Further calls of a Node.js callback, which must not overtake its first call. */
  readonly #repeated: (() => unknown)[] = [];
  #onCallback: ((callback: (...args: unknown[]) => void, args: unknown[]) => void) | undefined;

  constructor(deps: CallDeps, synchronousCalls: { count: number }, step: Step | undefined, self: unknown) {
    this.#deps = deps;
    this.#synchronousCalls = synchronousCalls;
    this.#step = step;
    this.#self = self;
  }

  start(name: string, invoke: Method, args: readonly unknown[]): unknown {
    const { count } = this.#synchronousCalls;
    const given = args.map((arg) => (isCallback(arg) ? this.#bind(arg) : unwrap(arg)));
    // Outside of the instance, the dependency gets real timers.
    const returned = currentInstance.run(undefined, () => invoke(...given));
    if (isStarted(returned)) return this.#await(returned, count);
    // A transaction has begun before it is awaited, unlike a query builder.
    if (isThenable(returned) && aborterOf(returned) !== undefined)
      return this.#await(
        currentInstance.run(undefined, async () => returned),
        count,
      );
    this.#form = isThenable(returned) ? 'builder' : 'done';
    // Some drivers return the query or themselves, whereas a subscription returns a function that ends it.
    const last = args.at(-1);
    const mayCallBack =
      returned === undefined ? isCallback(last) : isNodeCallback(last) && typeof returned !== 'function';
    if (mayCallBack && this.#form === 'done' && !this.#hasCalledBack && name !== 'forEach')
      this.#awaitCallback(name, count);
    else this.#synchronousCalls.count += 1;
    return this.#deps.wrap(returned);
  }

  #await(returned: Promise<unknown>, count: number): Promise<unknown> {
    this.#form = 'promise';
    const work = currentInstance.run(undefined, async () => this.#receive(await returned));
    return new Promise((resolve, reject) => {
      this.#track(work, count, (error) => {
        if (error === undefined) return resolve(work);
        void work.then((result) => this.#deps.calls.abort(unwrap(result, 0)), reject);
        reject(error);
      });
    });
  }

  #awaitCallback(name: string, count: number): void {
    const place = this.#step?.place ?? currentPlace();
    const giveUp = (): void => {
      this.#form = 'done';
      if (listenerPlaces.size < LISTENER_PLACES_MAX) listenerPlaces.add(place.id);
      this.#deps.warnings.untrackedCallback(name, place.text);
    };
    let deliver: (error: Error | undefined) => void;
    const work = new Promise<void>((resolve) => {
      this.#onCallback = (callback, args) => {
        const results = args.map((arg) => this.#receive(arg));
        deliver = (error) => {
          if (error !== undefined) this.#deps.calls.abort(args[1]);
          callback(...(error === undefined ? results : [error]));
          for (const repeat of this.#repeated.splice(0)) repeat();
        };
        resolve();
      };
    });
    if (listenerPlaces.has(place.id)) return giveUp();
    this.#form = 'callback';
    this.#track(work, count, (error) => deliver(error), giveUp);
  }

  /** Calls `deliver` in virtual time, with an error if `explore` lets the call fail. */
  #track(work: Promise<unknown>, count: number, deliver: (error?: Error) => void, giveUp?: () => void): void {
    const { calls } = this.#deps;
    const { process, steps } = this.#instance ?? {};
    const settle = (): void => {
      this.#form = 'done';
      const step = this.#step;
      if (steps === undefined || step === undefined) return deliver();
      // Postponing a call postpones the later calls of the same tick too, and a synchronous one must return its result.
      const call = this.#synchronousCalls.count === count && step.isNested !== true ? step : undefined;
      steps.take({ kind: 'result', place: step.place, call }, () => {
        const fails = steps.takeFailure();
        if (fails) calls.abort(this.#self);
        deliver(fails ? brokenConnection() : undefined);
      });
    };
    steps?.ioStarted();
    this.#pending = calls.add(work, process, () => (process === undefined ? settle() : process.run(settle)), giveUp);
    if (this.#running > 0) this.#pending.suspend();
  }

  #receive(result: unknown): unknown {
    const [owner, close] = [this.#instance?.process, aborterOf(result)];
    if (owner !== undefined && close !== undefined)
      this.#deps.calls.connections.set(result as object, { owner, close });
    return this.#deps.wrap(result);
  }

  /** Returns the function for the dependency. It is the same in each call, so that a listener can be removed again. */
  #bind(callback: Method): Method {
    const owner = this.#instance?.process ?? SCENARIO;
    const known = callbacks.get(owner) ?? new WeakMap();
    const earlier = known.get(callback);
    const isReusable = earlier !== undefined && earlier.call.#form !== 'callback' && earlier.call.#form !== 'promise';
    const entry: { call: TrackedCall; readonly proxy: Method } = isReusable
      ? Object.assign(earlier, { call: this })
      : {
          call: this,
          proxy: new Proxy(callback, { apply: (_, self, args) => entry.call.#onCall(callback, self, args) }),
        };
    callbacks.set(owner, known.set(callback, entry));
    return entry.proxy;
  }

  #onCall(callback: Method, self: unknown, args: unknown[]): unknown {
    const { wrap, callBack } = this.#deps;
    const instance = this.#instance;
    this.#hasCalledBack = true;
    // A query builder calls the parts of a query when it compiles the query.
    if (this.#form === 'builder') {
      const part = unwrap(Reflect.apply(callback, self, args));
      if (isStarted(part)) this.#deps.warnings.asyncPart(this.#step?.place.text ?? 'an unknown place');
      return part;
    }
    const call = (...given: unknown[]): unknown =>
      currentInstance.run(instance, () => Reflect.apply(callback, wrap(self), given));
    const onCallback = this.#onCallback;
    this.#onCallback = undefined;
    if (onCallback !== undefined && this.#form === 'callback')
      return onCallback((...given) => this.#guard(call, given), args);
    // The call was slow, and no registration of a listener.
    if (onCallback !== undefined && args.length > 1 && args[0] === null) listenerPlaces.clear();
    const run = (): unknown => unwrap(callBack(() => call(...args.map(wrap))));
    const process = instance?.process;
    if (this.#form === 'callback') return void this.#repeated.push(run);
    // A dependency must not wait for the listener of a paused or killed process.
    if (this.#form === 'done' && process?.isRunning === false) return process.run(run);
    const canRun = process === undefined || process.isRunning || this.#form === 'starting';
    const result = canRun ? run() : new Promise((resolve) => process.run(() => resolve((async () => run())())));
    return isStarted(result) && this.#form !== 'done' ? this.#awaitApplication(result) : result;
  }

  #guard(call: Method, args: readonly unknown[]): void {
    try {
      call(...args);
    } catch (error) {
      if (this.#instance === undefined) throw error;
      this.#instance.crash(error);
    }
  }

  /** Lets virtual time pass until `work` settles. A kill rejects it, so that the dependency rolls its transaction back. */
  #awaitApplication(work: Promise<unknown>): Promise<unknown> {
    const { calls, keep } = this.#deps;
    const owner = this.#instance?.process;
    this.#running += 1;
    this.#pending?.suspend();
    return new Promise((resolve, reject) => {
      const end = (settle: () => void): void => {
        if (--this.#running === 0) this.#pending?.resume();
        settle();
      };
      const ended = (settle: () => void): unknown => calls.connections.delete(work) && end(settle);
      calls.connections.set(work, { owner, close: () => end(() => reject(brokenConnection())) });
      work.then(
        (result) => {
          keep(result);
          ended(() => resolve(unwrap(result)));
        },
        (error: Error) => ended(() => reject(error)),
      );
    });
  }
}
