/** Finds the client namespaces that use a recipe. Members keep no list of namespaces, so this takes a bounded scan of the keys. */
import type { Admin } from '@quorate/client';
import type { KeyLayout } from '@quorate/client/internal/records';
import { tryDecodeUtf8 } from '../output/text.js';
import { readRange } from './keys.js';
import { BOUNDLESS, endOfPrefix, keyAfter, prefixRange, type WireRange } from './ranges.js';

const SCAN_PAGE_KEYS = 1_000;
const SCAN_PAGES_MAX = 50;
/** Limits the work of a listing, which may open one connection per namespace, one after another. */
const NAMESPACES_MAX = 100;

/** Returns the non-empty namespaces that have keys of the layout. If the list may be incomplete, `gap` names the limit reached. */
export async function scanNamespaces(
  admin: Admin,
  { directory, keys }: KeyLayout,
  pageKeys = SCAN_PAGE_KEYS,
): Promise<{ namespaces: readonly string[]; gap: string | undefined }> {
  const pattern = new RegExp(`^((.*)${directory}[^/]+/)(?:${keys})$`, 's');
  const found = new Set<string>();
  const pending = [prefixRange(Buffer.alloc(0))];
  for (let pages = 0; pages < SCAN_PAGES_MAX; pages += 1) {
    const range = pending.shift();
    if (range === undefined) break;
    const { entries, more } = await readRange(admin, range, { keysOnly: true, limit: pageKeys });
    const matches = entries.map(({ key }) => pattern.exec(tryDecodeUtf8(key) ?? ''));
    for (const match of matches) if (match?.[2]) found.add(match[2]);
    const first = entries[0];
    const last = entries.at(-1);
    const named = matches.at(-1)?.[1];
    if (!more || !first || !last) continue;
    // Skip the other keys of the same name, such as the jobs of a queue.
    const key = named === undefined ? keyAfter(last.key) : endOfPrefix(Buffer.from(named));
    pending.push(...splitRange({ ...range, key }, commonDirectory(first.key, last.key), directory));
  }
  const namespaces = [...found].toSorted().slice(0, NAMESPACES_MAX);
  if (found.size > NAMESPACES_MAX) return { namespaces, gap: `the limit is ${NAMESPACES_MAX} namespaces` };
  const gap = `the search stops after ${SCAN_PAGES_MAX} pages of ${pageKeys} keys`;
  return { namespaces, gap: pending.length > 0 ? gap : undefined };
}

function commonDirectory(first: Buffer, last: Buffer): Buffer {
  const common = last.subarray(
    0,
    last.findIndex((byte, index) => byte !== first[index]),
  );
  return common.subarray(0, common.lastIndexOf('/') + 1);
}

/**
 * Splits the range that is left to scan at the recipe's directory under `prefix`, and at the end of `prefix`, so that
 * one prefix with many keys cannot use up the scan's limited number of pages.
 */
function splitRange({ key: next, rangeEnd }: WireRange, prefix: Buffer, directory: string): readonly WireRange[] {
  const isBeforeEnd = (key: Buffer): boolean => rangeEnd.equals(BOUNDLESS) || key.compare(rangeEnd) < 0;
  const cuts = [Buffer.concat([prefix, Buffer.from(directory)]), endOfPrefix(prefix)].filter(
    (cut) => cut.compare(next) > 0 && isBeforeEnd(cut),
  );
  return [next, ...cuts].filter(isBeforeEnd).map((key, index) => ({ key, rangeEnd: cuts[index] ?? rangeEnd }));
}
