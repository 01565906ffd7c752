/** Tests that every recipe call without a timeout survives a long outage of the cluster. */
import { beforeAll, describe, expect, it } from 'vitest';
import { type Client, type Grant, type Presence, put, type Term, type TryRunResult } from '../../../../client/index.ts';
import type { Transport } from '../../../../client/transport/transport.ts';
import { runs } from '../../../harness/seed.ts';
import { asEtcd } from '../../etcd-transport.ts';
import { type TestCluster, testCluster } from '../../../../testing/index.ts';
import { advanceExactly, connectCustom } from '../../fixture-internals.ts';

const HOUR_MS = 3_600_000;
/** At least twice the session TTL, and a multiple of the ten minutes between the runs of the schedule. */
const OUTAGE_MS = runs({ always: 10, nightly: 60 }) * 60_000;
/** The time allowed after the outage for old leases to expire and new ones to be granted. */
const RECOVERY_MS = 60_000;

type NoRecipe =
  | 'cron'
  | 'schedules'
  | 'isExactlyOnce'
  | 'clock'
  | 'workDeps'
  | 'defaultCloseTimeout'
  | 'kv'
  | 'lease'
  | 'admin'
  | 'txn'
  | 'watch'
  | 'keyspace'
  | 'status'
  | 'stats'
  | 'state'
  | 'abandon'
  | 'close'
  // These have rows in `more`.
  | 'counter'
  | 'ids'
  | 'rateLimiter'
  | 'once'
  | 'transact'
  | 'mirror'
  | 'config'
  // The tests of these recipes cover their outages.
  | 'locks'
  | 'registry'
  | 'partitions'
  | 'queue'
  | 'feed';
type Recipes = {
  [Name in Exclude<keyof Client, NoRecipe | symbol>]: ReturnType<Client[Name]>;
} & {
  readonly grant: Omit<Grant, 'forfeit' | 'handOver' | 'proclaim' | 'leave' | 'endTxn' | 'finish' | 'whenHeld'>;
  readonly presence: Presence;
  readonly term: Omit<Term, 'leave' | 'whenHeld'>;
};
type CallOf<Recipe> = {
  [Name in keyof Recipe]: Recipe[Name] extends (...args: never[]) => PromiseLike<unknown> | AsyncIterable<unknown>
    ? Exclude<Name, symbol | 'acquireToRun'>
    : never;
}[keyof Recipe];

interface Trial {
  /** The client that is cut off from the cluster. */
  readonly client: Client;
  /** A second client, which holds the lock and releases it after the outage. */
  readonly rival: Client;
  /** A lock name that is unique to this scenario. */
  readonly name: string;
  /** Resolves when the scenario should make its call. */
  readonly begin: Promise<void>;
  readonly outageOver: Promise<void>;
}

/** Runs the call under test and resolves with its result. */
type Scenario = (trial: Trial) => Promise<unknown>;

/** Attaches to an expiring lock that the rival has acquired before the outage. */
function attached(mutexOf: (client: Client, name: string) => Recipes['mutex']): Scenario {
  return async ({ client, rival, name, begin }) => {
    const expiry = { owner: name, duration: 2 * HOUR_MS };
    const { token } = await mutexOf(rival, name).acquire(expiry);
    await begin;
    const lock = await mutexOf(client, name).attach({ ...expiry, timeout: Infinity });
    return lock?.token === token;
  };
}

