/**
 * One call of a dependency. It ends with a promise or a Node.js callback, and may call back into the application
 * meanwhile, as a transaction does. Virtual time waits for the dependency, and continues while the application works.
 */
import { types } from 'node:util';
import { currentInstance, type Instance } from '../globals/instance.ts';
import type { InstanceWarnings } from '../instance-warnings.ts';
import { currentPlace } from '../steps/place.ts';
import { brokenConnection, type Step } from '../steps/process-steps.ts';
import type { SimProcess } from '../virtual/process.ts';
import type { CallbackProxies, CallbackUser } from './callback-proxies.ts';
import { currentNesting, type Nesting } from './nesting.ts';
import type { PendingIo, RealCalls } from './real-calls.ts';
import {
  aborterOf,
  isCallback,
  isErrorFirst,
  isHandle,
  isNodeCallback,
  isStarted,
  isThenable,
  isTransaction,
  keptInside,
  type Method,
  unwrap,
} from './values.ts';

export interface CallDeps {
  readonly calls: RealCalls;
  readonly warnings: InstanceWarnings;
  readonly wrap: (value: unknown) => unknown;
  /** Wraps an argument of a callback. `mayBeConnection` is false for an event or an item of a synchronous iteration. */
  readonly wrapArgument: (value: unknown, mayBeConnection: boolean) => unknown;
  /** The objects that the application has passed to a dependency. */
  readonly own: WeakSet<object>;
  readonly callbacks: CallbackProxies;
  /** Calls a callback of the application. The calls that it makes before it returns cannot be postponed. */
  readonly callBack: (callback: () => unknown) => unknown;
}

/** The places at which a callback was not called in time, so that later runs do not wait for a listener again. */
const listenerPlaces = new Set<string>();
const LISTENER_PLACES_MAX = 1_000;
/** How many methods of dependencies are on the stack. */
let runningMethods = 0;

export class TrackedCall implements CallbackUser {
  form: CallbackUser['form'] = 'starting';
  hasCalledBack = false;
  readonly #deps: CallDeps;
  readonly #instance: Instance | undefined = currentInstance.getStore();
  readonly #outer = this.#instance === undefined ? currentNesting.getStore() : undefined;
  readonly #nesting: Nesting = { undelivered: 0 };
  /** Counts the synchronous calls of the process. */
  readonly #synchronousCalls: { count: number };
  readonly #step: Step | undefined;
  /** The last result of an async callback, which a transaction returns to the application. */
  #ownResult: unknown;
  /** How many callbacks of the application are still running. */
  #running = 0;
  #pending: PendingIo | undefined;
  /** Further calls of a Node.js callback, which must not overtake its first call. */
  readonly #repeated: (() => unknown)[] = [];
  #isListener = false;
  /** Stops waiting for a callback that has turned out to be a listener. */
  #stopWaiting: (() => void) | undefined;
  #onCallback: ((callback: (...args: unknown[]) => void, args: unknown[]) => void) | undefined;
  readonly self: unknown;
  readonly name: string;

  constructor(
    deps: CallDeps,
    synchronousCalls: { count: number },
    step: Step | undefined,
    self: unknown,
    name: string,
  ) {
    this.self = self;
    this.name = name;
    this.#deps = deps;
    this.#synchronousCalls = synchronousCalls;
    this.#step = step;
  }

  get process(): SimProcess | undefined {
    return this.#instance?.process;
  }

