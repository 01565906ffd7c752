/** How all screens interpret the text of a search field. */

/** The parameters of a screen that a user types or pastes. */
export const SEARCH_FIELDS: ReadonlySet<string> = new Set(['search', 'group', 'namespace']);

/** Returns the text of a field without the spaces around it. A JSON string keeps the spaces inside its quotes. */
export function parseSearch(field: string): string {
  const text = field.trim();
  try {
    return text.startsWith('"') ? (JSON.parse(text) as string) : text;
  } catch {
    return text;
  }
}

/** Returns the content of a field that searches for exactly `text`. */
export function formatSearch(text: string): string {
  return parseSearch(text) === text ? text : JSON.stringify(text);
}

/** If `search` is a key under one of `prefixes`, with or without its namespace, returns the rest of the key. */
export function keyUnder(search: string, namespace: string, ...prefixes: readonly string[]): string | undefined {
  const start = [...prefixes.map((prefix) => namespace + prefix), ...prefixes].find(
    (prefix) => prefix !== '' && search.startsWith(prefix),
  );
  return start === undefined ? undefined : search.slice(start.length);
}

export interface Listed {
  /** The name as the list shows it. */
  readonly name: string;
  readonly namespace: string;
  /** The prefixes of the object's keys, without the namespace, such as `queue/mail/`. */
  readonly prefixes: readonly string[];
}

/** Returns whether `search` is a part of an object's name, its full name, or one of its keys. */
export function matchesListed(search: string, { name, namespace, prefixes }: Listed): boolean {
  return name.includes(search) || keyUnder(`${search}/`, namespace, ...prefixes) !== undefined;
}
