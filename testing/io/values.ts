/** Classifies the values that pass between an application and a dependency of `trackCalls`. */
import { types } from 'node:util';

export type Method = (...args: unknown[]) => unknown;

/** How deep the arguments of a call are searched and copied. */
const DEPTH_MAX = 8;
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
  isStarted,
];

/** The object behind each proxy. */
export const originals: WeakMap<object, object> = new WeakMap();

/** The proxies that stay inside the application's arrays and objects: dependencies, and the data that calls resolve with. */
export const keptInside: WeakSet<object> = new WeakSet();

/** Returns whether `value` is an ordinary promise. A subclass with its own `then` may start its I/O only when it is awaited. */
export function isStarted(value: unknown): value is Promise<unknown> {
  if (!types.isPromise(value)) return false;
  const then = Reflect.get(value, 'then');
  // A promise from another realm, as in Jest, has another native function.
  return (
    then === Reflect.get(Promise.prototype, 'then') || Function.prototype.toString.call(then).includes('[native code]')
  );
}

export function isThenable(value: unknown): value is PromiseLike<unknown> {
  return (
    Object(value) === value && 'then' in (value as object) && typeof Reflect.get(value as object, 'then') === 'function'
  );
}

/** Returns whether `value` is a function, a class instance other than a plain value, or an object with a function. */
export function hasMethods(value: unknown): value is object {
  if (typeof value !== 'object' || value === null) return typeof value === 'function';
  if (VALUE_TESTS.some((isValue) => isValue(value))) return false;
  return !isPlain(value) || Object.values(value).some((property) => typeof property === 'function');
}

/** Returns whether `value` shows a sign of I/O: it is a function, has a function in a field, or has an async method. */
export function isHandle(value: unknown): boolean {
  if (!hasMethods(value)) return false;
  if ([value, ...fieldsOf(value)].some((field) => typeof field === 'function')) return true;
  return inheritedMethodsOf(value).some(types.isAsyncFunction) || aborterOf(value) !== undefined;
}

/** Returns whether `value` is an instance of a class without methods, and has no field with methods either. */
export function isRecord(value: object): boolean {
  return !types.isProxy(value) && inheritedMethodsOf(value).length === 0 && !fieldsOf(value).some(hasMethods);
}

/** Calls no getter, unlike `Object.values`. */
export function fieldsOf(object: object): unknown[] {
  const names = Reflect.ownKeys(object).filter((name) => name !== 'constructor');
  return names.map((name): unknown => Reflect.getOwnPropertyDescriptor(object, name)?.value);
}

function inheritedMethodsOf(object: object): unknown[] {
  const prototype = Reflect.getPrototypeOf(object);
  return prototype === null || isPlain(object) ? [] : [...fieldsOf(prototype), ...inheritedMethodsOf(prototype)];
}

/**
 * Replaces the proxies in `root`, such as a subquery in a list. Copies only the arrays and objects that contain one.
 * Adds the objects that are no proxies to `own`.
 */
export function unwrap(root: unknown, depthMax: number = DEPTH_MAX, own?: WeakSet<object>): unknown {
  const visited = new Map<object, object>();
  const visit = (value: unknown, depth: number): unknown => {
    const object = value as object;
    if (Object(value) !== value || (depth > 0 && keptInside.has(object))) return value;
    const known = originals.get(object) ?? visited.get(object);
    if (known !== undefined) return known;
    own?.add(object);
    if (depth === depthMax || !(Array.isArray(object) || isPlain(object))) return value;
    visited.set(object, object);
    let copy: object | undefined;
    for (const name of Object.keys(object)) {
      const field: unknown = Reflect.getOwnPropertyDescriptor(object, name)?.value;
      const original = visit(field, depth + 1);
      if (!Object.is(original, field))
        Reflect.set((copy ??= Array.isArray(object) ? [...object] : { ...object }), name, original);
    }
    visited.set(object, copy ?? object);
    return copy ?? value;
  };
  return visit(root, 0);
}

/** Copies the arrays, Buffers and plain objects in `value`. A frozen array may be a template, which needs its `raw`. */
export function copyOf(value: unknown, depth: number = DEPTH_MAX): unknown {
  if (Buffer.isBuffer(value)) return Buffer.from(value);
  if (depth === 0 || typeof value !== 'object' || value === null || Object.isFrozen(value)) return value;
  if (Array.isArray(value)) return value.map((item) => copyOf(item, depth - 1));
  if (hasMethods(value) || VALUE_TESTS.some((isValue) => isValue(value))) return value;
  const fields = Object.entries(value).map(([name, field]) => [name, copyOf(field, depth - 1)] as const);
  return { ...(value as object), ...Object.fromEntries(fields) };
}

function isPlain(value: object): boolean {
  const prototype = Reflect.getPrototypeOf(value);
  return typeof value === 'object' && (prototype === null || Reflect.getPrototypeOf(prototype) === null);
}

export function isTransaction(value: unknown): value is Record<'commit' | 'rollback', Method> {
  const object = Object(value) as Record<string, unknown>;
  return ['commit', 'rollback'].every((name) => name in object && typeof object[name] === 'function');
}

/** Returns a function that drops a pooled connection or rolls a transaction back, if `value` is one of these. */
export function aborterOf(value: unknown): (() => unknown) | undefined {
  const pooled = Object(value) as { readonly release?: Method; readonly destroy?: Method };
  if (typeof pooled.release === 'function') return () => (pooled.destroy ? pooled.destroy() : pooled.release?.(true));
  if (!isTransaction(value)) return undefined;
  // Some query builders return a command, which must be executed.
  return async () => (Object(await value.rollback()) as { execute?: Method }).execute?.();
}

/** Returns whether `value` is a function of the application that a dependency may call, and no constructor. */
export function isCallback(value: unknown): value is Method {
  if (typeof value !== 'function' || originals.has(value)) return false;
  return (
    fieldsOf(Object(value.prototype) as object).length === 0 &&
    !/^class\b/.test(Function.prototype.toString.call(value))
  );
}

/** Returns whether `args` start with an error or its absence, as the arguments of a Node.js callback do. */
export function isErrorFirst(args: readonly unknown[]): boolean {
  return args.length > 0 && (args[0] === null || args[0] === undefined || types.isNativeError(args[0]));
}

/** Returns whether `value` has parameters for an error and a result. */
export function isNodeCallback(value: unknown): value is Method {
  return isCallback(value) && value.length > 1;
}