  start(invoke: Method, args: readonly unknown[]): unknown {
    const { count } = this.#synchronousCalls;
    const returned = this.#invoke(invoke, args);
    if (isStarted(returned)) return this.#await(returned, count);
    // A transaction has begun before it is awaited, unlike a query builder.
    if (isThenable(returned) && isTransaction(returned))
      return this.#await(
        currentInstance.run(undefined, async () => returned),
        count,
      );
    this.form = isThenable(returned) ? 'builder' : 'done';
    // Some drivers return the query or themselves, whereas a subscription returns a function that ends it.
    const last = args.at(-1);
    const mayCallBack =
      returned === undefined ? isCallback(last) : isNodeCallback(last) && typeof returned !== 'function';
    if (mayCallBack && this.form === 'done' && !this.hasCalledBack && this.name !== 'forEach')
      this.#awaitCallback(count, returned === undefined);
    else this.#synchronousCalls.count += 1;
    return this.#deps.wrap(returned);
  }

  #invoke(invoke: Method, args: readonly unknown[]): unknown {
    const { callbacks, own } = this.#deps;
    const given = args.map((arg) => (isCallback(arg) ? callbacks.proxyOf(arg, this) : unwrap(arg, undefined, own)));
    runningMethods += 1;
    try {
      // Outside of the instance, the dependency gets real timers.
      return currentInstance.run(undefined, () => currentNesting.run(this.#nesting, invoke, ...given));
    } finally {
      runningMethods -= 1;
      this.form = 'done';
    }
  }

  #await(returned: Promise<unknown>, count: number): Promise<unknown> {
    this.form = 'promise';
    const work = currentInstance.run(undefined, async () => {
      const result = await returned;
      return this.#receive(result, result === this.#ownResult ? result : this.#deps.wrap(result));
    });
    return new Promise((resolve, reject) => {
      this.#track(work, count, (error) => {
        if (error === undefined) return resolve(work);
        void work.then((result) => this.#deps.calls.abort(unwrap(result, 0)), reject);
        reject(error);
      });
    });
  }

  /** `isExpected` is false if only the number of its parameters suggests that the callback receives a result. */
  #awaitCallback(count: number, isExpected: boolean): void {
    const place = this.#step?.place ?? currentPlace();
    const giveUp = (): void => {
      this.form = 'done';
      if (listenerPlaces.size < LISTENER_PLACES_MAX) listenerPlaces.add(place.id);
      if (isExpected) this.#deps.warnings.untrackedCallback(this.name, place.text);
    };
    let deliver: (error: Error | undefined) => void;
    const work = new Promise<void>((resolve) => {
      this.#stopWaiting = () => {
        this.form = 'done';
        this.#isListener = true;
        resolve();
      };
      this.#onCallback = (callback, args) => {
        const { wrapArgument } = this.#deps;
        const results = args.map((arg) =>
          isErrorFirst(args) ? this.#receive(arg, wrapArgument(arg, true)) : wrapArgument(arg, false),
        );
        deliver = (error) => {
          if (error !== undefined) this.#deps.calls.abort(args[1]);
          callback(...(error === undefined ? results : [error]));
          for (const repeat of this.#repeated.splice(0)) repeat();
        };
        resolve();
      };
    });
    if (listenerPlaces.has(place.id)) return giveUp();
    this.form = 'callback';
    this.#track(work, count, (error) => deliver(error), giveUp);
  }

  /** Calls `deliver` in virtual time, with an error if `explore` lets the call fail. */
  #track(work: Promise<unknown>, count: number, deliver: (error?: Error) => void, giveUp?: () => void): void {
    const { calls } = this.#deps;
    const { process, steps } = this.#instance ?? {};
    const settle = (): void => {
      if (this.#isListener) return;
      this.form = 'done';
      const step = this.#step;
      if (steps === undefined || step === undefined) return deliver();
      // Postponing a call postpones the later calls of the same tick too, and a synchronous one must return its result.
      const call = this.#synchronousCalls.count === count && step.isNested !== true ? step : undefined;
      steps.take({ kind: 'result', place: step.place, method: this.name, call }, () => {
        const fails = steps.takeFailure();
        if (fails) calls.abort(this.self);
        deliver(fails ? brokenConnection() : undefined);
      });
    };
    steps?.ioStarted();
    this.#pending = calls.add(work, process, () => (process === undefined ? settle() : process.run(settle)), {
      giveUp,
      nesting: this.#nesting,
      outer: this.#outer,
    });
    if (this.#running > 0) this.#pending.suspend();
  }

  /** Returns `wrapped`. If that is the proxy of a connection or a transaction, a kill will end it. */
  #receive(result: unknown, wrapped: unknown): unknown {
    if (Object.is(result, wrapped)) return wrapped;
    const [owner, close] = [this.process, aborterOf(result)];
    if (owner !== undefined && close !== undefined)
      this.#deps.calls.connections.set(result as object, { owner, close });
    if (!isHandle(result)) keptInside.add(wrapped as object);
    return wrapped;
  }

  onCall(callback: Method, self: unknown, args: unknown[]): unknown {
    const { wrapArgument, callBack } = this.#deps;
    const instance = this.#instance;
    this.hasCalledBack = true;
    // A query builder calls the parts of a query when it compiles the query.
    if (this.form === 'builder') {
      const part = unwrap(Reflect.apply(callback, self, args));
      if (isStarted(part)) this.#deps.warnings.asyncPart(this.#step?.place.text ?? 'an unknown place');
      return part;
    }
    const call = (...given: unknown[]): unknown =>
      currentInstance.run(instance, () => Reflect.apply(callback, wrapArgument(self, false), given));
    const onCallback = this.#onCallback;
    this.#onCallback = undefined;
    // Another method, such as `publish`, is calling a listener.
    if (onCallback !== undefined && runningMethods > 0 && !isErrorFirst(args)) this.#stopWaiting?.();
    if (onCallback !== undefined && this.form === 'callback')
      return onCallback((...given) => this.#guard(call, given), args);
    // The call was slow, and no registration of a listener.
    if (onCallback !== undefined && args.length > 1 && args[0] === null) listenerPlaces.clear();
    const isAsync = (): boolean => [callback, Reflect.get(Object(this.self), this.name)].some(types.isAsyncFunction);
    const mayBeConnection = this.form === 'promise' || (this.form === 'starting' && isAsync()) || isErrorFirst(args);
    const run = (): unknown => unwrap(callBack(() => call(...args.map((arg) => wrapArgument(arg, mayBeConnection)))));
    const process = instance?.process;
    if (this.form === 'callback') return void this.#repeated.push(run);
    // A dependency must not wait for the listener of a paused or killed process.
    if (this.form === 'done' && process?.isRunning === false) return process.run(run);
    const canRun = process === undefined || process.isRunning || this.form === 'starting';
    const result = canRun ? run() : new Promise((resolve) => process.run(() => resolve((async () => run())())));
    return isStarted(result) && this.form !== 'done' ? this.#awaitApplication(result) : result;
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
    const { calls } = this.#deps;
    const owner = this.#instance?.process;
    this.#running += 1;
    this.#pending?.suspend();
    const outcome: Promise<unknown> = new Promise((resolve, reject) => {
      const end = (settle: () => void): void => {
        if (--this.#running === 0) this.#pending?.resume();
        settle();
      };
      const ended = (settle: () => void): unknown => calls.connections.delete(work) && end(settle);
      const abort = (): void => {
        // A finished call has no transaction, and a pending one may ignore the callback's promise.
        if (this.form !== 'promise') return;
        outcome.catch(() => undefined);
        reject(brokenConnection());
      };
      calls.connections.set(work, { owner, close: () => end(abort) });
      work.then(
        (result) => {
          this.#ownResult = result;
          ended(() => resolve(unwrap(result)));
        },
        (error: Error) => ended(() => reject(error)),
      );
    });
    return outcome;
  }
}
