import { type Client, type WorkItem, workSet } from '../../../../client/index.ts';
import { aborted } from '../../fixture.ts';
import { callUntyped, dateSchema, noop, numberSchema, type RecipeRow } from './row.ts';

const everySecond = { rule: '* * * * * *', timezone: 'UTC' };
const queue = (client: Client) => client.queue('x', { value: numberSchema });
const items = (client: Client) => workSet(client, 'x', { prefix: 'items/', value: numberSchema });

/** Runs a work set with the one item `only`. Several clients can make this call. */
export async function runOneItem(
  client: Client,
  callback: (item: WorkItem<number>) => unknown,
  options: object = {},
  name = 'x',
): Promise<void> {
  const prefix = `items of ${name}/`;
  await client.kv.put(`${prefix}only`, '1');
  await workSet(client, name, { prefix, value: numberSchema }).run(callback, options);
}

export const workerRows = {
  cron: {
    create: (client, name, extra) => client.cron(name, { ...everySecond, ...extra }, noop),
    calls: {
      'schedules.list': (client) => (options) => client.schedules.list(options),
      'schedules.history': (client) => (options) => client.schedules.history('x', options),
      'schedules.trigger': (client) => (options) => client.schedules.trigger('x', options),
      'schedules.remove': (client) => (options) => client.schedules.remove('x', options),
    },
    run: async (client, callback, { signal, ...options }) => {
      const schedule = await client.cron('x', { ...everySecond, ...options }, callback);
      if (signal !== undefined) await aborted(signal).then(() => schedule.close());
    },
    writeDate: null,
    subscriptions: {},
  },
  queue: {
    create: (client, name, extra) => client.queue(name, { value: numberSchema, ...extra }),
    calls: {
      'queue.add': (client) => (options) => queue(client).add(1, options),
      'queue.release': (client) => (options) => queue(client).release('a', options),
      'queue.cancel': (client) => (options) => queue(client).cancel('a', options),
      'queue.cancelGroup': (client) => (options) => queue(client).cancelGroup('a', options),
      'queue.schedule': (client) => (options) => queue(client).schedule('a', { every: 60_000 }, 1, options),
      'queue.unschedule': (client) => (options) => queue(client).unschedule('a', options),
      'queue.trigger': (client) => (options) => queue(client).trigger('a', options),
      'queue.schedules': (client) => (options) => queue(client).schedules(options).next(),
      'queue.stats': (client) => (options) => queue(client).stats(options),
      'queue.deadLetters': (client) => (options) => queue(client).deadLetters(options).next(),
      'queue.retryDeadLetter': (client) => (options) => queue(client).retryDeadLetter('a', options),
      'queue.deleteDeadLetter': (client) => (options) => queue(client).deleteDeadLetter('a', options),
    },
    run: async (client, callback, options) => {
      await queue(client).add(1, { id: 'only' });
      await queue(client).process(callback, options);
    },
    writeDate: (client) => client.queue('x', { value: dateSchema }).add(new Date(0)),
    subscriptions: {},
  },
  feed: {
    create: (client, name, extra) => client.feed(name, { prefix: 'p/', ...extra }),
    calls: {},
    run: (client, callback, options) =>
      client
        .feed('x', { prefix: 'p/' })
        .consume((batch) => callback({ ...batch, assertHeld: () => batch.grant.assertHeld() }), options),
    writeDate: null,
    subscriptions: {},
  },
  partitions: {
    create: (client, name, extra) => client.partitions(name, { count: 1, ...extra }),
    calls: {},
    run: (client, callback, options) => client.partitions('x', { count: 1 }).run(callback, options),
    writeDate: null,
    subscriptions: {},
  },
  workSet: {
    create: (client, name, extra) => workSet(client, name, { prefix: 'items/', value: numberSchema, ...extra }),
    calls: {
      'workSet.status': (client) => (options) => items(client).status('a', options),
      'workSet.list': (client) => (options) => items(client).list(options),
    },
    run: runOneItem,
    writeDate: null,
    subscriptions: {},
  },
  registry: {
    create: (client, name, extra) => callUntyped(client, 'registry', name, extra),
    calls: {
      'registry.register': (client) => (options) => client.registry('x').register({ address: 'a:1', ...options }),
      'registry.instances': (client) => (options) => client.registry('x').instances(options),
      'registry.pick': (client) => (options) => client.registry('x').pick('key', options),
      'registration.drain': async (client) => {
        const registration = await client.registry('x').register({ address: 'a:1' });
        return (options) => registration.drain(options);
      },
    },
    run: null,
    writeDate: null,
    subscriptions: {
      'registry.watch': async (client) => {
        await client.registry('x').instances();
        return () => client.registry('x').watch().next();
      },
    },
  },
} satisfies Record<string, RecipeRow>;
