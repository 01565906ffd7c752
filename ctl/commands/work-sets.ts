/** `work-sets list`, `work-sets show` and `work-sets release`. */
import { itemId } from '#common/platform/item-id.js';
import { workSetPrefix } from '#common/recipes/work-sets.js';
import { Failure } from '../core/failure.js';
import { releaseOwner } from '../inspect/sets.js';
import {
  ITEM_STATES,
  type ItemInfo,
  shownKey,
  type WorkSetDetails,
  workSetDetails,
  workSets,
  type WorkSetWorker,
} from '../inspect/work-sets.js';
import { type Column, grid, pairs } from '../output/grid.js';
import { jsonBytes } from '../output/text.js';
import { rawLines, type View } from '../output/view.js';
import type { Command } from './command.js';
import { listCommand, namedCommand, releasedView } from './recipes.js';

export const list: Command = listCommand(workSets, [
  { title: 'PREFIX', of: ({ prefix }) => prefix },
  { title: 'ITEMS', of: ({ items }) => items },
  { title: 'WORKERS', of: ({ workers }) => workers },
  { title: 'FAILING', of: ({ failing }) => failing },
  { title: 'UNOWNED', of: ({ unowned }) => unowned },
]);

const workerColumns: readonly Column<WorkSetWorker>[] = [
  { title: 'WORKER', of: ({ name }) => name },
  { title: 'STATE', of: ({ isSuspect }) => (isSuspect ? 'suspect' : 'active') },
  { title: 'ITEMS', of: ({ items }) => items },
  { title: 'LEASE', of: ({ lease }) => lease },
  { title: 'ADDRESS', of: ({ address }) => address },
];

const itemColumns: readonly Column<ItemInfo>[] = [
  { title: 'KEY', of: shownKey },
  { title: 'STATE', of: ({ state }) => state },
  { title: 'OWNER', of: ({ owner }) => owner },
  { title: 'FAILURES', of: ({ failures }) => failures },
  { title: 'ERROR', of: ({ error }) => error },
];

export const show: Command = namedCommand(workSetDetails, (set, _, { args: [, key] }) =>
  key === undefined ? setView(set) : itemView(find(set, key)),
);

export const release: Command = namedCommand(workSetDetails, async (set, scope, { args: [, key = ''] }) => {
  const { name } = set;
  const item = find(set, key);
  const shown = JSON.stringify(shownKey(item));
  const token = await releaseOwner(scope, workSetPrefix(name), item.id);
  if (token === undefined) throw new Failure('notFound', `item ${shown} of ${JSON.stringify(name)} has no owner`);
  return releasedView(`Item ${shown} of ${name}`, { name, key: jsonBytes(item.key), token });
});

/** Finds an item by its key, or else by its ID. */
function find({ name, items, gap }: WorkSetDetails, key: string): ItemInfo {
  const id = itemId(Buffer.from(key));
  const item = items.find((one) => one.id === id) ?? items.find((one) => one.id === key);
  if (item !== undefined) return item;
  const message = `the work set ${JSON.stringify(name)} has no item ${JSON.stringify(shownKey({ id }))}`;
  throw new Failure('notFound', message, { hint: gap });
}

function setView(set: WorkSetDetails): View {
  const { name, prefix, workers, items, gap } = set;
  const rows = items.map(itemJson);
  const counts = ITEM_STATES.map((state) => `${items.filter((item) => item.state === state).length} ${state}`);
  const facts = pairs([
    ['name', name],
    ['prefix', prefix],
    ['items', counts.toReversed().join(', ')],
    ['problem', workers.find(({ problem }) => problem !== undefined)?.problem],
  ]);
  return {
    json: { ...set, items: rows },
    items: rows,
    text: () =>
      [
        facts,
        workers.length === 0 ? 'no workers' : grid(workerColumns, workers),
        items.length === 0 ? 'no items' : grid(itemColumns, items),
      ].join('\n\n'),
    raw: () => rawLines(items.map(({ key }) => key)),
    note: gap && `the output is incomplete: ${gap}`,
  };
}

function itemView(item: ItemInfo): View {
  const { state, owner, lease, token, failures, error, failedOn } = item;
  const facts = pairs([
    ['key', shownKey(item)],
    ['state', state],
    ['owner', owner],
    ['lease', lease],
    ['token', token?.toString()],
    ['failures', `${failures}`],
    ['error', error],
    ['failed on', failedOn],
  ]);
  return { json: itemJson(item), text: () => facts, raw: () => `${state}\n` };
}

function itemJson(item: ItemInfo): object {
  return { ...item, key: jsonBytes(item.key) };
}
