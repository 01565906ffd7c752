import type { Client } from '../../../../client/index.ts';
import { callUntyped, dateSchema, noop, numberSchema, type RecipeRow } from './row.ts';

const FUTURE_REVISION = 2 ** 40;
const rate = { limit: 1, window: 1_000 };
const mirror = (client: Client, extra = {}) => client.mirror('x', { value: numberSchema, ...extra });
const config = (client: Client, extra = {}) => client.config('x', numberSchema, { default: 0, ...extra });

export const dataRows = {
  counter: {
    create: (client, name, extra) => callUntyped(client, 'counter', name, extra),
    calls: {
      'counter.add': (client) => (options) => client.counter('x').add(1, options),
      'counter.get': (client) => (options) => client.counter('x').get(options),
    },
    run: null,
    writeDate: null,
    subscriptions: {},
  },
  ids: {
    create: (client, name, extra) => client.ids(name, extra),
    calls: { 'ids.next': (client) => (options) => client.ids('x').next(options) },
    run: null,
    writeDate: null,
    subscriptions: {},
  },
  rateLimiter: {
    create: (client, name, extra) => client.rateLimiter(name, { ...rate, ...extra }),
    calls: { 'rateLimiter.take': (client) => (options) => client.rateLimiter('x', rate).take(1, options) },
    run: null,
    writeDate: null,
    subscriptions: {},
  },
  once: {
    create: (client, name, extra) => client.once(name, noop, extra),
    calls: { once: (client) => (options) => client.once('x', noop, options) },
    run: (client, callback, options) => client.once('x', callback, options),
    writeDate: (client) => client.once('x', () => new Date(0), { value: dateSchema }),
    subscriptions: {},
  },
  transact: {
    create: null,
    calls: { transact: (client) => (options) => client.transact((tx) => tx.get('x'), options) },
    run: null,
    writeDate: null,
    subscriptions: {},
  },
  mirror: {
    create: (client, name, extra) => client.mirror(name, { value: numberSchema, ...extra }),
    calls: {
      mirror: (client) => (options) => mirror(client, options),
      'mirror.waitFor': async (client) => {
        const loaded = await mirror(client);
        return (options) => loaded.waitFor(FUTURE_REVISION, options);
      },
    },
    run: null,
    writeDate: null,
    subscriptions: {
      'mirror.onChange': (client) => mirror(client).then((loaded) => () => loaded.onChange(() => undefined)),
      'mirror.waitFor': (client) => mirror(client).then((loaded) => () => loaded.waitFor(FUTURE_REVISION)),
    },
  },
  config: {
    create: (client, name, extra) => client.config(name, numberSchema, { default: 0, ...extra }),
    calls: { config: (client) => (options) => config(client, options) },
    run: null,
    writeDate: null,
    subscriptions: {
      'config.onChange': (client) => config(client).then((loaded) => () => loaded.onChange(() => undefined)),
    },
  },
} satisfies Record<string, RecipeRow>;
