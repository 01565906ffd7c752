/** The screens of work sets: the list, and the workers and items of one set. */
import {
  FAILURES,
  ITEM_STATES,
  type ItemInfo,
  type ItemPage,
  keyOfItemId,
  OWNERS,
  readItemPage,
  shownKey,
  waitText,
  splitRecipeName,
  withRecipe,
  type WorkSetDetails,
  workSetDetails,
  type WorkSetWorker,
  workSetPrefix,
  workSets as summaries,
} from '../../ctl/inspect/index.ts';
import type { Block, Cell, Screen, Tone } from '../protocol.ts';
import {
  clientLink,
  code,
  facts,
  LIST_REFRESH_MS,
  notice,
  PAGE_ROWS,
  paged,
  pageLinks,
  state,
  table,
} from './blocks.ts';
import { keyLink, prefixRoute } from './key-routes.ts';
import type { Request, View } from './request.ts';
import { keyUnder } from './search.ts';
import { leaseLink, listView, problems, workerState } from './work.ts';

/** A screen that reads all items of a large set is refreshed less often. */
const REFRESH_MS_PER_ITEM = 0.5;
const TONES: Readonly<Record<ItemInfo['state'], Tone>> = {
  invalid: 'critical',
  failing: 'critical',
  unowned: 'warning',
  running: 'good',
};

export const workSets = listView(summaries, {
  title: 'Work sets',
  detail: 'work-set',
  example: "await workSet(client, 'connectors', { prefix: 'tenants/', value: schema }).run(async (item) => {})",
  columns: {
    Prefix: ({ prefix }) => prefix && code(prefix),
    Items: ({ items }) => items,
    Workers: ({ workers }) => workers,
    Failing: ({ failing, invalid }) => problems(failing - invalid),
    Invalid: ({ invalid }) => problems(invalid),
    Unowned: ({ unowned }) => unowned && problems(unowned),
  },
});

/** The data for the screen of one work set. */
interface Contents {
  readonly prefix: string | undefined;
  readonly workers: readonly WorkSetWorker[];
  readonly counts: Readonly<Record<ItemInfo['state'], number>>;
  readonly page: ReturnType<typeof paged<ItemInfo>>;
  readonly gap?: string | undefined;
  readonly refreshMs: number;
}

export const workSet: View = async (request) =>
  screenOf(request, (request.text('search') === '' ? await readPage(request) : undefined) ?? (await readAll(request)));

/** Returns undefined if the screen needs all items. */
function readPage(request: Request): Promise<Contents | undefined> {
  return withRecipe(request.cluster, summaries, request.required('name'), async (summary, scope) => {
    const from = request.number('from', 0);
    const wanted = request.oneOf('state', ['', ...ITEM_STATES]) || undefined;
    const page = await readItemPage(scope, summary, { state: wanted, from, count: PAGE_ROWS });
    if (page === undefined) return undefined;
    const { prefix, items = 0, failing, invalid } = summary;
    const counts = { invalid, failing: failing - invalid, unowned: 0, running: items - failing };
    const workers = workersOf(request, page);
    if (workers === undefined) return undefined;
    const end = from + PAGE_ROWS;
    const pages = pageLinks(request, end < (wanted === undefined ? items : counts[wanted]) ? end : undefined);
    return { prefix, workers, counts, page: { rows: [...page.items], pages }, refreshMs: LIST_REFRESH_MS };
  });
}

/** Counts the items of each worker by the keys of its lease. Returns undefined if the user may not read a lease. */
function workersOf({ access }: Request, { workers, ownersPrefix }: ItemPage): readonly WorkSetWorker[] | undefined {
  const owners = Buffer.from(ownersPrefix).toString('latin1');
  try {
    return workers.map(({ name, lease, address, isSuspect, problem }) => {
      const keys = access.lease(BigInt.asIntN(64, BigInt(`0x${lease}`)))?.keys() ?? [];
      return { name, lease, address, isSuspect, problem, items: keys.filter((key) => key.startsWith(owners)).length };
    });
  } catch {
    return undefined;
  }
}

