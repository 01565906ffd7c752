/** The proxies of `trackCalls`. They know no library: a call is I/O if it returns a promise or takes a Node.js callback. */
import { currentInstance } from '../globals/instance.ts';
import type { InstanceWarnings } from '../instance-warnings.ts';
import type { Scheduler } from '../scheduler.ts';
import type { Place } from '../steps/place.ts';
import { brokenConnection, type Step } from '../steps/process-steps.ts';
import { CallbackProxies } from './callback-proxies.ts';
import { PromiseSubclasses } from './promise-subclasses.ts';
import type { RealCalls } from './real-calls.ts';
import { type CallDeps, TrackedCall } from './tracked-call.ts';
import {
  copyOf,
  hasMethods,
  isCallback,
  isHandle,
  isNodeCallback,
  isRecord,
  isThenable,
  keptInside,
  type Method,
  originals,
  unwrap,
} from './values.ts';

/** The methods with which an application gives up a connection from a pool, or a transaction that has none. */
const RETURNING: readonly PropertyKey[] = ['release', 'destroy', 'close', Symbol.dispose, Symbol.asyncDispose];
const ENDING: readonly PropertyKey[] = ['commit', 'rollback'];
const AWAITING: readonly PropertyKey[] = ['then', 'catch', 'finally'];
const LISTENING = /^(on|once|off)$|Listener$/;

