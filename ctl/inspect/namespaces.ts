/** Finds the client namespaces that use a recipe: in a member's index, or else with a bounded scan of the keys. */
import type { Admin } from '../../client/index.ts';
import { KeyspaceDefinition } from '../../proto/gen/quorate/v1/keyspace.ts';
import { type KeyLayout, layoutPattern, WORK_SET_LAYOUT } from '../../common/recipes/layouts.ts';
import { ignoreUnimplemented } from '../core/failure.ts';
import { tryDecodeUtf8 } from '../output/text.ts';
import { readRange } from './keys.ts';
import { BOUNDLESS, endOfPrefix, keyAfter, prefixRange, type WireRange } from './ranges.ts';

const SCAN_PAGE_KEYS = 1_000;
const SCAN_PAGES_MAX = 50;
/** Limits the work of a listing, which may open one connection per namespace, one after another. */
const NAMESPACES_MAX = 100;

export interface Namespaces {
  /** Without the empty namespace. */
  readonly namespaces: readonly string[];
  /**
   * The names of the objects per namespace, including the empty one, as they are spelled in the keys. Undefined for etcd
   * and members without an index.
   */
  readonly names?: ReadonlyMap<string, readonly string[]>;
  /** The limit that was reached, if the list may be incomplete. */
  readonly gap: string | undefined;
}

/** Whether the names come from a member's index. An index that is empty and incomplete does not count. */
export function hasNames(scan: Namespaces | undefined): scan is Required<Namespaces> {
  return scan?.names !== undefined && (scan.names.size > 0 || scan.gap === undefined);
}

/**
 * Returns the namespaces with objects of the layout that the user may read. With etcd and members without an index, it
 * needs permission to read all keys.
 */
export async function scanNamespaces(admin: Admin, layout: KeyLayout): Promise<Namespaces> {
  const { directory } = layout;
  const answer = await admin.rpc.read(KeyspaceDefinition, 'recipes', { directory }).catch(ignoreUnimplemented);
  const isIndexed = directory !== WORK_SET_LAYOUT.directory || answer?.response.hasWorkSets === true;
  if (answer === undefined || !isIndexed) return scanKeys(admin, layout);
  const names = new Map<string, string[]>();
  for (const object of answer.response.objects) {
    const [namespace, name] = [tryDecodeUtf8(object.namespace), tryDecodeUtf8(object.name)];
    if (namespace === undefined || name === undefined) continue;
    names.getOrInsert(namespace, []).push(name);
  }
  const gap = answer.response.isComplete ? undefined : "the member's index of names is full or being rebuilt";
  return { ...limited([...names.keys()].filter(Boolean), gap), names };
}

/** Finds the namespaces without an index. */
export async function scanKeys(admin: Admin, layout: KeyLayout, pageKeys = SCAN_PAGE_KEYS): Promise<Namespaces> {
  const pattern = layoutPattern(layout);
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
    pending.push(...splitRange({ ...range, key }, commonDirectory(first.key, last.key), layout.directory));
  }
  const gap = `the search stops after ${SCAN_PAGES_MAX} pages of ${pageKeys} keys`;
  return limited([...found], pending.length > 0 ? gap : undefined);
}

function limited(found: readonly string[], gap: string | undefined): Namespaces {
  return {
    namespaces: found.toSorted().slice(0, NAMESPACES_MAX),
    gap: found.length > NAMESPACES_MAX ? `the limit is ${NAMESPACES_MAX} namespaces` : gap,
  };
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
