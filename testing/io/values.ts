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

/** Returns whether `value` is an ordinary promise. A subclass with its own `then` starts its I/O only when it is awaited. */
export function isStarted(value: unknown): value is Promise<unknown> {
  return (
    types.isPromise(value) && Function.prototype.toString.call(Reflect.get(value, 'then')).includes('[native code]')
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

/** Replaces the proxies in `value`, such as a subquery in a list. Copies only the arrays and objects that contain one. */
export function unwrap(value: unknown, depth: number = DEPTH_MAX): unknown {
  if (Object(value) !== value) return value;
  const object = value as object;
  if (originals.has(object) || depth === 0 || !(Array.isArray(object) || isPlain(object)))
    return originals.get(object) ?? value;
  let copy: object | undefined;
  for (const name of Object.keys(object)) {
    const field: unknown = Reflect.getOwnPropertyDescriptor(object, name)?.value;
    const original = unwrap(field, depth - 1);
    if (!Object.is(original, field))
      Reflect.set((copy ??= Array.isArray(object) ? [...object] : { ...object }), name, original);
  }
  return copy ?? value;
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

/** Returns a function that drops a pooled connection or rolls a transaction back, if `value` is one of these. */
export function aborterOf(value: unknown): (() => unknown) | undefined {
  const { release, destroy, rollback } = Object(value) as Partial<Record<string, Method>>;
  if (typeof release === 'function') return () => (destroy ?? release).call(value, ...(destroy ? [] : [true]));
  if (typeof rollback !== 'function') return undefined;
  // Some query builders return a command, which must be executed.
  return async () => (Object(await rollback.call(value)) as { execute?: Method }).execute?.();
}

/** Returns whether `value` is a function of the application that a dependency may call. */
export function isCallback(value: unknown): value is Method {
  return (
    typeof value === 'function' && !originals.has(value) && !/^class\b/.test(Function.prototype.toString.call(value))
  );
}

/** Returns whether `value` has parameters for an error and a result. */
export function isNodeCallback(value: unknown): value is Method {
  return isCallback(value) && value.length > 1;
}
