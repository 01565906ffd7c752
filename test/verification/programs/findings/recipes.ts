/** The recipes of the programs. A new entry joins all kinds of plan, and needs no other change. */
import { z } from 'zod';
import type { Client, Grant, Partition, Term, WorkItem } from '../../../../client/index.ts';
import { INPUT_PREFIX, queueOf } from '../inputs.ts';
import type { Service } from './plan.ts';
import type { App, Run, ServiceRun, World } from './world.ts';

/** The argument of a callback that runs until it is stopped. */
export type Handle = Term | Grant | Partition | WorkItem<unknown>;

interface Context {
  readonly world: World;
  readonly app: App;
  readonly service: ServiceRun;
  /** The application's lasting callback. `item` names the part of a set, and is otherwise empty. */
  readonly work: (handle: Handle, item: string) => Promise<void>;
}

export interface Recipe {
  /** The values of each option. A service has each option with a probability of 40 %. */
  readonly options: Readonly<Record<string, readonly unknown[]>>;
  /** Runs the recipe in one process. */
  readonly serve: (context: Context) => Promise<unknown>;
  /** Adds one input. */
  readonly produce?: (operator: Client, service: Service, id: string) => Promise<unknown>;
  /** Takes the work away from a run, as `quoratectl` does. */
  readonly release?: (world: World, service: Service, run: Run) => Promise<unknown>;
  /** The finding for work that no process can run. */
  readonly unserved?: string;
  /** The finding for failing work, and the item that fails. Without it, the recipe is always healthy. */
  readonly failing?: { readonly code: string; readonly item: string };
  /** A callback that returns keeps its item, so its run continues. */
  readonly keepsReturned?: boolean;
}

const LEASE = { ttl: [3_000, 5_000, 20_000], outageGrace: [10_000, 900_000] };
const BOUND_LEASE = { ...LEASE, releaseOnDisconnect: [true] };
const WATCHED = { progressTimeout: [60_000], writes: [true] };
/** Each run of a schedule outlasts several of its intervals. */
const CRON = { rule: '*/20 * * * * *', runMs: 70_000 };
const JOB_MS = 500;
/** The lasting items of a work set. Another item is added or deleted with each input. */
const ITEMS = ['acme', 'globex', 'hooli', 'initech'];
const PASSING_ITEM = 'passing';

const force = ({ operator, product }: World, name: string, { token }: Run): Promise<unknown> =>
  operator.admin.rpc.write(product.CoordinationDefinition, 'force', { name: Buffer.from(name), token: BigInt(token) });

export const RECIPES: Readonly<Record<string, Recipe>> = {
  lead: {
    options: { ...BOUND_LEASE, ...WATCHED, lockDelay: [3_000, 15_000, 70_000] },
    serve: ({ app, service: { name, options }, work }) => {
      const { writes: _writes, ...own } = options;
      return app.client.election(name).lead((term) => work(term, ''), { ...own, restart: true });
    },
    release: (world, { name }, run) => force(world, `election/${name}`, run),
    failing: { code: 'election-failing', item: '' },
  },
  partitions: {
    options: { ...BOUND_LEASE, ...WATCHED, rebalanceDelay: [15_000, 90_000] },
    serve: ({ app, service: { name, options }, work }) => {
      const { writes: _writes, rebalanceDelay = 0, ...own } = options;
      const set = app.client.partitions(name, { count: 3, rebalanceDelay });
      return set.run((partition) => work(partition, String(partition.index)), own);
    },
    release: ({ operator }, { name }, { item }) => operator.kv.delete(`partitions/${name}/owners/${item}`),
    unserved: 'partitions-unowned',
    failing: { code: 'partitions-failing', item: '1' },
    keepsReturned: true,
  },
  workSet: {
    options: { ...BOUND_LEASE, ...WATCHED, rebalanceDelay: [15_000, 90_000] },
    serve: async ({ world, app, service: { name, options }, work }) => {
      const { writes: _writes, rebalanceDelay = 0, ...own } = options;
      const set = world.product.workSet(app.client, name, { prefix: `${name}/`, value: z.number(), rebalanceDelay });
      await set.run((item) => item.key === PASSING_ITEM || work(item, item.key), own);
    },
    produce: async ({ kv }, { name }, id) => {
      if (id === '0') await Promise.all(ITEMS.map((key) => kv.put(`${name}/${key}`, '1')));
      else if (Number(id) % 2 === 1) await kv.put(`${name}/${PASSING_ITEM}`, id);
      else await kv.delete(`${name}/${PASSING_ITEM}`);
    },
    release: ({ operator }, { name }, { item }) => operator.kv.delete(`work-sets/${name}/owners/${item}`),
    unserved: 'items-unowned',
    failing: { code: 'items-failing', item: 'globex' },
    keepsReturned: true,
  },
  /** One process holds a mutex, and the others wait for it until they shut down. */
  standby: {
    options: { ...BOUND_LEASE, lockDelay: [3_000] },
    serve: async ({ app, service: { name, options }, work }) => {
      while (app.isOpen)
        await app.client
          .mutex(name)
          .run((grant) => work(grant, ''), options)
          .catch(() => app.process.sleep(1_000));
    },
    release: (world, { name }, run) => force(world, `mutex/${name}`, run),
  },
  cron: {
    options: { ...LEASE, overlap: ['queue', 'allow'] },
    serve: ({ world, app, service }) =>
      app.client.cron(
        service.name,
        { ...service.options, rule: CRON.rule, timezone: 'UTC' },
        async ({ token, signal }) => {
          const run: Run = { app, item: '', token, startedAt: world.now };
          service.runs.push(run);
          await app.process.sleep(CRON.runMs, signal).finally(() => (run.endedAt = world.now));
          run.hasReturned = true;
        },
      ),
    unserved: 'schedule-overdue',
  },
  queue: {
    options: BOUND_LEASE,
    serve: ({ app, service }) => queueOf(app.client, service).process(() => app.process.sleep(JOB_MS), service.options),
    produce: (operator, service, id) => queueOf(operator, service).add(id),
    unserved: 'no-consumer',
  },
  feed: {
    options: BOUND_LEASE,
    serve: ({ app, service: { name, options } }) =>
      app.client.feed(name, { prefix: INPUT_PREFIX }).consume(() => app.process.sleep(JOB_MS), options),
    produce: (operator, _service, id) => operator.kv.put(INPUT_PREFIX + id, id),
    unserved: 'feed-stalled',
  },
};

export function recipeOf({ recipe }: Pick<Service, 'recipe'>): Recipe {
  const known = RECIPES[recipe];
  if (known === undefined) throw new Error(`no recipe is named ${recipe}`);
  return known;
}