function readAll(request: Request): Promise<Contents> {
  return withRecipe(request.cluster, workSetDetails, request.required('name'), (set, { namespace }) => {
    const { prefix, workers, items, gap } = set;
    const counts = { invalid: 0, failing: 0, unowned: 0, running: 0 };
    for (const item of items) counts[item.state] += 1;
    const wanted = request.oneOf('state', ['', ...ITEM_STATES]);
    const matches = itemMatcher(request.text('search'), namespace, set);
    const found = items.filter((item) => (wanted === '' || item.state === wanted) && matches(item));
    const refreshMs = Math.max(LIST_REFRESH_MS, items.length * REFRESH_MS_PER_ITEM);
    return { prefix, workers, counts, page: paged(request, found), gap, refreshMs };
  });
}

/** Matches a part of an item's key, owner or error, or a full key: the item's own, or that of its owner or failure. */
function itemMatcher(search: string, namespace: string, { name, prefix }: WorkSetDetails): (item: ItemInfo) => boolean {
  const own = workSetPrefix(name);
  const pastedId = keyUnder(search, namespace, own + OWNERS, own + FAILURES);
  const pastedKey = keyUnder(search, namespace, prefix ?? '');
  const part = search.toLowerCase();
  return ({ key, id, owner = '', error = '' }) =>
    search === '' ||
    id === pastedId ||
    (pastedKey !== undefined && key.toString().startsWith(pastedKey)) ||
    [key.toString(), id, owner, error].some((text) => text.toLowerCase().includes(part));
}

function screenOf(request: Request, { prefix, workers, counts, page, gap, refreshMs }: Contents): Screen {
  const problem = workers.find((worker) => worker.problem !== undefined)?.problem;
  const { namespace } = splitRecipeName(request.cluster.namespace, summaries, request.text('name'));
  const fullPrefix = prefix === undefined ? undefined : Buffer.from(namespace + prefix);
  return {
    title: request.text('name'),
    parents: [{ text: 'Work sets', to: request.to('work-sets') }],
    filters: [
      { name: 'search', label: 'Search', placeholder: 'a key, an owner or an error' },
      { name: 'state', label: 'State', options: [['', 'all'], ...ITEM_STATES.map((one) => [one, one] as const)] },
    ],
    blocks: [
      ...(problem === undefined ? [] : [notice('warning', 'The workers start no further items.', problem)]),
      ...(gap === undefined ? [] : [notice('neutral', `The list is incomplete: ${gap}.`)]),
      facts({
        Prefix: fullPrefix && code(fullPrefix, prefixRoute(fullPrefix)),
        Running: counts.running,
        Failing: problems(counts.failing),
        Invalid: problems(counts.invalid),
        Unowned: problems(counts.unowned),
      }),
      table({
        title: 'Workers',
        ...paged(request, workers, 'workers'),
        id: ({ lease }) => lease,
        empty: 'The set has no workers.',
        columns: {
          Worker: ({ name = '' }) => clientLink(name),
          State: workerState,
          Items: (worker) => worker.items,
          Address: ({ address }) => address && code(address),
          Lease: ({ lease }) => leaseLink(lease),
        },
      }),
      itemTable(page, fullPrefix),
    ],
    refreshMs,
  };
}

/** Without the prefix, or if the key is known only by its digest, there is no full key to link to. */
function keyCell(item: ItemInfo, fullPrefix: Buffer | undefined): Cell {
  const isDigest = keyOfItemId(item.id) === undefined && item.key.toString() === item.id;
  return fullPrefix === undefined || isDigest ? code(shownKey(item)) : keyLink(Buffer.concat([fullPrefix, item.key]));
}

function itemTable(page: Contents['page'], fullPrefix: Buffer | undefined): Block {
  return table({
    title: 'Items, those with a problem first',
    ...page,
    id: ({ id }) => id,
    empty: 'No item matches. Each key under the prefix is an item.',
    columns: {
      Key: (item) => keyCell(item, fullPrefix),
      State: (item) => state(TONES[item.state], item.state),
      Owner: ({ owner = '' }) => clientLink(owner),
      Failures: ({ failures }) => failures,
      'Waits until': waitText,
      Error: ({ error }) => error && code(error),
    },
  });
}
