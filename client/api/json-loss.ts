/** Names the first part of a serializable value that has another type after a JSON round trip, such as "Date". */
export function findLossInJson(value: unknown): string | undefined {
  let found: string | undefined;
  JSON.stringify(value, function (this: Record<string, unknown>, key, converted: unknown) {
    const part = this[key];
    if (part !== undefined || Array.isArray(this)) found ??= describeLoss(part, converted);
    return converted;
  });
  return found;
}

/** `converted` is the result of the part's `toJSON` method, if it has one. */
function describeLoss(part: unknown, converted: unknown): string | undefined {
  if (part === null || typeof part === 'string' || typeof part === 'boolean') return undefined;
  if (typeof part === 'number') return Number.isFinite(part) ? undefined : String(part);
  if (typeof part !== 'object') return typeof part;
  // Names are compared, because an object from a `vm` context, as under Jest, has another `Object.prototype`.
  const name = Reflect.getPrototypeOf(part)?.constructor?.name ?? 'Object';
  return part === converted && (name === 'Object' || name === 'Array') ? undefined : name;
}
