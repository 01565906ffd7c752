/** The screens of work sets: the list, and the workers and items of one set. */
import {
  ITEM_STATES,
  type ItemInfo,
  shownKey,
  waitText,
  withRecipe,
  workSetDetails,
  workSets as summaries,
} from '../../ctl/inspect/index.js';
import type { Block, Tone } from '../protocol.js';
import { clientLink, code, facts, LIST_REFRESH_MS, notice, paged, state, table } from './blocks.js';
import type { Request, View } from './request.js';
import { leaseLink, listView, problems, workerState } from './work.js';

/** Each refresh reads all items, so a large set is refreshed less often. */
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

export const workSet: View = (request) =>
  withRecipe(request.cluster, workSetDetails, request.required('name'), ({ prefix, workers, items, gap }) => {
    const countOf = (wanted: ItemInfo['state']): number => items.filter((item) => item.state === wanted).length;
    const problem = workers.find((worker) => worker.problem !== undefined)?.problem;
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
          Prefix: prefix && code(prefix),
          Running: countOf('running'),
          Failing: problems(countOf('failing')),
          Invalid: problems(countOf('invalid')),
          Unowned: problems(countOf('unowned')),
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
        itemTable(request, items),
      ],
      refreshMs: Math.max(LIST_REFRESH_MS, items.length * REFRESH_MS_PER_ITEM),
    };
  });

function itemTable(request: Request, items: readonly ItemInfo[]): Block {
  const search = request.text('search').toLowerCase();
  const wanted = request.oneOf('state', ['', ...ITEM_STATES]);
  const matches = ({ key, id, owner = '', error = '' }: ItemInfo): boolean =>
    search === '' || [key.toString(), id, owner, error].some((text) => text.toLowerCase().includes(search));
  const found = items.filter((item) => (wanted === '' || item.state === wanted) && matches(item));
  return table({
    title: 'Items, those with a problem first',
    ...paged(request, found),
    id: ({ id }) => id,
    empty: 'No item matches. Each key under the prefix is an item.',
    columns: {
      Key: (item) => code(shownKey(item)),
      State: (item) => state(TONES[item.state], item.state),
      Owner: ({ owner = '' }) => clientLink(owner),
      Failures: ({ failures }) => failures,
      'Waits until': waitText,
      Error: ({ error }) => error && code(error),
    },
  });
}
