/** Every recipe with default options, and the rules that it must follow in an outage. */
import { expect } from 'vitest';
import { type Client, type Grant, isLockLost, type Term, workSet } from '../../../../client/index.ts';
import { NOBODY } from '../../../../server/state/model/caller.ts';
import { aborted } from '../../fixture.ts';
import { leaderOf } from '../../fixture-internals.ts';
import { runOneItem } from '../contract/worker-rows.ts';
import { type Recipe, TTL_MS } from './scenario.ts';

type Handle = Pick<Grant, 'token' | 'signal'>;
type Start<Argument = unknown> = (
  client: Client,
  name: string,
  body: (argument: Argument) => Promise<void>,
) => Promise<unknown>;

const value = { '~standard': { version: 1, vendor: 'test', validate: (value: unknown) => ({ value }) } } as const;
const SHARED_COUNT = 12;
const EVERY_5_S = { rule: '*/5 * * * * *', timezone: 'UTC' };
/** Due 8 s after the cluster's start, which is before the outage. */
const DAILY = { rule: '8 0 0 * * *', timezone: 'UTC' };

const job: Start = async (client, name, body) => {
  await client.queue(name, { value }).add(1);
  await client.queue(name, { value }).process(body);
};
const batch: Start = (client, name, body) =>
  client.feed(name, { prefix: 'source/' }).consume((one) => (one.kind === 'synced' ? body(one) : undefined));
const partition: Start = (client, name, body) =>
  client.partitions(name, { count: 1 }).run((one) => body(one).then(() => aborted(one.signal)));
const item: Start = (client, name, body) =>
  runOneItem(client, (one) => body(one).then(() => aborted(one.signal)), {}, name);

async function isQueueDone(client: Client, name: string): Promise<boolean> {
  const { ready, active, delayed, dead } = await client.queue(name, { value }).stats();
  return ready + active + delayed + dead === 0;
}

/** `a` holds the lock through the outage, and the other workers wait for it. */
function passesOn(name: string, run: Start<Handle>): Recipe {
  return async ({ cluster, workers: [holder, ...waiters], ms, began, ended }) => {
    const held = Promise.withResolvers<Handle>();
    const turns: string[] = [];
    let endedAt = Infinity;
    const beganAt = began.then(() => cluster.now);
    const outcome = run(holder.client, name, async (lock) => {
      held.resolve(lock);
      await Promise.race([aborted(lock.signal), ended.then(() => holder.sleep(TTL_MS))]);
      endedAt = cluster.now;
    }).then(
      () => 'held',
      (error: unknown) => (isLockLost(error) ? 'lost' : String(error)),
    );
    const { token } = await held.promise;
    for (const waiter of waiters) {
      const takeTurn = async (lock: Handle): Promise<void> =>
        void turns.push(lock.token > token && cluster.now >= endedAt ? waiter.name : 'overlap');
      waiter.keep(run(waiter.client, name, takeTurn));
    }
    return async () => {
      const isLost = ms > TTL_MS || !holder.returns;
      const events = leaderOf(cluster).diagnosis.events(0, Infinity, NOBODY);
      const record = events.filter(({ lock, client }) => lock?.endsWith(`/${name}`) && client === holder.name);
      expect([await outcome, record.map(({ kind }) => kind)]).toEqual(
        isLost ? ['lost', ['grant-expired']] : ['held', []],
      );
      expect(turns.toSorted()).toEqual(['b', 'c']);
      if (isLost) expect(endedAt - (await beganAt)).toBeLessThanOrEqual(TTL_MS);
    };
  };
}

/** Each worker finishes work that no other process can take, early in the outage. */
function recordsFinished(
  start: Start,
  isRecorded: (client: Client, name: string) => Promise<boolean>,
  repeatsAfterExpiry = false,
): Recipe {
  return async ({ returning, caller, began, fault, ms }) => {
    const repeats = repeatsAfterExpiry && fault === 'a broken path' && ms > TTL_MS;
    const runs: string[] = [];
    for (const { name, client, keep, sleep } of returning) {
      keep(start(client, `finished-${name}`, () => began.then(() => sleep(500)).then(() => void runs.push(name))));
    }
    return async () => {
      expect(runs.toSorted()).toEqual(returning.flatMap(({ name }) => (repeats ? [name, name] : name)).toSorted());
      for (const { name } of returning) expect(await isRecorded(caller.client, `finished-${name}`), name).toBe(true);
    };
  };
}

/** The callback makes a call that times out in the outage. */
function survivesTimeout(start: Start): Recipe {
  return async ({ workers: [, { client, keep }], began }) => {
    let [calls, successes] = [0, 0];
    const body = async (): Promise<void> => {
      calls += 1;
      await began;
      await client.queue('output', { value }).add(1);
      successes += 1;
    };
    keep(start(client, 'timeout', body));
    return () => {
      expect(successes).toBe(1);
      expect(calls).toBeLessThanOrEqual(3);
    };
  };
}

