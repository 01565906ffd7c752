/** The proxies of `trackCalls`. They know no library: a call is I/O if it returns a promise. */
import { types } from 'node:util';
import { currentInstance } from '../globals/instance.js';
import type { InstanceWarnings } from '../instance-warnings.js';
import { currentPlace } from '../steps/place.js';
import type { Step } from '../steps/process-steps.js';
import type { RealCalls } from './real-calls.js';

type Method = (...args: unknown[]) => unknown;

/** The methods with which an application gives up a connection from a pool. */
const RETURNING: readonly PropertyKey[] = ['release', 'destroy', 'close', Symbol.dispose, Symbol.asyncDispose];
const LISTENING = /^(on|once|off)$|Listener$/;
/** How deep the arguments of a postponed call are copied. */
const COPY_DEPTH_MAX = 8;
/** Objects with methods that are plain values. */
const VALUE_TESTS = [
  Array.isArray,
  types.isAnyArrayBuffer,
  types.isArrayBufferView,
  types.isDate,
  types.isMap,
  types.isSet,
  types.isRegExp,
  types.isNativeError,
  types.isPromise,
];

/** The object behind each proxy. */
const originals = new WeakMap<object, object>();

export class DependencyProxies {
  readonly #calls: RealCalls;
  readonly #warnings: InstanceWarnings;
  readonly #proxies = new WeakMap<object, object>();
  /** The name of the property under which each method was last read. */
  readonly #names = new WeakMap<object, PropertyKey>();
  /** Counts the synchronous calls of each process. */
  readonly #synchronousCalls = new WeakMap<object, number>();
  /** The listeners that each process has registered, with the functions that run them in that process. */
  readonly #listeners = new WeakMap<object, WeakMap<object, Method>>();
  readonly #handler: ProxyHandler<object> = {
    get: (target, name) => this.#get(target, name),
    set: (target, name, value) => Reflect.set(target, name, unwrap(value)),
    apply: (method, self, args) => this.#apply(method as Method, unwrap(self), args.map(unwrap)),
  };

  constructor(calls: RealCalls, warnings: InstanceWarnings) {
    this.#calls = calls;
    this.#warnings = warnings;
  }

  proxyOf<Target extends object>(wrapped: Target): Target {
    const target = unwrap(wrapped) as object;
    const proxy = this.#proxies.get(target) ?? new Proxy(target, this.#handler);
    this.#proxies.set(target, proxy);
    originals.set(proxy, target);
    return proxy as Target;
  }

  #wrap(value: unknown): unknown {
    return hasMethods(value) ? this.proxyOf(value) : value;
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
    if (name === 'then') return (...args: []) => (this.#call(async () => target, []) as Promise<unknown>).then(...args);
    this.#names.set(value, name);
    return this.proxyOf(value);
  }

  #apply(method: Method, self: unknown, given: unknown[]): unknown {
    const name = this.#names.get(method) ?? method.name;
    const text = String(name);
    if (LISTENING.test(text)) return this.#wrap(Reflect.apply(method, self, given.map(this.#bindListener)));
    const result = this.#call((...args) => {
      if (RETURNING.includes(name)) this.#calls.connections.delete(self as object);
      if (text.startsWith('release')) this.#calls.connections.delete(args[0] as object);
      return Reflect.apply(method, self, args);
    }, given);
    if (typeof given.at(-1) === 'function' && name !== 'forEach' && (result === undefined || types.isPromise(result)))
      this.#warnings.untrackedCallback(text, currentPlace().text);
    return result;
  }

  /** Makes an event listener of an instance wait during a pause, and end with a kill. */
  readonly #bindListener = (listener: unknown): unknown => {
    const process = currentInstance.getStore()?.process;
    if (process === undefined || typeof listener !== 'function') return listener;
    const known = this.#listeners.get(process) ?? new WeakMap<object, Method>();
    const bound =
      known.get(listener) ??
      function (this: unknown, ...args: unknown[]): void {
        process.run(() => void Reflect.apply(listener, this, args));
      };
    this.#listeners.set(process, known.set(listener, bound));
    return bound;
  };

  #call(invoke: Method, args: unknown[]): unknown {
    const { process, steps } = currentInstance.getStore() ?? {};
    const step = steps?.callStep(true);
    if (step !== undefined) steps?.isInterruptedAt(step);
    if (process === undefined || process.isRunning) return this.#start(() => invoke(...args), step);
    // The application runs on until its next `await`. Meanwhile it can change the arguments, or continue a chain of
    // calls such as `multi().incr(key)`.
    const copies = copyOf(args, COPY_DEPTH_MAX) as unknown[];
    let result: Record<PropertyKey, Method> | undefined;
    const start = (): unknown => this.#start(() => (result = invoke(...copies) as typeof result), step);
    return new Proxy(new Promise<void>((resume) => process.run(resume)).then(start), {
      get: (promise, name) => {
        const own: unknown = Reflect.get(promise, name);
        if (own !== undefined || typeof name === 'symbol') return typeof own === 'function' ? own.bind(promise) : own;
        return (...chained: unknown[]) => this.#call((...later) => result?.[name]?.(...later), chained.map(unwrap));
      },
    });
  }

  #start(invoke: () => unknown, step: Step | undefined): unknown {
    const { process, steps } = currentInstance.getStore() ?? {};
    const count = this.#synchronousCalls.get(process ?? this) ?? 0;
    // Outside of the instance, the dependency gets real timers.
    const returned = currentInstance.run(undefined, invoke);
    this.#synchronousCalls.set(process ?? this, count + Number(!types.isPromise(returned)));
    if (!types.isPromise(returned)) return this.#wrap(returned);
    steps?.ioStarted();
    const work = currentInstance.run(undefined, async () => {
      const result = await returned;
      if (process !== undefined && isPooled(result))
        this.#calls.connections.set(result, { owner: process, close: () => discard(result) });
      return this.#wrap(result);
    });
    return new Promise((resolve) => {
      const settle = (): void => {
        if (steps === undefined || step === undefined) return resolve(work);
        // Postponing a call postpones the later calls of the same tick too, and a synchronous one must return its result.
        const call = this.#synchronousCalls.get(process ?? this) === count ? step : undefined;
        steps.take({ kind: 'result', place: step.place, call }, () => resolve(work));
      };
      this.#calls.add(work, process, () => (process === undefined ? settle() : process.run(settle)));
    });
  }
}

