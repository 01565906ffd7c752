/** Items and partitions that throw a `RetryAfterError`, or fail for a long time. */
import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { type Assignment, type Client, QuorateError, RetryAfterError, workSet } from '../../../../../client/index.ts';
import { releaseOwner } from '../../../../../ctl/inspect/sets.ts';
import type { Scope } from '../../../../../ctl/inspect/recipes.ts';
import { silentLogger } from '../../../../../server/lib/logger.ts';
import { aborted, startCluster } from '../../../fixture.ts';
import { changeAlarm } from '../../../fixture-internals.ts';

const MINUTE = 60_000;
const OWN = 'work-sets/connectors/';
const cause = new Error('wrong password');
const setOf = (client: Client) => workSet(client, 'connectors', { prefix: 'tenants/', value: z.number() });
const waitFor = (ms: number) => (): never => {
  throw new RetryAfterError(ms, { cause });
};

type Body = (item: Assignment, key: string, worker: string) => unknown;

/** Starts the worker `a`. The items, or the partitions, have the keys 0 to `count - 1`. */
async function start(body: Body, { count = 1, isPartitions = false } = {}) {
  const cluster = await startCluster();
  const admin = await cluster.connect('admin');
  const starts: string[] = [];
  const warnings: string[] = [];
  const logger = { ...silentLogger, warn: (message: string) => void warnings.push(message) };
  const join = async (name: string): Promise<Client> => {
    const client = await cluster.connect(name, { logger });
    const run = (item: Assignment, key: string): unknown => (starts.push(key), body(item, key, name));
    const options = { ttl: 30_000 };
    void (isPartitions
      ? client.partitions('connectors', { count }).run((one) => run(one, `${one.index}`), options)
      : setOf(client).run((item) => run(item, item.key), options));
    await cluster.advance(500);
    return client;
  };
  const startsAt = async (ms: number): Promise<number> => {
    await cluster.advance(ms - cluster.now);
    return starts.length;
  };
  for (let key = 0; key < count; key += 1) await admin.kv.put(`tenants/${key}`, '1');
  return { cluster, admin, starts, warnings, join, startsAt, first: await join('a') };
}

describe.each([
  { noun: 'an item', isPartitions: false },
  { noun: 'a partition', isPartitions: true },
])('$noun', ({ isPartitions }) => {
  it('waits for the requested time, also if the cause is an outage', async () => {
    const fail = (): never => {
      throw new RetryAfterError(45_000, { cause: new QuorateError('UNAVAILABLE') });
    };
    const { startsAt } = await start(fail, { isPartitions });
    expect([await startsAt(44_000), await startsAt(47_000)]).toEqual([1, 2]);
  });

  it('keeps a long wait through a crash and a deploy of the only worker', async () => {
    const { cluster, first, join, startsAt } = await start(waitFor(2 * MINUTE), { isPartitions });
    cluster.kill(first);
    await cluster.advance(40_000);
    const second = await join('b');
    await cluster.advanceUntil(second.close());
    await cluster.advance(10_000);
    await join('c');
    expect([await startsAt(119_000), await startsAt(123_000)]).toEqual([1, 2]);
  });

  it.each(['stop', 'move'])('keeps a wait that it requests during a %s', async (event) => {
    const body: Body = async ({ signal }, _, worker) => {
      await aborted(signal);
      if (worker === 'a') waitFor(2 * MINUTE)();
    };
    const { cluster, first, join, startsAt } = await start(body, { isPartitions, count: 2 });
    if (event === 'stop') await cluster.advanceUntil(first.close());
    await join('b');
    expect([await startsAt(119_000), await startsAt(125_000)]).toEqual([2, event === 'stop' ? 4 : 3]);
  });

  it('starts at once after a release', async () => {
    const { admin, startsAt } = await start(waitFor(Infinity), { isPartitions });
    const scope = { client: () => Promise.resolve(admin) } as Scope;
    expect(await startsAt(MINUTE)).toBe(1);
    await releaseOwner(scope, isPartitions ? 'partitions/connectors/' : OWN, '0');
    expect(await startsAt(MINUTE + 1_000)).toBe(2);
  });
});

it('a partition waits an hour instead of forever', { tags: 'expensive' }, async () => {
  const { startsAt } = await start(waitFor(Infinity), { isPartitions: true });
  expect([await startsAt(59.9 * MINUTE), await startsAt(60.1 * MINUTE)]).toEqual([1, 2]);
});

