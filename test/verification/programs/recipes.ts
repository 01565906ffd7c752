/** Calls each recipe as an application would. */
import type { Grant, Mutex, Op } from '../../../client/index.ts';
import { checkOnceResult } from './checks.ts';
import { INPUT_PREFIX, queueOf } from './inputs.ts';
import { workSetOf } from './items.ts';
import { type Recipe, STARTS_AT } from './plan.ts';
import { itemOfJob } from './schedules.ts';
import { withCleanup } from './steps.ts';
import type { App, ServiceRun, Work, World } from './world.ts';

export const PARTITIONS = 3;
export const CRON_PERIOD_MS = 15_000;
const CRON_RULE = '2,17,32,47 * * * * *';

type Callback = (work: Work) => Promise<number | undefined>;

export function cronItem(scheduledAt: Date): number {
  return Math.floor((scheduledAt.getTime() - STARTS_AT.getTime()) / CRON_PERIOD_MS);
}

/** Returns a function that calls the service's recipe once, and settles when that call has ended. */
export function recipeOf(world: World, app: App, service: ServiceRun): (callback: Callback) => Promise<unknown> {
  const { client } = app;
  const { name } = service;
  const options = { ...service.options, signal: app.stop.signal };
  let cached: Mutex | undefined;
  let nextKey = 0;

  const commitWith = (last: () => Op<unknown>) => (write: Op<unknown>) => client.txn().then(write, last()).commit();
  const owned = (owner: Work['owner'] & Work['signals'], item: number): Work => ({
    item,
    handle: owner,
    owner,
    signals: owner,
  });
  const locked = (grant: Work['owner'] & Work['signals'] & Pick<Grant, 'releaseOp'>, item = 0): Work => ({
    ...owned(grant, item),
    commit: commitWith(() => grant.releaseOp()),
  });
  const keepUntilStopped = async (handle: { close(): Promise<unknown> }): Promise<void> => {
    while (app.state === 'open' && !options.signal.aborted)
      await app.process.sleep(1_000, options.signal).catch(() => undefined);
    if (options.signal.aborted) await handle.close();
  };

  const recipes: Record<Recipe, (callback: Callback) => Promise<unknown>> = {
    // The Web Locks API refuses `steal` together with `signal`.
    request: (callback) =>
      client.locks.request(name, service.options.steal ? service.options : options, (grant) => callback(locked(grant))),
    mutex: (callback) => client.mutex(name).run((grant) => callback(locked(grant)), options),
    cached: (callback) =>
      (cached ??= client.mutex(name, { keepFor: 20_000 })).run((grant) => callback(locked(grant)), options),
    multi: (callback) =>
      client.multiLock([name, `${name}-${app.slot}`]).run((grant) => callback(locked(grant)), options),
    weighted: (callback) =>
      client.semaphore(name, { permits: 2 }).run((grant) => callback(locked(grant)), { ...options, weight: 2 }),
    semaphore: (callback) =>
      client.semaphore(name, { permits: 2 }).run((grant) => callback(locked(grant, grant.slots[0])), options),
    lead: (callback) => client.election(name).lead((term) => callback(owned(term, 0)), options),
    partitions: (callback) =>
      client
        .partitions(name, { count: PARTITIONS })
        .run((partition) => callback(owned(partition, partition.index)), options),
    workSet(callback) {
      const { rebalanceDelay: _, ...runOptions } = options;
      return workSetOf(world, client, service).run(
        (item) => callback({ ...owned(item, Number(item.key)), value: item.value }),
        runOptions,
      );
    },
    queue: (callback) =>
      queueOf(client, service).process(
        (job) => callback({ ...owned(job, itemOfJob(service, job.id)), commit: commitWith(() => job.ackOp()) }),
        options,
      ),
    feed: (callback) =>
      client.feed(name, { prefix: INPUT_PREFIX }).consume((batch) => {
        const keys =
          batch.kind === 'events'
            ? batch.events.flatMap((event) => ('kv' in event ? event.kv.key : []))
            : 'entries' in batch
              ? batch.entries.map(({ key }) => key)
              : [];
        return callback({
          item: 0,
          handle: batch,
          owner: batch.grant,
          signals: batch,
          keys,
          commit: (write) => batch.commit(write),
        });
      }, options),
    async acquire(callback) {
      const grant = await client.mutex(name).acquire(options);
      await withCleanup(callback(locked(grant)), () => grant.release());
    },
    async campaign(callback) {
      const term = await client.election(name).campaign(options);
      await withCleanup(callback(owned(term, 0)), () => term.resign());
    },
    async once(callback) {
      const { ttl, ...others } = options;
      // A process that is behind requests the newest stored result first.
      const key = Math.max(nextKey, service.results.size - 1);
      const result = await client.once(`${name}-${key}`, (grant) => callback(owned(grant, key)), {
        ...others,
        ...(ttl && { lockTtl: ttl }),
      });
      checkOnceResult(world, service, key, result);
      if (result !== undefined) service.results.set(key, result);
      nextKey = key + 1;
    },
    async cron(callback) {
      const spec = { ...service.options, rule: CRON_RULE, timezone: 'UTC' };
      await keepUntilStopped(await client.cron(name, spec, (run) => callback(owned(run, cronItem(run.scheduledAt)))));
    },
    async registry() {
      await keepUntilStopped(
        await client.registry(name).register({ ...service.options, id: app.name, address: 'app:80' }),
      );
    },
  };
  return recipes[service.recipe];
}
