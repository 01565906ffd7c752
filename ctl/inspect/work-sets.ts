/** Reads work sets. Only their workers store the prefix of the items, and only their workers can validate a value. */
import { setImmediate } from 'node:timers/promises';
import { itemId } from '#common/platform/item-id.js';
import { WORK_SET_LAYOUT } from '#common/recipes/layouts.js';
import { FAILURES, OWNERS } from '#common/recipes/sets.js';
import { keyOfItemId, workSetPrefix } from '#common/recipes/work-sets.js';
import { ignore } from '../core/failure.js';
import type { Found } from './keys.js';
import { readUnder, type Recipe, type Scope } from './recipes.js';
import { readSetKeys, readWorkers, type SetKeys } from './sets.js';
import { readRememberedProblems, type StuckItem } from './stuck.js';

/** Twice the default of `maxKeys`, so that the items beyond it are shown too. */
const ITEMS_MAX = 200_000;
const SLICE_ITEMS = 2_000;

/** In the order in which the items are listed. */
export const ITEM_STATES = ['invalid', 'failing', 'unowned', 'running'] as const;

export interface WorkSetSummary {
  readonly name: string;
  /** The prefix of the items, as the oldest worker has it. */
  readonly prefix: string;
  readonly workers: number;
  /** Undefined, like `unowned`, if the user may not read the prefix. */
  readonly items: number | undefined;
  readonly failing: number;
  readonly unowned: number | undefined;
}

export interface ItemInfo {
  /** Relative to the prefix. It is the ID if that has a digest, and the user may not read the prefix. */
  readonly key: Buffer;
  /** The name of the item in the set's own keys. */
  readonly id: string;
  readonly state: (typeof ITEM_STATES)[number];
  /** The name of the owner's client. */
  readonly owner: string | undefined;
  readonly lease: string | undefined;
  readonly token: number | undefined;
  /** The number of failed runs in a row. */
  readonly failures: number;
  readonly error: string | undefined;
  /** The name of the client of the last failure. */
  readonly failedOn: string | undefined;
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

/** Only counts the keys, so the size of a set does not matter. */
export const workSets: Recipe<WorkSetSummary> = {
  ...RECIPE,
  async read(scope, name) {
    const own = workSetPrefix(name);
    const { workers, revision } = await readWorkers(scope, own);
    const prefix = workers[0]?.prefix;
    if (prefix === undefined) return undefined;
    const count = async (under: string): Promise<number> =>
      (await readUnder(scope, under, { countOnly: true, revision: BigInt(revision) })).count;
    const [items, owned, failing] = await Promise.all([
      count(prefix).catch(ignore('PERMISSION_DENIED')),
      count(own + OWNERS),
      count(own + FAILURES),
    ]);
    const unowned = items === undefined ? undefined : Math.max(0, items - owned);
    return { name, prefix, workers: workers.length, items, failing, unowned };
  },
};

/** Adds what a member remembers: the items that kill their process, and the prefix of a set whose workers have died. */
export const workSetDetails: Recipe<WorkSetDetails> = {
  ...RECIPE,
  async read(scope, name) {
    const own = workSetPrefix(name);
    const [keys, problems] = await Promise.all([
      readSetKeys(scope, own, { limit: ITEMS_MAX }),
      readRememberedProblems(scope.admin, scope.namespace + own.slice(0, -1)),
    ]);
    if (keys.workers.length + keys.owners.size + problems.length === 0) return undefined;
    const prefix = [keys.workers[0]?.prefix, ...problems.map(({ itemPrefix }) => itemPrefix)].find(
      (one) => one !== undefined,
    );
    const reported = new Map(problems.flatMap(({ items }) => items.map((item) => [item.name, item] as const)));
    const stored = prefix === undefined ? undefined : await readItemKeys(scope, prefix, keys.revision);
    const ids = () => new Set([...keys.owners.keys(), ...keys.failures.keys(), ...reported.keys()]);
    const describe = (key: Buffer, id: string): ItemInfo => itemOf(key, id, keys, reported.get(id));
    const items = await (stored === undefined
      ? mapInSlices([...ids()].sort(), (id) => describe(Buffer.from(shownKey({ id })), id))
      : mapInSlices(stored.entries, ({ key }) => describe(key, itemId(key))));
    const counts = new Map<string | undefined, number>();
    for (const { lease } of items) counts.set(lease, (counts.get(lease) ?? 0) + 1);
    const workers = keys.workers.map(({ name: client, lease, address, isSuspect, problem }) => {
      return { name: client, lease, address, isSuspect, items: counts.get(lease) ?? 0, problem };
    });
    items.sort((a, b) => ITEM_STATES.indexOf(a.state) - ITEM_STATES.indexOf(b.state));
    const cause = prefix === undefined ? 'no worker names their prefix' : 'this user may not read their prefix';
    const limit = stored?.more === true || keys.isTruncated ? `the limit is ${ITEMS_MAX} items` : undefined;
    const gap = stored === undefined ? `items without an owner are missing, because ${cause}` : limit;
    return { name, prefix, workers, items, gap };
  },
};

/** Returns the key of an item as text, or its ID if the key is long or not UTF-8. */
export function shownKey({ id }: Pick<ItemInfo, 'id'>): string {
  return keyOfItemId(id) ?? id;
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

function itemOf(key: Buffer, id: string, keys: SetKeys, reported: StuckItem | undefined): ItemInfo {
  const { token, worker } = keys.owners.get(id) ?? {};
  const stored = keys.failures.get(id);
  const { failures: count = 0, error, client: failedOn } = stored ?? reported ?? {};
  const isInvalid = stored?.kind === 'invalid';
  const healthyState = worker === undefined ? 'unowned' : 'running';
  const failedState = isInvalid ? 'invalid' : 'failing';
  const state = error === undefined ? healthyState : failedState;
  const failures = isInvalid ? 0 : count;
  return { key, id, state, owner: worker?.name, lease: worker?.lease, token, failures, error, failedOn };
}