/** The first callback ignores its signal, and returns 3 s after its client has reconnected. */
function waitsForItself(start: Start): Recipe {
  return async ({ workers: [, { client, keep, sleep }], began, ms }) => {
    let [calls, running, peak] = [0, 0, 0];
    const body = async (): Promise<void> => {
      calls += 1;
      running += 1;
      peak = Math.max(peak, running);
      if (calls === 1) {
        await began.then(() => sleep(ms));
        await client.kv.get('reconnected', { timeout: 2 * TTL_MS });
        await sleep(3_000);
      }
      running -= 1;
    };
    keep(start(client, 'slow', body));
    return () => {
      expect({ peak, running }).toEqual({ peak: 1, running: 0 });
      if (ms > TTL_MS) expect(calls).toBeGreaterThan(1);
    };
  };
}

/** Each worker that returns gets its own partitions or items back, and an even share of the rest. */
function keepsShares(
  run: (client: Client, body: (index: number, signal: AbortSignal) => Promise<void>) => Promise<void>,
): Recipe {
  return async ({ workers, returning, began }) => {
    const owners = new Map<number, string>();
    const wrong: string[] = [];
    let before: ReadonlyMap<number, string> = new Map();
    void began.then(() => (before = new Map(owners)));
    for (const { name, client, keep } of workers) {
      keep(
        run(client, async (index, signal) => {
          const former = returning.find((worker) => worker.name === before.get(index))?.name ?? name;
          if (owners.has(index)) wrong.push(`${index} has two owners`);
          if (former !== name) wrong.push(`${index} moved from ${former} to ${name}`);
          owners.set(index, name);
          await aborted(signal);
          owners.delete(index);
        }),
      );
    }
    const shareOf = (map: typeof before, name: string): number =>
      [...map.values()].filter((one) => one === name).length;
    return () => {
      expect(workers.map(({ name }) => shareOf(before, name))).toEqual([4, 4, 4]);
      expect(wrong).toEqual([]);
      for (const { name } of returning) expect(shareOf(owners, name)).toBe(SHARED_COUNT / returning.length);
    };
  };
}

