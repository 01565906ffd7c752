/** Reads work sets. Only their workers store the prefix of the items, and only their workers can validate a value. */
import { setImmediate } from 'node:timers/promises';
import { itemId } from '../../common/platform/item-id.ts';
import { hasError, ITEM_STATES, type ItemState, itemState } from '../../common/recipes/item-state.ts';
import { WORK_SET_LAYOUT } from '../../common/recipes/layouts.ts';
import { FAILURES, OWNERS } from '../../common/recipes/sets.ts';
import { DIGEST_MARK, keyOfItemId, keyStartOfItemId, workSetPrefix } from '../../common/recipes/work-sets.ts';
import { Failure, ignore } from '../core/failure.ts';
import { type Entry, type Found, type ReadOptions, readRange } from './keys.ts';
import { BOUNDLESS, prefixRange, singleKey } from './ranges.ts';
import { readUnder, type Recipe, type Scope } from './recipes.ts';
import { failuresOf, ownersOf, readSetKeys, readWorkers, type SetKeys } from './sets.ts';
import { readRememberedProblems, type StuckItem, type StuckWork } from './stuck.ts';

/** Twice the default of `maxKeys`, so that the items beyond it are shown too. */
const ITEMS_MAX = 200_000;
const SLICE_ITEMS = 2_000;
const NO_OWNERS: SetKeys['owners'] = new Map();

export interface WorkSetSummary {
  readonly name: string;
  /** The prefix of the items, as the oldest worker has it, or as a member remembers it. */
  readonly prefix: string | undefined;
  readonly workers: number;
  /** Undefined, like `unowned`, if the user may not read the prefix. */
  readonly items: number | undefined;
  /** Includes the `invalid` items. */
  readonly failing: number;
  readonly invalid: number;
  readonly unowned: number | undefined;
}

export interface ItemInfo {
  /** Relative to the prefix. It is the ID if that has a digest, and the user may not read the prefix. */
  readonly key: Buffer;
  /** The name of the item in the set's own keys. */
  readonly id: string;
  readonly state: ItemState;
  /** The name of the owner's client. */
  readonly owner: string | undefined;
  readonly lease: string | undefined;
  readonly token: number | undefined;
  /** The number of failed runs in a row. */
  readonly failures: number;
  readonly error: string | undefined;
  /** The name of the client of the last failure. */
  readonly failedOn: string | undefined;
  /** Set after a `RetryAfterError`. Without `until`, the item waits for a new value or a release. */
  readonly wait: { readonly until: Date | undefined } | undefined;
}

export interface WorkSetWorker {
  readonly name: string | undefined;
  readonly lease: string;
  readonly address: string | undefined;
  readonly isSuspect: boolean;
  readonly items: number;
  /** Why the worker does not know all items. */
  readonly problem: string | undefined;
}

export interface WorkSetDetails {
  readonly name: string;
  readonly prefix: string | undefined;
  /** Oldest first. */
  readonly workers: readonly WorkSetWorker[];
  /** By state, and then by key. */
  readonly items: readonly ItemInfo[];
  /** Why items may be missing, or undefined if the list is complete. */
  readonly gap: string | undefined;
}

const RECIPE = { noun: 'work set', missingNote: ', or it has no workers left', ...WORK_SET_LAYOUT };

/** The state of a work set that a member keeps in memory, because no key stores it. */
interface Remembered {
  readonly isKnown: boolean;
  readonly prefix: string | undefined;
  readonly failing: StuckWork | undefined;
  /** The items that have lost their stored failure with their worker, or that kill their process. */
  readonly items: ReadonlyMap<string, StuckItem>;
}

/** Counts the items of a set without reading them. */
export const workSets: Recipe<WorkSetSummary> = {
  ...RECIPE,
  remembered: (admin) => readRememberedProblems(admin, 'items'),
  async read(scope, name) {
    const own = workSetPrefix(name);
    const [{ workers, revision }, memory] = await Promise.all([readWorkers(scope, own), readRemembered(scope, name)]);
    const prefix = workers[0]?.prefix ?? memory.prefix;
    const at = { revision: BigInt(revision) };
    const count = async (under: string): Promise<number> =>
      (await readUnder(scope, under, { countOnly: true, ...at })).count;
    const [items, owned, { failing, invalid, unstored }] = await Promise.all([
      prefix === undefined ? undefined : count(prefix).catch(ignore('PERMISSION_DENIED')),
      count(own + OWNERS),
      countFailures(scope, own, memory, at),
    ]);
    if (prefix === undefined && failing + invalid === 0) return undefined;
    const failedUnowned = workers.length === 0 ? failing + invalid : unstored;
    const unowned = items === undefined ? undefined : Math.max(0, items - owned - failedUnowned);
    return { name, prefix, workers: workers.length, items, failing: failing + invalid, invalid, unowned };
  },
};

