/** Reads one page of the items of a large work set, in the order of `workSetDetails`. */
import { itemId } from '../../common/platform/item-id.ts';
import { ITEM_STATES, type ItemState, itemState } from '../../common/recipes/item-state.ts';
import { FAILURES, OWNERS } from '../../common/recipes/sets.ts';
import { keyOfItemId, workSetPrefix } from '../../common/recipes/work-sets.ts';
import { LARGE_CALLS_MAX, pipeline } from '../core/pipeline.ts';
import { readUnder, type Scope } from './recipes.ts';
import { failuresOf, ownersOf, readWorkers, type SetWorker } from './sets.ts';
import { type ItemInfo, itemOf, readKey, type WorkSetSummary } from './work-sets.ts';

/** Up to this many items or failures are read as a whole. */
const SMALL_COUNT = 2_000;

export interface PageQuery {
  /** Undefined selects all items. */
  readonly state: ItemState | undefined;
  readonly from: number;
  readonly count: number;
}

export interface ItemPage {
  readonly workers: readonly SetWorker[];
  readonly items: readonly ItemInfo[];
  /** The full prefix of the set's owner keys. */
  readonly ownersPrefix: string;
}

/** Returns undefined if the set is small, or if only the whole set shows which items have a problem. */
export async function readItemPage(
  scope: Scope,
  { name, prefix, items: total = 0, failing, unowned }: WorkSetSummary,
  { state, from, count }: PageQuery,
): Promise<ItemPage | undefined> {
  if (prefix === undefined || total <= SMALL_COUNT || failing > SMALL_COUNT || unowned !== 0) return undefined;
  const own = workSetPrefix(name);
  const { workers, revision } = await readWorkers(scope, own);
  const at = { revision: BigInt(revision) };
  const failures = failuresOf((await readUnder(scope, own + FAILURES, { limit: SMALL_COUNT, ...at })).entries);
  const failed = [...failures].flatMap(([id, failure]) => {
    const key = keyOfItemId(id);
    return key === undefined ? [] : { id, key: Buffer.from(key), state: itemState({ failure, isOwned: true }) };
  });
  if (failed.length !== failing) return undefined;
  failed.sort((a, b) => ITEM_STATES.indexOf(a.state) - ITEM_STATES.indexOf(b.state) || a.key.compare(b.key));
  const { entries } = await readUnder(scope, prefix, { keysOnly: true, limit: from + count + failing, ...at });
  const healthy = entries
    .map(({ key }) => ({ id: itemId(key), key, state: 'running' }))
    .filter(({ id }) => !failures.has(id));
  const page = [...failed, ...healthy].filter((one) => (state ?? one.state) === one.state).slice(from, from + count);
  const items = await pipeline(page, LARGE_CALLS_MAX, async ({ id, key }) => {
    const owners = ownersOf(await readKey(scope, own + OWNERS, id, at), workers);
    return itemOf(id, { key }, { owners, failures }, { items: new Map() });
  });
  return { workers, items, ownersPrefix: scope.namespace + own + OWNERS };
}
