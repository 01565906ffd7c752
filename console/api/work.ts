/** The screens of services, partitions, queues and feeds: a list of each, and the details of one object. */
import {
  Failure,
  type FeedInfo,
  feeds as feedRecipe,
  listRecipe,
  partitionSets,
  queues as queueRecipe,
  rangesText,
  readDeadLetters,
  readQueueDetails,
  type Recipe,
  repairDeadLetters,
  type Scope,
  type ServiceInfo,
  services as serviceRecipe,
  withRecipe,
} from '../../ctl/inspect/index.js';
import type { Action, Block, Cell } from '../protocol.js';
import {
  buttons,
  code,
  facts,
  gapNotice,
  LIST_REFRESH_MS,
  NAMESPACE_FILTER,
  notice,
  PAGE_ROWS,
  paged,
  pageLinks,
  state,
  table,
  type TableSpec,
} from './blocks.js';
import type { Act, Request, View } from './request.js';

/** A list screen. `detail` is the screen that each name links to. */
interface ListSpec<Info> extends Pick<TableSpec<Info>, 'title' | 'columns' | 'example'> {
  readonly detail?: string;
}

function listView<Info extends { readonly name: string }>(
  recipe: Recipe<Info>,
  { detail, ...spec }: ListSpec<Info>,
): View {
  return async (request) => {
    const { rows, gap } = await listRecipe(request.cluster, recipe);
    const list = table<Info>({
      ...spec,
      ...paged(
        request,
        rows.filter(({ name }) => name.includes(request.text('search'))),
      ),
      id: ({ name }) => name,
      empty: `No ${recipe.noun} matches. One appears here when a client uses it.`,
      columns: {
        Name: ({ name }) => code(name, detail === undefined ? undefined : request.to(detail, { name })),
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
  blocksOf: (request: Request, info: Info, scope: Scope) => readonly Block[] | Promise<readonly Block[]>,
): View {
  return (request) =>
    withRecipe(request.cluster, recipe, request.required('name'), async (info, scope) => ({
      title: request.text('name'),
      parents: [{ text: parent, to: request.to(parent.toLowerCase()) }],
      blocks: await blocksOf(request, info, scope),
    }));
}

const leaseLink = (lease: string | undefined): Cell =>
  lease === undefined ? null : code(lease, { screen: 'lease', lease });
/** Shows a count that should be 0 as a warning if it is not. */
const problems = (count: number): Cell => (count === 0 ? 0 : state('warning', count.toLocaleString('en')));
const truncation = ({ isTruncated }: { readonly isTruncated: boolean }): readonly Block[] =>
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
    Orphaned: ({ orphaned }) => problems(orphaned.length),
  },
});

export const partitionSet = detailView(partitionSets, 'Partitions', (request, set) => [
  facts({
    Partitions: set.count,
    Unowned: rangesText(set.unowned),
    Orphaned: rangesText(set.orphaned.map(({ index }) => index)),
  }),
  table({
    title: 'Owners',
    ...paged(request, set.workers),
    id: ({ lease }) => lease,
    empty: 'The partitions have no workers.',
    columns: {
      Worker: ({ name = '' }) => code(name),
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
    Consumers: ({ stats }) => stats.consumers,
  },
});

export const queue = detailView(queueRecipe, 'Queues', async (request, info, scope) => {
  const { stats, name } = info;
  const from = request.number('from', 0);
  const [details, letters] = await Promise.all([
    readQueueDetails(scope, info),
    readDeadLetters(scope, name, PAGE_ROWS, from),
  ]);
  const retry = (id: string): Action => ({
    name: 'retry-dead-letter',
    label: 'Retry',
    args: { name: request.text('name'), namespace: request.cluster.namespace, job: id },
    question: `Retry the job ${id}?`,
    consequence: 'The job goes to the end of the queue, with all its attempts restored.',
  });
  return [
    facts({ Ready: stats.ready, Delayed: stats.delayed, Active: stats.active, 'Dead letters': problems(stats.dead) }),
    table({
      title: 'Dead letters',
      rows: letters,
      id: ({ id }) => id,
      pages: pageLinks(request, from + PAGE_ROWS < stats.dead ? from + PAGE_ROWS : undefined),
      empty: 'No job has used up its attempts.',
      columns: {
        Job: ({ id }) => code(id),
        Attempts: ({ attempts }) => attempts,
        Error: ({ error }) => error,
        Actions: ({ id }) => buttons(retry(id)),
      },
    }),
    table({
      title: 'Consumers',
      ...paged(request, details.consumers, 'consumers'),
      id: ({ lease }) => lease,
      empty: 'The queue has no consumer.',
      columns: {
        Consumer: (one) => code(one.name ?? ''),
        Concurrency: (one) => one.concurrency,
        Lease: ({ lease }) => leaseLink(lease),
      },
    }),
    table({
      title: 'Active jobs',
      ...paged(request, details.activeJobs, 'jobs'),
      id: ({ token, id }) => `${token} ${id}`,
      empty: 'No job is running.',
      columns: {
        Job: ({ id = '' }) => code(id),
        Attempt: ({ attempt }) => attempt,
        Token: ({ token }) => token,
        Lease: ({ lease }) => leaseLink(lease),
      },
    }),
    ...truncation(details),
  ];
});

export const retryDeadLetter: Act = (request) =>
  withRecipe(request.cluster, queueRecipe, request.required('name'), async ({ name }, scope) => {
    const id = request.required('job');
    const { count } = await repairDeadLetters(scope, name, 'retryDeadLetter', id);
    if (count === 0) throw new Failure('notFound', `the queue has no dead letter ${JSON.stringify(id)}`);
    return { done: `The job ${id} is in the queue again.` };
  });

export const feeds = listView<FeedInfo>(feedRecipe, {
  title: 'Feeds',
  example: "await client.feed('search', { prefix: 'products/' }).consume(async (batch) => {})",
  columns: {
    Prefix: ({ prefix }) => (prefix === undefined ? undefined : code(prefix)),
    State: (feed) =>
      state(feed.state === 'synced' ? 'good' : feed.state === 'invalid' ? 'critical' : 'neutral', feed.state),
    Cursor: ({ cursor }) => cursor,
    'Lag in revisions': ({ lag }) => lag,
    Consumer: ({ consumer }) => (consumer === undefined ? state('warning', 'none') : code(consumer.name)),
    Standbys: ({ standbys }) => standbys,
  },
});