export const recipes: Readonly<Record<string, Recipe>> = {
  'a mutex': passesOn('mutex', (client, name, body) => client.mutex(name).run(body)),
  'a Web Lock': passesOn('web', (client, name, body) => client.locks.request(name, body)),
  'a multiLock': passesOn('multi', (client, name, body) => client.multiLock([name, 'second']).run(body)),
  'a semaphore': passesOn('permit', (client, name, body) => client.semaphore(name, { permits: 1 }).run(body)),

  'a finished job': recordsFinished(job, isQueueDone),
  'a finished once': recordsFinished(
    (client, name, body) => client.once(name, (run) => body(run).then(() => true)),
    (client, name) => client.once(name, () => false),
  ),
  'a finished cron run': recordsFinished(
    (client, name, body) => client.cron(name, DAILY, body),
    async (client, name) => (await client.schedules.history(name))[0]?.state === 'succeeded',
  ),
  'a finished feed batch': recordsFinished(
    batch,
    async (client, name) => (await client.kv.get(`feed/${name}/cursor`)) !== null,
    // Once the lock has expired, another consumer may have repeated a part of the batch, which would undo its later events.
    true,
  ),

  'a job that times out': survivesTimeout(job),
  // With one attempt, a used attempt shows as a job that never succeeds.
  'a last attempt that times out': survivesTimeout(async (client, _, body) => {
    await client.queue('last', { value }).add(1);
    await client.queue('last', { value }).process(body, { attempts: 1 });
  }),
  'a feed batch that times out': survivesTimeout(batch),
  'a partition that times out': survivesTimeout(partition),
  'an item that times out': survivesTimeout(item),

  'a slow job': waitsForItself(job),
  'a slow feed batch': waitsForItself(batch),
  'a slow partition': waitsForItself(partition),
  'a slow item': waitsForItself(item),
  'a slow cron run': waitsForItself((client, name, body) => client.cron(name, EVERY_5_S, body)),

  async 'a shared queue'({ workers, returning, caller, began }) {
    const runs = new Map<unknown, string[]>();
    for (const { name, client, keep, sleep, returns } of workers) {
      const queue = client.queue('shared', { value });
      await queue.add(name);
      keep(
        queue.process(async (one) => {
          runs.set(one.value, [...(runs.get(one.value) ?? []), name]);
          await (returns ? began.then(() => sleep(500)) : aborted(one.signal));
        }),
      );
    }
    return async () => {
      expect([runs.size, await isQueueDone(caller.client, 'shared')]).toEqual([3, true]);
      for (const [first, ...repeats] of runs.values()) {
        if (!returning.some(({ name }) => name === first)) expect(repeats).toHaveLength(1);
        else expect(repeats, `the job of ${first}`).toEqual([]);
      }
    };
  },

  async 'a shared schedule'({ cluster, workers }) {
    const slots: number[] = [];
    for (const { client } of workers)
      await client.cron('shared', EVERY_5_S, (run) => void slots.push(Number(run.scheduledAt)));
    return () => {
      expect(slots).toEqual([...new Set(slots)]);
      expect(slots.at(-1)).toBeGreaterThan(cluster.now - 6_000);
    };
  },

  async 'an election'({ workers }) {
    const terms: Term[] = [];
    const leaders = (): number => terms.filter(({ signal }) => !signal.aborted).length;
    let peak = 0;
    const lead = (term: Term): Promise<void> => {
      terms.push(term);
      peak = Math.max(peak, leaders());
      return aborted(term.signal);
    };
    for (const { client, keep } of workers) keep(client.election('leader').lead(lead));
    return () => expect({ peak, leaders: leaders() }).toEqual({ peak: 1, leaders: 1 });
  },

  partitions: keepsShares((client, body) =>
    client.partitions('shared', { count: SHARED_COUNT }).run(({ index, signal }) => body(index, signal)),
  ),
  'a work set': keepsShares(async (client, body) => {
    for (let index = 0; index < SHARED_COUNT; index += 1) await client.kv.put(`shared-items/${index}`, '1');
    await workSet(client, 'shared', { prefix: 'shared-items/', value }).run(({ key, signal }) =>
      body(Number(key), signal),
    );
  }),

  async 'a registry'({ workers, returning, caller }) {
    for (const { name, client } of workers) await client.registry('api').register({ address: `${name}:80` });
    const registry = caller.client.registry('api');
    const healthy = returning.map(({ name }) => `${name}:80`).toSorted();
    const missed = new Set<string>();
    const watch = async (): Promise<void> => {
      for await (const { ready } of registry.watch()) {
        for (const address of healthy) if (!ready.some((one) => one.address === address)) missed.add(address);
        if ((await registry.pick()) === undefined) missed.add('pick');
      }
    };
    caller.keep(watch());
    return async () => {
      const { ready, stale } = await registry.instances();
      const listed = ready.map(({ address }) => address).toSorted();
      expect({ missed: [...missed], listed, stale }).toEqual({ missed: [], listed: healthy, stale: false });
    };
  },

  async 'a barrier and a latch'({ returning, caller, began, ended }) {
    const count = returning.length + 1;
    let passed = 0;
    const pass = (): void => void (passed += 1);
    for (const { client, keep } of returning) {
      keep(client.barrier('start').enter({ count }).then(pass));
      keep(client.latch('done', ['caller']).wait().then(pass));
    }
    const early = began.then(() => passed);
    caller.keep(began.then(() => caller.client.latch('done', ['caller']).countDown('caller')));
    caller.keep(ended.then(() => caller.client.barrier('start').enter({ count })));
    return async () => expect([await early, passed]).toEqual([0, 2 * returning.length]);
  },

  async 'a mirror and a config'({ workers: [, writer], caller, began, ms }) {
    await writer.client.kv.put('settings/a', '1');
    const mirror = await caller.client.mirror('settings/', { value });
    const config = await caller.client.config('settings/a', value, { default: 0 });
    const read = (): unknown => [mirror.get('a'), config.value, mirror.stale, config.stale];
    const late = began.then(() => caller.sleep(ms - 100));
    const during = late.then(read);
    writer.keep(late.then(() => writer.client.kv.put('settings/a', '2', { timeout: 2 * TTL_MS })));
    return async () => {
      expect(await during).toEqual([1, 1, true, true]);
      expect(read()).toEqual([2, 2, false, false]);
    };
  },

  async 'a counter, IDs, a rate limiter and transact'({ caller: { client } }) {
    const use = async () => ({
      count: (await client.counter('visits').add()).value,
      id: await client.ids('orders').next(),
      isAllowed: (await client.rateLimiter('mail', { limit: 2, window: 3_600_000 }).take()).ok,
      version: await client.transact(async (tx) => {
        const entry = await tx.get('document');
        tx.put('document', '');
        return entry?.version;
      }),
    });
    const before = await use();
    return async () => {
      const after = [await use(), await use()] as const;
      expect(after).toMatchObject([
        { count: 2, isAllowed: true, version: 1 },
        { count: 3, isAllowed: false, version: 2 },
      ]);
      expect(after[0].id).toBeGreaterThan(before.id);
    };
  },
};
