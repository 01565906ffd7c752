/** Which `globalConcurrency` applies while consumers come and go. */
import { expect, it } from 'vitest';
import type { ProcessOptions } from '../../../../client/index.ts';
import { encodeConsumer, queueKeys } from '../../../../common/recipes/queue.ts';
import { never, startCluster } from '../../fixture.ts';
import { changeAlarm, countCommands } from '../../fixture-internals.ts';

const KEYS = queueKeys('jobs');

async function start() {
  const cluster = await startCluster({ members: 1 });
  const observer = await cluster.connect('observer');
  let consumers = 0;
  const limit = async (): Promise<number> => Number((await observer.kv.get(KEYS.limit))?.text() ?? Infinity);
  return {
    cluster,
    observer,
    limit,
    limitAfter: (ms: number) => cluster.advance(ms).then(limit),
    /** Starts a consumer, and returns a function that closes its client. */
    consume: async (globalConcurrency?: number, options: ProcessOptions = {}) => {
      const client = await cluster.connect(`consumer-${(consumers += 1)}`);
      void client.queue('jobs').process(never, { ...options, ...(globalConcurrency && { globalConcurrency }) });
      await cluster.advance(100);
      return () => cluster.advanceUntil(client.close());
    },
    /** Writes what a consumer of 0.11.0 writes at its start, and returns a function that removes its record. */
    consumeAsOld: async (globalConcurrency?: number) => {
      const key = `${KEYS.consumers}old`;
      await observer.kv.put(key, encodeConsumer({ name: 'old', concurrency: 1, stopping: false }));
      await cluster.advance(100);
      if (globalConcurrency === undefined) await observer.kv.delete(KEYS.limit);
      else if (globalConcurrency !== (await limit())) await observer.kv.put(KEYS.limit, String(globalConcurrency));
      return () => observer.kv.delete(key);
    },
  };
}

it.each([20, undefined])('a consumer with the value %s lifts no limit, and causes no writes', async (value) => {
  const { cluster, consume, limit } = await start();
  await consume(3);
  await consume(value);
  expect(await countCommands(cluster, 70_000)).toBe(0);
  expect(await limit()).toBe(3);
});

it.each([
  [45, 45],
  [undefined, 50],
])('a lower value applies at once, and gives way to %s a minute after its consumer has left', async (value, active) => {
  const { cluster, observer, consume, limit } = await start();
  const queue = observer.queue('jobs');
  await consume(value, { concurrency: 50 });
  const closeCanary = await consume(2);
  expect(await limit()).toBe(2);
  await closeCanary();
  await cluster.advanceUntil(Promise.all(Array.from({ length: 60 }, (_, at) => queue.add(at))));
  await cluster.advance(59_000);
  expect(await queue.stats()).toMatchObject({ active: 2 });
  await cluster.advance(3_000);
  expect(await queue.stats()).toMatchObject({ active });
  expect(await observer.kv.get(`${KEYS.limit}/raise`)).toBeNull();
});

it('consumers that start together store the lowest value', async () => {
  const { observer, limitAfter } = await start();
  for (const globalConcurrency of [9, 2, 7, 4]) void observer.queue('jobs').process(never, { globalConcurrency });
  expect(await limitAfter(100)).toBe(2);
});

it('the limit outlasts a deploy in which all consumers stop, and one without the option returns first', async () => {
  const { cluster, consume, limitAfter } = await start();
  await (await consume(3))();
  await cluster.advance(120_000);
  await consume();
  expect(await limitAfter(50_000)).toBe(3);
  await consume(3);
  expect(await limitAfter(70_000)).toBe(3);
});

it('the minute starts again when a consumer with the value returns briefly', async () => {
  const { cluster, consume, limitAfter } = await start();
  await consume(20);
  await (await consume(3))();
  await cluster.advance(50_000);
  await (await consume(3))();
  expect([await limitAfter(59_000), await limitAfter(3_000)]).toEqual([3, 20]);
});

it('the limit does not rise above a value that a consumer has had in the last minute', async () => {
  const { cluster, consume, limitAfter } = await start();
  await consume(20);
  await (await consume(1))();
  await cluster.advance(50_000);
  await (await consume(3))();
  expect([await limitAfter(58_000), await limitAfter(4_000), await limitAfter(62_000)]).toEqual([1, 3, 20]);
});

it('consumers that each live for less than a minute continue the wait of the one before', async () => {
  const { consume, limitAfter } = await start();
  await (await consume(1))();
  const limits = [];
  for (let count = 0; count < 3; count += 1) {
    const close = await consume(20);
    limits.push(await limitAfter(25_000));
    await close();
  }
  expect(limits).toEqual([1, 1, 20]);
});

it.each([10_000, 600_000])('an outage does not count toward the minute, with a TTL of %i ms', async (ttl) => {
  const { cluster, consume, limitAfter } = await start();
  await consume(20, { ttl });
  await (await consume(3))();
  await cluster.advance(10_000);
  await cluster.members[0].crash();
  await cluster.advance(120_000);
  await cluster.members[0].restart();
  expect([await limitAfter(45_000), await limitAfter(35_000)]).toEqual([3, 20]);
});

it('a consumer starts and the limit rises during a NOSPACE alarm', async () => {
  const { cluster, consume, limitAfter } = await start();
  await consume(20);
  await (await consume(1))();
  await changeAlarm(cluster, 'ACTIVATE', 'NOSPACE');
  await consume(5);
  expect([await limitAfter(58_000), await limitAfter(5_000)]).toEqual([1, 5]);
});

it('the limit rises only a minute after the last consumer of 0.11.0 has left', async () => {
  const { consume, consumeAsOld, limitAfter } = await start();
  const closeOld = await consumeAsOld(3);
  await consume(20);
  expect(await limitAfter(70_000)).toBe(3);
  await closeOld();
  expect([await limitAfter(59_000), await limitAfter(3_000)]).toEqual([3, 20]);
});

it('a limit that a consumer of 0.11.0 removes returns at once, also if that consumer is the oldest', async () => {
  const { consume, consumeAsOld, limitAfter } = await start();
  await consumeAsOld();
  await consume(3);
  await consumeAsOld();
  expect(await limitAfter(100)).toBe(3);
});

it('a wait from before a rollback to 0.11.0 does not count for the limit of that release', async () => {
  const { cluster, consume, consumeAsOld, limitAfter } = await start();
  await (await consume(1))();
  const close = await consume(5);
  await cluster.advance(50_000);
  await close();
  await (await consumeAsOld(10))();
  await consume(20);
  expect([await limitAfter(59_000), await limitAfter(3_000)]).toEqual([10, 20]);
});
