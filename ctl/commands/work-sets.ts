/** `work-sets list`, `work-sets show` and `work-sets release`. */
import { oneLine } from '../../common/control-characters.ts';
import { ITEM_STATES } from '../../common/recipes/item-state.ts';
import { workSetPrefix } from '../../common/recipes/work-sets.ts';
import { Failure } from '../core/failure.ts';
import type { Scope } from '../inspect/recipes.ts';
import { releaseOwner } from '../inspect/sets.ts';
import {
  type ItemInfo,
  shownKey,
  waitText,
  type WorkSetDetails,
  workSetDetails,
  workSetItem,
  workSets,
  type WorkSetWorker,
} from '../inspect/work-sets.ts';
import { type Column, grid, pairs } from '../output/grid.ts';
import { jsonBytes } from '../output/text.ts';
import { doneView, rawLines, type View } from '../output/view.ts';
import type { Command } from './command.ts';
import { listCommand, namedCommand, releasedView } from './recipes.ts';

export const list: Command = listCommand(workSets, [
  { title: 'PREFIX', of: ({ prefix }) => prefix },
  { title: 'ITEMS', of: ({ items }) => items },
  { title: 'WORKERS', of: ({ workers }) => workers },
  { title: 'FAILING', of: ({ failing, invalid }) => failing - invalid },
  { title: 'INVALID', of: ({ invalid }) => invalid },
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

const waitColumn: Column<ItemInfo> = { title: 'WAITS UNTIL', of: waitText };

export const show: Command = (call) => {
  const [, key] = call.args;
  const command =
    key === undefined
      ? namedCommand(workSetDetails, setView)
      : namedCommand(workSetItem(key), ({ item }) => itemView(item));
  return command(call);
};

export const release: Command = (call) => namedCommand(workSetItem(call.args[1] ?? ''), releaseItem)(call);

async function releaseItem(
  { name, item }: { readonly name: string; readonly item: ItemInfo },
  scope: Scope,
): Promise<View> {
  const shown = JSON.stringify(shownKey(item));
  const token = await releaseOwner(scope, workSetPrefix(name), item.id);
  const json = { name, key: jsonBytes(item.key), token };
  if (token !== undefined) return releasedView(`Item ${shown} of ${name}`, json);
  if (item.wait !== undefined) return doneView(oneLine(`Item ${shown} of ${name} no longer waits.`), json);
  throw new Failure('notFound', `item ${shown} of ${JSON.stringify(name)} has no owner`);
}

function setView(set: WorkSetDetails): View {
  const { name, prefix, workers, items, gap } = set;
  const rows = items.map(itemJson);
  const columns = items.some(({ wait }) => wait !== undefined) ? itemColumns.toSpliced(-1, 0, waitColumn) : itemColumns;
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
        items.length === 0 ? 'no items' : grid(columns, items),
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
    ['waits until', waitText(item)],
  ]);
  return { json: itemJson(item), text: () => facts, raw: () => `${state}\n` };
}

function itemJson(item: ItemInfo): object {
  return { ...item, key: jsonBytes(item.key) };
}