/** One scenario per recipe method. The mapped type makes a missing recipe or method a compile error. */
const scenarios: { readonly [Name in keyof Recipes]: { readonly [Call in CallOf<Recipes[Name]>]: Scenario } } = {
  mutex: {
    acquire: contended((client, name) => client.mutex(name).acquire()),
    tryAcquire: alone((client, name) => client.mutex(name).tryAcquire()),
    run: contended((client, name) => client.mutex(name, { keepFor: 1_000 }).run((lock) => lock)),
    tryRun: alone((client, name) => lockOf(client.mutex(name).tryRun((lock) => lock))),
    attach: attached((client, name) => client.mutex(name)),
  },
  multiLock: {
    acquire: contended((client, name) => client.multiLock([name, `${name}/b`]).acquire()),
    tryAcquire: alone((client, name) => client.multiLock([name, `${name}/b`]).tryAcquire()),
    run: contended((client, name) => client.multiLock([name, `${name}/b`]).run((lock) => lock)),
    tryRun: alone((client, name) => lockOf(client.multiLock([name, `${name}/b`]).tryRun((lock) => lock))),
    attach: attached((client, name) => client.multiLock([name, `${name}/b`])),
  },
  rwLock: {
    read: alone((client, name) => client.rwLock(name).read()),
    write: alone((client, name) => client.rwLock(name).write()),
  },
  semaphore: {
    acquire: alone((client, name) => client.semaphore(name, { permits: 2 }).acquire({ weight: 2 })),
    tryAcquire: alone((client, name) => client.semaphore(name, { permits: 2 }).tryAcquire()),
    run: alone((client, name) => client.semaphore(name, { permits: 2 }).run((lock) => lock)),
    tryRun: alone((client, name) => lockOf(client.semaphore(name, { permits: 2 }).tryRun((lock) => lock))),
  },
  election: {
    async campaign({ client, name, begin }) {
      await begin;
      return (await client.election(name).campaign()).token;
    },
    async leader({ client, name, begin }) {
      await begin;
      return (await client.election(name).leader({ timeout: Infinity })) === null;
    },
    async lead({ client, name, begin, outageOver }) {
      await begin;
      let isOver = false;
      void outageOver.then(() => {
        isOver = true;
      });
      return client.election(name).lead((term) => {
        if (isOver) return term.token;
        return new Promise((_, lost) => term.signal.addEventListener('abort', () => lost(term.signal.reason)));
      });
    },
    async observe({ client, rival, name, begin, outageOver }) {
      await begin;
      const seen = new Trigger();
      void outageOver.then(() => rival.election(name).lead(() => seen.promise));
      for await (const now of client.election(name).observe()) {
        if (now === null) continue;
        seen.fire();
        return now.term;
      }
      return undefined;
    },
  },
  barrier: {
    async enter({ client, rival, name, begin, outageOver }) {
      await begin;
      void outageOver.then(() => rival.barrier(name).enter({ count: 2 }));
      return client.barrier(name).enter({ count: 2 });
    },
  },
  latch: {
    async countDown({ client, name, begin }) {
      await begin;
      return client.latch(name, ['a']).countDown('a');
    },
    async wait({ client, rival, name, begin, outageOver }) {
      await begin;
      void outageOver.then(() => rival.latch(name, ['a']).countDown('a'));
      await client.latch(name, ['a']).wait();
      return 'open';
    },
    async remove({ client, name, begin }) {
      await client.latch(name, ['a']).countDown('a');
      await begin;
      await client.latch(name, ['a']).remove();
      return client.latch(name, ['a']).countDown('a');
    },
  },
  grant: {
    async release({ client, name, begin }) {
      const lock = await client.mutex(name).acquire({ ttl: 2 * HOUR_MS });
      await begin;
      return lock.release();
    },
  },
  presence: {
    async leave({ client, rival, name, begin, outageOver }) {
      const enter = (one: Client): Promise<Presence> => one.barrier(name).enter({ count: 2, ttl: 2 * HOUR_MS });
      const [own, other] = await Promise.all([enter(client), enter(rival)]);
      void outageOver.then(() => other.leave());
      await begin;
      await own.leave();
      return 'left';
    },
  },
  term: {
    async proclaim({ client, name, begin }) {
      return client.election(name).lead(
        async (term) => {
          await begin;
          await term.proclaim('news');
          return 'proclaimed';
        },
        { ttl: 2 * HOUR_MS },
      );
    },
    async resign({ client, name, begin }) {
      return client.election(name).lead(
        async (term) => {
          await begin;
          return term.resign();
        },
        { ttl: 2 * HOUR_MS },
      );
    },
  },
};

function alone(call: (client: Client, name: string) => Promise<Grant | null>): Scenario {
  return async ({ client, name, begin }) => {
    await begin;
    return (await call(client, name))?.token;
  };
}

async function lockOf(running: Promise<TryRunResult<Grant>>): Promise<Grant | null> {
  const result = await running;
  return result.result ?? null;
}

function contended(call: (client: Client, name: string) => Promise<Grant | null>): Scenario {
  return async (trial) => {
    const lock = await trial.rival.mutex(trial.name).acquire();
    void trial.outageOver.then(() => lock.release());
    return alone(call)(trial);
  };
}

const anything = { '~standard': { version: 1, vendor: 'test', validate: (value: unknown) => ({ value }) } } as const;
const ENDLESS = { timeout: Infinity };