function unwrap(value: unknown): unknown {
  return originals.get(value as object) ?? value;
}

/** Copies the arrays, Buffers and plain objects in `value`. A frozen array may be a template, which needs its `raw`. */
function copyOf(value: unknown, depth: number): unknown {
  if (Buffer.isBuffer(value)) return Buffer.from(value);
  if (depth === 0 || typeof value !== 'object' || value === null || Object.isFrozen(value)) return value;
  if (Array.isArray(value)) return value.map((item) => copyOf(item, depth - 1));
  if (hasMethods(value) || VALUE_TESTS.some((isValue) => isValue(value))) return value;
  const fields = Object.entries(value).map(([name, field]) => [name, copyOf(field, depth - 1)] as const);
  return { ...(value as object), ...Object.fromEntries(fields) };
}

/** Returns whether `value` is a function, a class instance other than a plain value, or an object with a function. */
function hasMethods(value: unknown): value is object {
  if (typeof value !== 'object' || value === null) return typeof value === 'function';
  if (VALUE_TESTS.some((isValue) => isValue(value))) return false;
  const prototype = Reflect.getPrototypeOf(value);
  if (prototype !== null && Reflect.getPrototypeOf(prototype) !== null) return true;
  return Object.values(value).some((property) => typeof property === 'function');
}

interface Pooled {
  release(isBroken: true): unknown;
  destroy?(): unknown;
}

function isPooled(value: unknown): value is Pooled {
  return typeof (value as Partial<Pooled> | null | undefined)?.release === 'function';
}

/** Closes a connection instead of returning it to its pool, so that the server ends its transaction. */
function discard(connection: Pooled): unknown {
  return connection.destroy === undefined ? connection.release(true) : connection.destroy();
}