describe('a waiting item', () => {
  it.each([10 * MINUTE, Infinity])('is failing for %d ms, until its value changes', async (ms) => {
    const { admin, startsAt } = await start(waitFor(ms));
    await admin.kv.put('tenants/0', '1');
    expect(await startsAt(2 * MINUTE)).toBe(1);
    expect(await setOf(admin).status('0')).toMatchObject({ state: 'failing', error: 'wrong password', failures: 1 });
    await admin.kv.put('tenants/0', '2');
    expect(await startsAt(2 * MINUTE + 1_000)).toBe(2);
  });

  it('follows the changes that were made while no worker ran', async () => {
    let body: Body = waitFor(Infinity);
    const { cluster, admin, first, join, starts } = await start((...args) => body(...args), { count: 3 });
    await cluster.advanceUntil(first.close());
    body = () => undefined;
    await admin.kv.put('tenants/0', '1');
    await admin.kv.put('tenants/1', '2');
    await admin.kv.delete('tenants/2');
    await join('b');
    await cluster.advance(MINUTE);
    const { entries } = await admin.kv.list({ prefix: `${OWN}failures/` });
    expect([starts.slice(3), entries.map(({ key }) => key)]).toEqual([['1'], [`${OWN}failures/0`]]);
  });

  it('does not apply the wait of its old value to the new one', async () => {
    const { admin, startsAt } = await start(({ signal }) => aborted(signal).then(waitFor(Infinity)));
    await admin.kv.put('tenants/0', '2');
    expect([await startsAt(3_000), (await setOf(admin).status('0'))?.state]).toEqual([2, 'running']);
  });

  it('starts at most once a second', async () => {
    const { startsAt } = await start(waitFor(0));
    expect(await startsAt(9_900)).toBe(10);
  });

  it('neither moves nor makes its worker suspect, even beside an item that fails there', async () => {
    const world: { broken?: string | undefined } = {};
    const body: Body = (_, key, worker) => {
      if (worker !== 'a' || world.broken === undefined) return;
      throw key === world.broken ? cause : new RetryAfterError(5_000);
    };
    const { cluster, admin, join } = await start(body, { count: 8 });
    await join('b');
    const keysOfA = async () => (await setOf(admin).list()).flatMap(({ key, owner }) => (owner === 'a' ? key : []));
    const [broken, ...waiting] = await keysOfA();
    world.broken = broken;
    for (const key of [...waiting, broken]) await admin.kv.put(`tenants/${key}`, '2');
    await cluster.advance(20_000);
    const { entries } = await admin.kv.list({ prefix: `${OWN}workers/` });
    expect(entries.map((kv) => kv.text().includes('stalled'))).toEqual([false, false]);
    expect([waiting.length, await keysOfA()]).toEqual([3, waiting]);
  });
});

describe('an item that keeps failing', () => {
  let requests = 0;

  it.each([
    { how: 'with one message', errorOf: () => cause, writesMax: 1 },
    { how: 'with a request ID in its message', errorOf: () => new Error(`request ${(requests += 1)}`), writesMax: 2 },
    { how: 'with a short wait', errorOf: () => new RetryAfterError(20_000), writesMax: 1 },
    { how: 'on every worker, beside healthy items', errorOf: () => cause, writesMax: 5, count: 6 },
  ])('$how is written and logged rarely', async ({ errorOf, writesMax, count = 1 }) => {
    const body: Body = (_, key) => (key === '0' ? Promise.reject(errorOf()) : undefined);
    const { admin, warnings, join, startsAt } = await start(body, { count });
    if (count > 1) await join('b');
    const revision = async (): Promise<number> => (await admin.kv.list({ prefix: OWN })).revision;
    const before = [await startsAt(12 * MINUTE), await revision(), warnings.length] as const;
    expect((await startsAt(20 * MINUTE)) - before[0]).toBeGreaterThan(15);
    expect((await revision()) - before[1]).toBeLessThanOrEqual(writesMax);
    expect(warnings.length - before[2]).toBeLessThanOrEqual(writesMax);
  });

  it('shows a new message at its next failure', async () => {
    let message = 'HTTP 503';
    const { admin, startsAt } = await start(() => Promise.reject(new Error(message)));
    await startsAt(3 * MINUTE);
    message = 'HTTP 401';
    await startsAt(3.5 * MINUTE);
    expect((await setOf(admin).status('0'))?.error).toBe('HTTP 401');
  });

  it('stores no failure on a full store, and keeps its wait', async () => {
    const { cluster, admin, join, startsAt, first } = await start(
      (_, __, worker) => worker === 'b' && waitFor(Infinity)(),
    );
    await cluster.advanceUntil(first.close());
    await changeAlarm(cluster, 'ACTIVATE', 'NOSPACE');
    await join('b');
    expect([await startsAt(MINUTE), await admin.kv.count({ prefix: `${OWN}failures/` })]).toEqual([2, 0]);
  });
});
