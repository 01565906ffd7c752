/** The screens of services, partitions, queues and feeds: a list of each, and the details of one object. For those of a queue, see queues.ts. */
import {
  absentConsumerText,
  type FeedInfo,
  feeds as feedRecipe,
  feedStateText,
  listRecipe,
  partitionSets,
  queues as queueRecipe,
  rangesText,
  type Recipe,
  type ServiceInfo,
  services as serviceRecipe,
  splitRecipeName,
  withRecipe,
} from '../../ctl/inspect/index.ts';
import type { Block, Cell } from '../protocol.ts';
import {
  code,
  facts,
  gapNotice,
  LIST_REFRESH_MS,
  NAMESPACE_FILTER,
  notice,
  paged,
  state,
  table,
  type TableSpec,
} from './blocks.ts';
import type { Request, View } from './request.ts';
import { matchesListed } from './search.ts';

/** A list screen. `detail` is the screen that each name links to. */
interface ListSpec<Info> extends Pick<TableSpec<Info>, 'title' | 'columns' | 'example'> {
  readonly detail: string;
}

interface ListRow {
  readonly name: string;
  /** The prefix of the application's keys that a feed or work set follows. */
  readonly prefix?: string | undefined;
}

export function listView<Info extends ListRow>(recipe: Recipe<Info>, { detail, ...spec }: ListSpec<Info>): View {
  return async (request) => {
    const { rows, gap } = await listRecipe(request.cluster, recipe);
    const matches = ({ name, prefix }: Info): boolean => {
      const own = splitRecipeName(request.cluster.namespace, recipe, name);
      const prefixes = [`${recipe.directory}${own.name}/`, ...(prefix ? [prefix] : [])];
      return matchesListed(request.text('search'), { name, namespace: own.namespace, prefixes });
    };
    const list = table<Info>({
      ...spec,
      ...paged(request, rows.filter(matches)),
      id: ({ name }) => name,
      empty: `No ${recipe.noun} matches. One appears here when a client uses it.`,
      columns: {
        Name: ({ name }) => code(name, request.to(detail, { name })),
        ...spec.columns,
      },
    });
    const filters = [{ name: 'search', label: 'Search' }, NAMESPACE_FILTER];
    return { title: spec.title, filters, blocks: [list, ...gapNotice(gap)], refreshMs: LIST_REFRESH_MS };
  };
}

function detailView<Info extends object>(
  recipe: Recipe<Info>,
  parent: string,
  blocksOf: (request: Request, info: Info) => readonly Block[],
): View {
  return (request) =>
    withRecipe(request.cluster, recipe, request.required('name'), (info) => ({
      title: request.text('name'),
      parents: [{ text: parent, to: request.to(parent.toLowerCase()) }],
      blocks: blocksOf(request, info),
    }));
}

export const leaseLink = (lease: string | undefined): Cell =>
  lease === undefined ? null : code(lease, { screen: 'lease', lease });
/** Shows a count that should be 0 as a warning if it is not. */
export const problems = (count: number): Cell => (count === 0 ? 0 : state('warning', count.toLocaleString('en')));
export const workerState = ({ isSuspect }: { readonly isSuspect: boolean }): Cell =>
  isSuspect ? state('warning', 'suspect') : state('good', 'active');
export const truncation = ({ isTruncated }: { readonly isTruncated: boolean }): readonly Block[] =>
  isTruncated ? [notice('neutral', 'There are more entries than the console reads.')] : [];
const countIn = ({ instances }: ServiceInfo, wanted: string): number =>
  instances.filter((one) => one.state === wanted).length;

export const services = listView(serviceRecipe, {
  title: 'Services',
  detail: 'service',
  example: "await client.registry('api').register({ address: '10.0.0.7:8080' })",
  columns: {
    Ready: (info) => countIn(info, 'ready') || state('critical', '0'),
    Failing: (info) => problems(countIn(info, 'failing')),
    Draining: (info) => countIn(info, 'draining'),
  },
});

export const service = detailView(serviceRecipe, 'Services', (request, info) => [
  table({
    title: 'Instances',
    ...paged(request, info.instances),
    id: ({ id }) => id,
    empty: 'This page has no instances.',
    columns: {
      ID: ({ id }) => code(id),
      Address: ({ address }) => code(address),
      State: (one) =>
        state(one.state === 'ready' ? 'good' : one.state === 'failing' ? 'critical' : 'warning', one.state),
      Metadata: ({ metadata }) => code(JSON.stringify(metadata)),
      Lease: ({ lease }) => leaseLink(lease),
    },
  }),
  ...truncation(info),
]);