/** Scenarios that combine several calls. */
const more: Readonly<Record<string, Scenario>> = {
  async 'counter.watch'({ client, rival, name, begin, outageOver }) {
    await begin;
    void outageOver.then(() =>
      rival
        .counter(name)
        .add(7, ENDLESS)
        .catch(() => rival.counter(name).add(7)),
    );
    for await (const value of client.counter(name).watch()) if (value > 0) return value;
    return undefined;
  },
  async 'ids.next'({ client, name, begin }) {
    await begin;
    return client.ids(name).next(ENDLESS);
  },
  async 'rateLimiter.take'({ client, name, begin }) {
    await begin;
    return (await client.rateLimiter(name, { limit: 5, window: 1_000 }).take(1, ENDLESS)).ok;
  },
  async once({ client, name, begin }) {
    await begin;
    return client.once(name, () => 'result');
  },
  async 'mirror and config'({ client, rival, name, begin, outageOver }) {
    await begin;
    const config = await client.config(`${name}/a`, anything, { default: 0 });
    const mirror = await client.mirror(`${name}/`, { value: anything });
    const changed = new Promise((resolve) => config.onChange(resolve));
    await outageOver;
    const write = (): ReturnType<Client['kv']['put']> => rival.kv.put(`${name}/a`, '1', ENDLESS);
    const { revision } = await write().catch(write);
    await Promise.all([changed, mirror.waitFor(revision)]);
    return mirror.get('a') === 1 && config.value === 1;
  },
  async 'mutex.run with keepFor'({ client, name, begin }) {
    const mutex = client.mutex(name, { keepFor: 2 * HOUR_MS });
    await mutex.run(() => undefined);
    await begin;
    return mutex.run((lock) => lock.token);
  },
  async 'the next cron run'({ client, name, begin, outageOver }) {
    let isOver = false;
    void outageOver.then(() => {
      isOver = true;
    });
    const ran = new Trigger();
    const schedule = await client.cron(name, { rule: '*/10 * * * *', timezone: 'UTC' }, () => {
      if (isOver) ran.fire();
    });
    await begin;
    await ran.promise;
    await schedule.close();
    return 'it goes on';
  },
  async 'election.lead with writes that have no timeout'({ client, name, begin, outageOver }) {
    let isOver = false;
    void outageOver.then(() => {
      isOver = true;
    });
    await begin;
    return client.election(name).lead(async (term) => {
      const write = client.txn().require(term).then(put(name, 'news'));
      while (!isOver) await write.commit({ signal: term.signal, timeout: Infinity });
      return term.token;
    });
  },
  async 'mutex.run whose callback returns during the outage'({ client, name, begin, outageOver }) {
    let isOver = false;
    void outageOver.then(() => {
      isOver = true;
    });
    const result = await client.mutex(name).run(() => begin.then(() => 'mine'), { ttl: 2 * HOUR_MS });
    return !isOver && result;
  },
};

const rows = [
  ...Object.entries(scenarios).flatMap(([recipe, calls]) =>
    Object.entries(calls).map(([call, scenario]) => ({ title: `${recipe}.${call}`, scenario: scenario as Scenario })),
  ),
  ...Object.entries(more).map(([title, scenario]) => ({ title, scenario })),
];
/** The recipes that use only keys, and therefore also work on etcd. */
const onPlainEtcd = rows.filter(({ title }) => /^(barrier|presence|latch)\./.test(title));

class Trigger {
  fire: () => void = () => undefined;
  readonly promise = new Promise<void>((resolve) => {
    this.fire = resolve;
  });
}

interface Outage {
  readonly rows: typeof rows;
  readonly wrapTransport?: (network: Transport) => Transport;
  begin(cluster: TestCluster): void;
  end(cluster: TestCluster): void;
}

const membersDown: Pick<Outage, 'begin' | 'end'> = {
  begin: (cluster) => cluster.kill(cluster.leader),
  end: (cluster) => cluster.restart('m1'),
};

const outages: Readonly<Record<string, Outage>> = {
  'every member is down': { ...membersDown, rows },
  'every member of plain etcd is down': { ...membersDown, rows: onPlainEtcd, wrapTransport: asEtcd },
  'the client alone is cut off': {
    rows,
    begin: (cluster) => void cluster.isolate('client'),
    end: (cluster) => cluster.heal(),
  },
};

describe.each(Object.entries(outages))(
  'after a long outage in which %s',
  (_, { rows: own, wrapTransport = (network) => network, ...outage }) => {
    const results = new Map<string, unknown>();

    beforeAll(async () => {
      const cluster = await testCluster({ members: 1, stallTimeout: Infinity });
      const client = await connectCustom(cluster, 'client', { wrapTransport });
      const rival = await connectCustom(cluster, 'rival', { wrapTransport });
      const [before, during, over] = [new Trigger(), new Trigger(), new Trigger()];
      for (const { title, scenario } of own) {
        for (const [when, { promise: begin }] of Object.entries({ before, during })) {
          const name = `${title}/${when}`;
          scenario({ client, rival, name, begin, outageOver: over.promise }).then(
            (result) => results.set(name, result),
            (error: unknown) => results.set(name, error),
          );
        }
      }
      await cluster.advance(1_000);
      before.fire();
      await advanceExactly(cluster, 2);
      outage.begin(cluster);
      await cluster.advance(RECOVERY_MS);
      during.fire();
      await cluster.advance(OUTAGE_MS - RECOVERY_MS);
      outage.end(cluster);
      over.fire();
      await cluster.advance(RECOVERY_MS);
      await cluster.advanceUntil(Promise.all([client.close(), rival.close()]), { timeLimit: 30_000 });
      await cluster.close();
    }, 300_000);

    it.each(own)('the SDK call "$title" succeeds, whether it started before or during the outage', ({ title }) => {
      for (const when of ['before', 'during']) {
        const result = results.get(`${title}/${when}`);
        expect(result, when).toBeTruthy();
        expect(result, when).not.toBeInstanceOf(Error);
      }
    });
  },
);
