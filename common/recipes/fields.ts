/** Shared helpers for the recipes' stored formats. Decoders never throw, because any program can write to their keys. */

export const NAME_BYTES_MAX = 128;

/** Whether `name` can be one segment of a key. */
export function isName(name: unknown): name is string {
  return typeof name === 'string' && /^[^/\p{Surrogate}]+$/u.test(name) && Buffer.byteLength(name) <= NAME_BYTES_MAX;
}

/** Returns the fields of a stored JSON object, or none if `text` is something else. */
export function parseJsonObject(text: string | undefined): Readonly<Record<string, unknown>> {
  // Readers pass an empty text for each absent key, and an exception for each would dominate their CPU time.
  if (text === undefined || text === '') return {};
  try {
    return Object(JSON.parse(text)) as Record<string, unknown>;
  } catch {
    return {};
  }
}

export function stringOrUndefined(field: unknown): string | undefined {
  return typeof field === 'string' ? field : undefined;
}