export const partitions = listView(partitionSets, {
  title: 'Partitions',
  detail: 'partition-set',
  example: "await client.partitions('orders', { count: 16 }).run(async (partition) => {})",
  columns: {
    Partitions: ({ count }) => count,
    Workers: ({ workers }) => workers.length,
    Unowned: ({ unowned }) => problems(unowned.length),
    Failing: ({ failing }) => problems(failing.length),
    Orphaned: ({ orphaned }) => problems(orphaned.length),
  },
});

export const partitionSet = detailView(partitionSets, 'Partitions', (request, set) => [
  ...(set.workers.length === 0
    ? [notice('warning', 'The set has no workers.', 'No partition runs until a worker starts.')]
    : []),
  ...(set.lastError === undefined ? [] : [notice('warning', 'Partitions keep failing.', code(set.lastError))]),
  facts({
    ...(set.count > 0 && { Partitions: set.count, Unowned: rangesText(set.unowned) }),
    Failing: rangesText(set.failing),
    Orphaned: rangesText(set.orphaned.map(({ index }) => index)),
  }),
  table({
    title: 'Owners',
    ...paged(request, set.workers),
    id: ({ lease }) => lease,
    empty: 'The partitions have no workers.',
    columns: {
      Worker: ({ name = '' }) => code(name),
      State: workerState,
      Count: (worker) => worker.partitions.length,
      Partitions: (worker) => rangesText(worker.partitions.map(({ index }) => index)),
      Lease: ({ lease }) => leaseLink(lease),
    },
  }),
  ...truncation(set),
]);

export const queues = listView(queueRecipe, {
  title: 'Queues',
  detail: 'queue',
  example: "await client.queue('mail', { value: schema }).add(job)",
  columns: {
    Ready: ({ stats }) => stats.ready,
    Delayed: ({ stats }) => stats.delayed,
    Active: ({ stats }) => stats.active,
    'Dead letters': ({ stats }) => problems(stats.dead),
    Consumers: ({ stats, schedules }) =>
      stats.consumers || (stats.ready + stats.active + schedules > 0 ? state('warning', '0') : 0),
    Schedules: ({ schedules }) => schedules,
  },
});

function feedState(info: FeedInfo): Cell {
  const tone = info.state === 'synced' ? 'good' : info.state === 'invalid' ? 'critical' : 'neutral';
  return state(info.stalledMs === undefined ? tone : 'warning', feedStateText(info));
}

const FEED_FACTS: TableSpec<FeedInfo>['columns'] = {
  Prefix: ({ prefix }) => (prefix === undefined ? undefined : code(prefix)),
  State: feedState,
  Cursor: ({ cursor }) => cursor,
  'Lag in revisions': ({ lag }) => lag,
  Consumer: (info) =>
    info.consumer === undefined
      ? state('warning', absentConsumerText(info))
      : code(info.consumer.name, { screen: 'lease', lease: info.consumer.lease }),
  Standbys: ({ standbys }) => standbys,
};

export const feeds = listView<FeedInfo>(feedRecipe, {
  title: 'Feeds',
  detail: 'feed',
  example: "await client.feed('search', { prefix: 'products/' }).consume(async (batch) => {})",
  columns: FEED_FACTS,
});

function stallNotice({ consumer, failure }: FeedInfo): Block {
  if (failure !== undefined) {
    const title = `The consumer ${failure.client} has failed, and retries by itself.`;
    return notice('warning', title, code(failure.error));
  }
  const cause =
    consumer === undefined
      ? 'The feed has no consumer. Start one.'
      : `The consumer ${consumer.name} has not finished its batch. Restart it if its function hangs.`;
  return notice('warning', 'Changes are waiting for this feed.', cause);
}

export const feed = detailView(feedRecipe, 'Feeds', (_, info) => [
  ...(info.stalledMs === undefined ? [] : [stallNotice(info)]),
  facts(Object.fromEntries(Object.entries(FEED_FACTS).map(([label, of]) => [label, of(info)]))),
]);