export const workSetDetails: Recipe<WorkSetDetails> = {
  ...RECIPE,
  async read(scope, name) {
    const own = workSetPrefix(name);
    const [keys, memory] = await Promise.all([
      readSetKeys(scope, own, { limit: ITEMS_MAX }),
      readRemembered(scope, name),
    ]);
    if (keys.workers.length + keys.owners.size + keys.failures.size === 0 && !memory.isKnown) return undefined;
    const prefix = keys.workers[0]?.prefix ?? memory.prefix;
    const stored = prefix === undefined ? undefined : await readItemKeys(scope, prefix, keys.revision);
    const ids = () => new Set([...keys.owners.keys(), ...keys.failures.keys(), ...memory.items.keys()]);
    const items = await (stored === undefined
      ? mapInSlices([...ids()].sort(), (id) => itemOf(id, undefined, keys, memory))
      : mapInSlices(stored.entries, (entry) => itemOf(itemId(entry.key), entry, keys, memory)));
    const counts = new Map<string | undefined, number>();
    for (const { lease } of items) counts.set(lease, (counts.get(lease) ?? 0) + 1);
    const workers = keys.workers.map(({ name: client, lease, address, isSuspect, problem }) => {
      return { name: client, lease, address, isSuspect, items: counts.get(lease) ?? 0, problem };
    });
    items.sort((a, b) => ITEM_STATES.indexOf(a.state) - ITEM_STATES.indexOf(b.state));
    const limit = stored?.more === true || keys.isTruncated ? `the limit is ${ITEMS_MAX} items` : undefined;
    const gap = stored === undefined ? unreadableText(prefix) : limit;
    return { name, prefix, workers, items, gap };
  },
};

/** Reads only the item with this key, or else with this ID. Throws Failure if the set has no such item. */
export function workSetItem(text: string): Recipe<{ readonly name: string; readonly item: ItemInfo }> {
  return {
    ...RECIPE,
    async read(scope, name) {
      const own = workSetPrefix(name);
      const [{ workers, revision }, memory] = await Promise.all([readWorkers(scope, own), readRemembered(scope, name)]);
      const prefix = workers[0]?.prefix ?? memory.prefix;
      const at = { revision: BigInt(revision) };
      const ids = new Set([itemId(Buffer.from(text)), text]);
      let isReadable = prefix !== undefined;
      for (const id of ids) {
        const key = id === itemId(Buffer.from(text)) ? text : keyOfItemId(id);
        const entries =
          prefix === undefined
            ? undefined
            : await findKey(scope, prefix, id, key, at).catch(ignore('PERMISSION_DENIED'));
        isReadable = entries !== undefined;
        if (entries?.length === 0) continue;
        const [owners, failures] = await Promise.all([
          readKey(scope, own + OWNERS, id, at),
          readKey(scope, own + FAILURES, id, at),
        ]);
        const keys = { owners: ownersOf(owners, workers), failures: failuresOf(failures) };
        if (isReadable || owners.length + failures.length > 0 || memory.items.has(id))
          return { name, item: itemOf(id, entries?.[0], keys, memory) };
      }
      if (workers.length === 0 && !memory.isKnown) return undefined;
      const shown = JSON.stringify(shownKey({ id: itemId(Buffer.from(text)) }));
      const hint = isReadable ? undefined : unreadableText(prefix);
      throw new Failure('notFound', `the work set ${JSON.stringify(name)} has no item ${shown}`, { hint });
    },
  };
}

/** Returns the key of an item as text, or its ID if the key is long or not UTF-8. */
export function shownKey({ id }: Pick<ItemInfo, 'id'>): string {
  return keyOfItemId(id) ?? id;
}

/** Describes the end of the wait that a `RetryAfterError` has requested. */
export function waitText({ wait }: Pick<ItemInfo, 'wait'>): string | undefined {
  return wait && (wait.until?.toJSON() ?? 'a new value or a release');
}

function unreadableText(prefix: string | undefined): string {
  const cause = prefix === undefined ? 'no worker names their prefix' : 'this user may not read their prefix';
  return `items without an owner are missing, because ${cause}`;
}