export class DependencyProxies {
  readonly #calls: RealCalls;
  readonly #subclasses: PromiseSubclasses;
  readonly #callDeps: CallDeps;
  readonly #proxies = new WeakMap<object, object>();
  /** The name of the property under which each method was last read. */
  readonly #names = new WeakMap<object, PropertyKey>();
  /** Where the application has last changed each query builder. Its `then` is called without a stack. */
  readonly #builtAt = new WeakMap<object, Place>();
  readonly #synchronousCalls = new WeakMap<object, { count: number }>();
  /** The listeners that each process has registered, with the functions that run them in that process. */
  readonly #listeners = new WeakMap<object, WeakMap<object, Method>>();
  /** Above 0 while a dependency calls a callback of the application. */
  #depth = 0;
  readonly #handler: ProxyHandler<object> = {
    get: (target, name) => this.#get(target, name),
    set: (target, name, value) => Reflect.set(target, name, unwrap(value)),
    apply: (method, self, args) => this.#apply(method as Method, unwrap(self, 0), args),
  };

  constructor(scheduler: Scheduler, calls: RealCalls, warnings: InstanceWarnings) {
    this.#calls = calls;
    this.#subclasses = new PromiseSubclasses(scheduler);
    this.#callDeps = {
      calls,
      warnings,
      wrap: (value) => this.#wrap(value),
      wrapArgument: (value, mayBeConnection) => this.#wrapArgument(value, mayBeConnection),
      own: new WeakSet(),
      callbacks: new CallbackProxies(),
      callBack: (callback) => this.#callBack(callback),
    };
  }

  /** Returns the proxy of a dependency that the test has passed to `trackCalls`. */
  track<Dependency extends object>(dependency: Dependency): Dependency {
    const proxy = this.#proxyOf(dependency);
    keptInside.add(proxy);
    return proxy;
  }

  #proxyOf<Target extends object>(wrapped: Target): Target {
    const target = unwrap(wrapped, 0) as object;
    const proxy = this.#proxies.getOrInsertComputed(target, () => new Proxy(target, this.#handler));
    originals.set(proxy, target);
    return proxy as Target;
  }

  #wrap(value: unknown): unknown {
    return hasMethods(value) ? this.#proxyOf(value) : value;
  }

  #wrapArgument(value: unknown, mayBeConnection: boolean): unknown {
    if (!hasMethods(value) || this.#callDeps.own.has(value)) return value;
    const isTracked = this.#proxies.has(value) || isHandle(value) || (mayBeConnection && !isRecord(value));
    return isTracked ? this.#proxyOf(value) : value;
  }

  #callBack(callback: () => unknown): unknown {
    this.#depth += 1;
    try {
      return callback();
    } finally {
      this.#depth -= 1;
    }
  }

  #get(target: object, name: PropertyKey): unknown {
    const value: unknown = Reflect.get(target, name);
    const { configurable, writable } = Reflect.getOwnPropertyDescriptor(target, name) ?? {};
    // A proxy must return a frozen property unchanged.
    if (name === 'constructor' || name === 'prototype' || (configurable === false && writable === false)) return value;
    if (typeof value !== 'function') return this.#wrap(value);
    // `call`, `apply` and `bind` must get the proxy of their function.
    if (typeof target === 'function' && ['call', 'apply', 'bind'].includes(String(name))) return value;
    // A query builder starts its I/O when it is awaited.
    if (AWAITING.includes(name) && isThenable(target)) {
      const start = (): object =>
        this.#call('then', undefined, async () => target, [], this.#builtAt.get(target)) as object;
      return (...args: unknown[]) => {
        const promise = start();
        this.#subclasses.release(target);
        return Reflect.apply(Reflect.get(promise, name) as Method, promise, args);
      };
    }
    this.#names.set(value, name);
    return this.#proxyOf(value);
  }

  #apply(method: Method, self: unknown, given: unknown[]): unknown {
    const name = this.#names.get(method) ?? method.name;
    const text = String(name);
    if (LISTENING.test(text)) {
      const args = given.map((arg) => this.#bindListener(unwrap(arg)));
      return this.#wrap(Reflect.apply(method, self, args));
    }
    const invoke: Method = (...args) => {
      const isEnd = RETURNING.includes(name) || this.#endsTransaction(name, self);
      // The driver's callback `done` is the connection's method `release`.
      const owner = self ?? [...this.#calls.connections.keys()].find((one) => Reflect.get(one, 'release') === method);
      const returned = [
        isEnd || self === undefined ? owner : undefined,
        text.startsWith('release') || this.#endsTransaction(name, args[0]) ? args[0] : undefined,
      ];
      for (const connection of returned) this.#calls.connections.delete(connection as object);
      // The pool has already taken a broken connection back.
      if (!ENDING.includes(name) && returned.some((one) => this.#calls.aborted.has(one as object))) return undefined;
      return Reflect.apply(method, self, args);
    };
    return this.#call(text, self, invoke, given);
  }

  /** A pooled connection, and a dependency with the option `close`, stay open after a commit. */
  #endsTransaction(method: PropertyKey, object: unknown): boolean {
    const isDependency = this.#calls.connections.get(object as object)?.isOwn === true;
    return ENDING.includes(method) && !isDependency && !('release' in Object(object));
  }

  /** Makes an event listener of an instance wait during a pause, and end with a kill. */
  #bindListener(listener: unknown): unknown {
    const process = currentInstance.getStore()?.process;
    if (process === undefined || typeof listener !== 'function') return listener;
    const known = this.#listeners.getOrInsertComputed(process, () => new WeakMap());
    return known.getOrInsert(listener, function (this: unknown, ...args: unknown[]): void {
      process.run(() => void Reflect.apply(listener, this, args));
    });
  }

  #call(name: string, self: unknown, invoke: Method, args: unknown[], builtAt?: Place): unknown {
    const { process, steps } = currentInstance.getStore() ?? {};
    const last = args.at(-1);
    const callback = isNodeCallback(last) ? last : undefined;
    const hasCallback = args.some(isCallback);
    // How a call with another kind of function reports a failure is unknown.
    const canFail = callback !== undefined || !hasCallback;
    const isNested = this.#depth > 0;
    const step = steps?.callStep({ mayBeSynchronous: true, canFail, isNested, method: name }, builtAt, args);
    if (step !== undefined && !isNested) steps?.isInterruptedAt(step);
    if (steps?.takeFailure() === true) {
      this.#calls.abort(self);
      const failure = this.#start(name, self, () => Promise.reject(brokenConnection()), [], undefined);
      return callback === undefined ? failure : void (failure as Promise<never>).catch(callback);
    }
    if (process === undefined || process.isRunning || isNested) return this.#start(name, self, invoke, args, step);
    // The application runs on until its next `await`. Meanwhile it can change the arguments, or continue a chain of
    // calls such as `multi().incr(key)`.
    const copies = copyOf(args) as unknown[];
    let result: Record<PropertyKey, Method> | undefined;
    const start = (): unknown =>
      this.#start(name, self, (...given) => (result = invoke(...given) as typeof result), copies, step);
    return new Proxy(new Promise<void>((resume) => process.run(resume)).then(start), {
      get: (promise, next) => {
        const own: unknown = Reflect.get(promise, next);
        if (own !== undefined || typeof next === 'symbol') return typeof own === 'function' ? own.bind(promise) : own;
        return (...chained: unknown[]) =>
          this.#call(next, undefined, (...later) => result?.[next]?.(...later), chained);
      },
    });
  }

  #start(name: string, self: unknown, invoke: Method, args: readonly unknown[], step: Step | undefined): unknown {
    const owner = currentInstance.getStore()?.process ?? this;
    const synchronousCalls = this.#synchronousCalls.getOrInsert(owner, { count: 0 });
    const result = new TrackedCall(this.#callDeps, synchronousCalls, step, self, name).start(invoke, args);
    const builder = originals.get(result as object);
    this.#subclasses.waitFor(builder);
    for (const arg of args) this.#subclasses.release(unwrap(arg, 0));
    // The call that has built the query is another point, at which nothing can be postponed.
    if (builder !== undefined && step !== undefined)
      this.#builtAt.set(builder, { ...step.place, id: `${step.place.id} then` });
    return result;
  }
}
