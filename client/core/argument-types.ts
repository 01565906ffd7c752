/** Checks the types of arguments at run time. A message names only the type of the value, which may be a secret. */
import { invalidArgument, type QuorateError } from './quorate-error.ts';

/** Returns an INVALID_ARGUMENT error that states the broken `rule`. */
export function wrongType(rule: string, value: unknown): QuorateError {
  return invalidArgument(`${rule}, not ${describeType(value)}`);
}

/** Rejects null, undefined and other primitives. */
export function checkObject(rule: string, value: unknown): void {
  if (value === null || (typeof value !== 'object' && typeof value !== 'function')) throw wrongType(rule, value);
}

/** Recognizes an object by one of its methods, so that fakes and other copies of this package pass. */
export function hasMethod(value: unknown, method: string): boolean {
  return typeof Reflect.get(Object(value) as object, method) === 'function';
}

export function checkMethod(rule: string, value: unknown, method: string): void {
  if (!hasMethod(value, method)) throw wrongType(rule, value);
}

/** Returns whether `value` can be options: an object, but no array, promise, URL or other built-in. */
export function isRecord(value: unknown): boolean {
  return Object.prototype.toString.call(value) === '[object Object]';
}

function describeType(value: unknown): string {
  if (value === null || value === undefined) return String(value);
  const tag = Object.prototype.toString.call(value);
  if (tag === '[object Promise]') return 'a promise: await it first';
  if (tag === '[object AbortController]') return "an AbortController: pass { signal } with the controller's signal";
  if (Array.isArray(value)) return 'an array';
  return typeof value === 'object' ? 'another object' : `a ${typeof value}`;
}
