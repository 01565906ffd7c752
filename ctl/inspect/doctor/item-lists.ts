/** Names partitions and items in the text of a finding, within a size that an operator can read. */
import type { FindingItem } from './finding.ts';

/** The most items in a plain list. */
const NAMED_MAX = 20;
/** The most errors in a text, and the most items that it names for each. */
const ERRORS_MAX = 5;
const NAMED_PER_ERROR_MAX = 5;

/** Quotes the name of an item, because a key can contain anything. */
export function quoted(item: FindingItem): FindingItem {
  return { ...item, name: JSON.stringify(item.name) };
}

/** Returns `title` and the names of the first items of `count`. */
export function listOf(title: string, items: readonly FindingItem[], count = items.length, max = NAMED_MAX): string {
  if (items.length === 0) return '';
  const names = items.slice(0, max).map(({ name }) => name);
  return title + names.join(', ') + (count > names.length ? ` and ${count - names.length} more` : '');
}

/** Groups `items`, which are some of `count`, by their errors. It names the rarest errors, and then the most frequent one. */
export function errorsText(items: readonly FindingItem[], count: number): string {
  const byError = Map.groupBy(items, ({ error }) => error);
  const groups = [...byError].sort(([, a], [, b]) => a.length - b.length);
  const shown = groups.length > ERRORS_MAX ? [...groups.slice(0, ERRORS_MAX - 1), ...groups.slice(-1)] : groups;
  const others = shown.reduce((left, [, same]) => left - same.length, count);
  const parts = shown.map(([error, same]) => `${listOf('', same, same.length, NAMED_PER_ERROR_MAX)}: ${error}`);
  return parts.length === 0 ? '' : `. ${[...parts, ...(others > 0 ? [`and ${others} more`] : [])].join('; ')}`;
}