async function readRemembered({ admin, namespace }: Scope, name: string): Promise<Remembered> {
  const problems = await readRememberedProblems(admin, 'items', namespace + workSetPrefix(name).slice(0, -1));
  const failing = problems.find(({ code }) => code === 'items-failing');
  return {
    isKnown: problems.length > 0,
    prefix: problems.find(({ itemPrefix }) => itemPrefix !== undefined)?.itemPrefix,
    failing,
    items: new Map(failing?.items.map((item) => [item.name, item])),
  };
}

/** Uses the counts of the member. etcd has none, so it then reads the failures. */
async function countFailures(
  scope: Scope,
  own: string,
  memory: Remembered,
  at: ReadOptions,
): Promise<Readonly<Record<'failing' | 'invalid' | 'unstored', number>>> {
  const { count = 0, invalid } = memory.failing ?? {};
  if (invalid !== undefined) return { failing: count - invalid, invalid, unstored: memory.items.size };
  const failures = failuresOf((await readUnder(scope, own + FAILURES, { limit: ITEMS_MAX, ...at })).entries);
  const ids = new Set([...failures.keys(), ...memory.items.keys()]);
  const states = await mapInSlices(
    [...ids],
    (id) => itemOf(id, undefined, { owners: NO_OWNERS, failures }, memory).state,
  );
  const countOf = (wanted: ItemState): number => states.filter((state) => state === wanted).length;
  return { failing: countOf('failing'), invalid: countOf('invalid'), unstored: ids.size - failures.size };
}

/** Returns the key, relative to `prefix`, if it exists. */
export async function readKey(
  { admin, namespace }: Scope,
  prefix: string,
  key: string,
  options: ReadOptions,
): Promise<readonly Entry[]> {
  return (await readRange(admin, singleKey(Buffer.from(key)), { ...options, namespace: namespace + prefix })).entries;
}

/** Returns the item with this ID, if there is one. An ID with a digest has only the start of its `key`. */
async function findKey(
  scope: Scope,
  prefix: string,
  id: string,
  key: string | undefined,
  at: ReadOptions,
): Promise<readonly Entry[]> {
  const hasId = (entry: Entry): boolean => itemId(entry.key) === id;
  if (key !== undefined) return (await readKey(scope, prefix, key, { keysOnly: true, ...at })).filter(hasId);
  if (!id.includes(DIGEST_MARK)) return [];
  const start = Buffer.from(keyStartOfItemId(id));
  const range = start.length === 0 ? { key: start, rangeEnd: BOUNDLESS } : prefixRange(start);
  const options = { keysOnly: true, limit: ITEMS_MAX, namespace: scope.namespace + prefix, ...at };
  return (await readRange(scope.admin, range, options)).entries.filter(hasId);
}

/** Returns undefined if the user may not read the prefix. */
function readItemKeys(scope: Scope, prefix: string, revision: number): Promise<Found | undefined> {
  const options = { keysOnly: true, limit: ITEMS_MAX, revision: BigInt(revision) };
  return readUnder(scope, prefix, options).catch(ignore('PERMISSION_DENIED'));
}

/** The console runs in a member, whose event loop a large set must not block. */
async function mapInSlices<From, To>(all: readonly From[], convert: (one: From) => To): Promise<To[]> {
  const converted: To[] = [];
  for (const one of all) if (converted.push(convert(one)) % SLICE_ITEMS === 0) await setImmediate();
  return converted;
}

/** `entry` is the item's key, unless the user may not read it. */
export function itemOf(
  id: string,
  entry: { readonly key: Buffer; readonly modRevision?: number } | undefined,
  keys: Pick<SetKeys, 'owners' | 'failures'>,
  memory: Pick<Remembered, 'items'>,
): ItemInfo {
  const { token, worker } = keys.owners.get(id) ?? {};
  const remembered = memory.items.get(id);
  const stored = keys.failures.get(id);
  const failure =
    stored ?? (remembered && ({ ...remembered, kind: remembered.failures === 0 ? 'invalid' : 'error' } as const));
  const state = itemState({ failure, isOwned: worker !== undefined, itemRevision: entry?.modRevision });
  const { failures: count = 0, error, client: failedOn } = (hasError(state) ? failure : undefined) ?? {};
  const failures = state === 'invalid' ? 0 : count;
  const key = entry?.key ?? Buffer.from(shownKey({ id }));
  const requested = hasError(state) ? stored?.wait : undefined;
  const wait = requested && { until: requested.until === undefined ? undefined : new Date(requested.until) };
  return { key, id, state, owner: worker?.name, lease: worker?.lease, token, failures, error, failedOn, wait };
}
