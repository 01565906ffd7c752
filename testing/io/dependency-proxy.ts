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
  /** Counts the calls of each process, including synchronous ones. */
  readonly #callCounts = new WeakMap<object, number>();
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
    if (name === 'then') return (...args: []) => (this.#call(async () => target) as Promise<unknown>).then(...args);
    this.#names.set(value, name);
    return this.proxyOf(value);
  }

  #apply(method: Method, self: unknown, args: unknown[]): unknown {
    const name = this.#names.get(method) ?? method.name;
    const result = this.#call(() => {
      if (RETURNING.includes(name)) this.#calls.connections.delete(self as object);
      return Reflect.apply(method, self, args);
    });
    if (result === undefined && typeof args.at(-1) === 'function' && !/^(forEach|on|off)$|Listener$/.test(String(name)))
      this.#warnings.untrackedCallback(String(name), currentPlace().text);
    return result;
  }

  #call(invoke: () => unknown): unknown {
    const instance = currentInstance.getStore();
    if (instance === undefined) return this.#start(invoke, undefined);
    const { process, steps } = instance;
    const step = steps?.callStep(true);
    if (step !== undefined) steps?.isInterruptedAt(step);
    if (process.isRunning) return this.#start(invoke, step);
    return new Promise<void>((resume) => process.run(resume)).then(() => this.#start(invoke, step));
  }

  #start(invoke: () => unknown, step: Step | undefined): unknown {
    const { process, steps } = currentInstance.getStore() ?? {};
    const count = (this.#callCounts.get(process ?? this) ?? 0) + 1;
    this.#callCounts.set(process ?? this, count);
    // Outside of the instance, the dependency gets real timers.
    const returned = currentInstance.run(undefined, invoke);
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
        // Postponing a call postpones the later calls of the same tick too, and those may be synchronous.
        const call = this.#callCounts.get(process ?? this) === count ? step : undefined;
        steps.take({ kind: 'result', place: step.place, call }, () => resolve(work));
      };
      this.#calls.add(work, process, () => (process === undefined ? settle() : process.run(settle)));
    });
  }
}

function unwrap(value: unknown): unknown {
  return originals.get(value as object) ?? value;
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
