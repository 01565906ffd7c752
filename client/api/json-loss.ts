/** Serializes values as JSON, and refuses the parts that JSON does not preserve. */
import { types } from 'node:util';

/** Limits the recursion of `isPlain`, which ends it for a cyclic value too. */
const PLAIN_DEPTH_MAX = 32;
const PLAIN_ADVICE = 'convert it, or pass the option value or codec';

/** The message names the type and the path of the part. */
export class JsonLoss extends Error {}

/** Returns the type of a part that must be refused. `converted` is the result of its `toJSON` method, if it has one. */
type LossOf = (converted: unknown, holder: Readonly<Record<string, unknown>>, key: string) => string | undefined;

/** Throws JsonLoss for a Map, Set or BigInt, whose contents no schema can restore. */
export function stringifyForSchema(value: unknown): string {
  return stringify(value, lostContents, 'convert it, such as to an array or a string');
}

/** Throws JsonLoss for any part that has another type after a round trip, such as a Date. */
export function stringifyPlain(value: unknown): string {
  return stringify(value, changedType, PLAIN_ADVICE);
}

/** Like `stringifyPlain`, but writes null for undefined in an array, which `Promise.all` returns for tasks without a value. */
export function stringifyResult(value: unknown): string {
  const lossOf: LossOf = (converted, holder, key) =>
    holder[key] === undefined ? undefined : changedType(converted, holder, key);
  return stringify(value, lossOf, PLAIN_ADVICE);
}

function stringify(value: unknown, lossOf: LossOf, advice: string): string {
  // A replacer makes JSON.stringify several times slower.
  if (isPlain(value, PLAIN_DEPTH_MAX)) return JSON.stringify(value);
  const ancestors: { readonly key: string; readonly object: object }[] = [];
  return JSON.stringify(value, function (this: Record<string, unknown>, key, converted: unknown) {
    while (ancestors.length > 0 && ancestors.at(-1)?.object !== this) ancestors.pop();
    const type = lossOf(converted, this, key);
    if (type !== undefined) {
      const path = [...ancestors.map((ancestor) => ancestor.key), key].slice(1).join('.');
      throw new JsonLoss(`JSON does not preserve the ${type}${path === '' ? '' : ` at ${path}`}: ${advice}`);
    }
    if (typeof converted === 'object' && converted !== null) ancestors.push({ key, object: converted });
    return converted;
  });
}

/** Returns true only if JSON certainly preserves `value`. */
function isPlain(value: unknown, depthLeft: number): boolean {
  if (value === null || typeof value === 'string' || typeof value === 'boolean') return true;
  if (typeof value !== 'object') return Number.isFinite(value);
  const prototype = Reflect.getPrototypeOf(value);
  if (depthLeft === 0 || 'toJSON' in value || (prototype !== Object.prototype && prototype !== Array.prototype))
    return false;
  for (const part of Array.isArray(value) ? value : Object.values(value))
    if (!isPlain(part, depthLeft - 1)) return false;
  return true;
}

function lostContents(converted: unknown): string | undefined {
  if (typeof converted === 'bigint') return 'BigInt';
  if (typeof converted !== 'object') return undefined;
  if (types.isMap(converted)) return 'Map';
  return types.isSet(converted) ? 'Set' : undefined;
}

function changedType(converted: unknown, holder: Readonly<Record<string, unknown>>, key: string): string | undefined {
  const part = holder[key];
  // An omitted property is read as undefined, but an element of an array becomes null.
  if (part === undefined) return Array.isArray(holder) ? 'undefined' : undefined;
  if (part === null || typeof part === 'string' || typeof part === 'boolean') return undefined;
  if (typeof part === 'number') return Number.isFinite(part) ? undefined : String(part);
  if (typeof part !== 'object') return typeof part === 'bigint' ? 'BigInt' : typeof part;
  // Names are compared, because an object from a `vm` context, as under Jest, has another `Object.prototype`.
  const name = Reflect.getPrototypeOf(part)?.constructor?.name ?? 'Object';
  return part === converted && (name === 'Object' || name === 'Array') ? undefined : name;
}
