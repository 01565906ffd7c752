import { describe, expect, it } from 'vitest';
import { del, Op } from '../../../../client/api/txn.ts';
import type { Client, Job, ProcessOptions } from '../../../../client/index.ts';
import { HOLD_MS_MAX } from '../../../../common/recipes/queue-holds.ts';
import { queueKeys } from '../../../../common/recipes/queue.ts';
import { aborted, errorOf, never, OUTAGE_MS, startWithClients } from '../../fixture.ts';
import { changeAlarm } from '../../fixture-internals.ts';

const KEYS = queueKeys('jobs');
/** The method, its argument, and the jobs that start after the hold. The job `a2` is added after the call. */
const ENDINGS = [
  ['cancel', 'a0', ['a1', 'a2']],
  ['release', 'a0', ['a0', 'a1', 'a2']],
  ['cancelGroup', 'a', ['a2']],
] as const;

/** Runs `a0` in `client` until `finish` is called. The job `a1` waits for it, and `other` has free slots. */
async function start({ hasGroup = true, ...options }: ProcessOptions & { readonly hasGroup?: boolean } = {}) {
  const opened = await startWithClients();
  const { cluster, client, other } = opened;
  const queue = other.queue<string>('jobs');
  const jobs: Job<string>[] = [];
  const { promise, resolve: finish } = Promise.withResolvers<void>();
  const add = (id: string) => cluster.advanceUntil(queue.add(id, { id, ...(hasGroup && { group: 'a' }) }));
  const consume = async (owner: Client) => {
    void owner.queue<string>('jobs').process((job) => (jobs.push(job) === 1 ? promise : undefined), options);
    await cluster.advance(100);
  };
  for (const id of ['a0', 'a1']) await add(id);
  for (const owner of [client, other]) await consume(owner);
  const startedAfter = async (ms: number) => {
    await cluster.advance(ms);
    return jobs.slice(1).map(({ value, attempt }) => (attempt === 1 ? value : `${value} again`));
  };
  const leftovers = async () => {
    const { entries } = await other.kv.list({ prefix: KEYS.prefix });
    const keys = entries.map((kv) => `${kv.key.slice(KEYS.prefix.length)}=${kv.text()}`);
    return keys.filter((key) => !/^(?:consumers|idle|limit|depth=0)/.test(key));
  };
  return { ...opened, queue, first: jobs[0] as Job<string>, add, finish, startedAfter, leftovers };
}

describe.each(ENDINGS)('the place of a running job after %s', (method, subject, next) => {
  async function startHold(options?: ProcessOptions) {
    const opened = await start(options);
    await opened.cluster.advanceUntil<unknown>(opened.queue[method](subject));
    await opened.add('a2');
    return opened;
  }

  it('stays taken until the function returns, while the attempt is fenced', async () => {
    const { cluster, client, queue, first, finish, startedAfter, leftovers } = await startHold();
    expect(await errorOf(cluster, client.txn().then(first.ackOp()).commit())).toMatchObject({ code: 'FENCED' });
    expect([await startedAfter(10_000), first.signal.aborted]).toEqual([[], true]);
    expect(await queue.stats({ group: 'a' })).toMatchObject({ active: 1 });
    finish();
    expect([await startedAfter(100), await leftovers()]).toEqual([next, []]);
  });

  it.each(['function hangs', 'consumer is cut off'])('is free after 30 s if the %s', async (fault) => {
    const { cluster, client, queue, add, startedAfter, leftovers } = await start({ ttl: 600_000 });
    if (fault === 'consumer is cut off') cluster.isolate(client);
    await cluster.advanceUntil<unknown>(queue[method](subject));
    await add('a2');
    expect(await startedAfter(HOLD_MS_MAX - 1_000)).toEqual([]);
    expect([await startedAfter(1_100), await leftovers()]).toEqual([next, []]);
  });

  it('is free when the consumer is gone, which counts no loss', async () => {
    const { cluster, client, startedAfter, leftovers } = await startHold({ ttl: 3_000 });
    cluster.kill(client);
    expect([await startedAfter(5_000), await leftovers()]).toEqual([next, []]);
  });

  it('is free when the function returns during a stop that another job prolongs', async () => {
    const { cluster, client, other } = await startWithClients({ members: 1 });
    const queue = other.queue<string>('jobs');
    for (const id of ['a0', 'b0', 'a1']) await queue.add(id, { id, group: id.charAt(0) });
    const { promise, resolve: finish } = Promise.withResolvers<void>();
    const stop = new AbortController();
    const run = ({ id }: Job<string>) => (id === 'a0' ? promise : never());
    void client.queue<string>('jobs').process(run, { concurrency: 2, signal: stop.signal });
    await cluster.advance(100);
    await cluster.advanceUntil<unknown>(queue[method](subject));
    stop.abort();
    await cluster.advance(1_000);
    expect(await queue.stats({ group: 'a' })).toMatchObject({ active: 1 });
    finish();
    await cluster.advance(100);
    expect(await queue.stats({ group: 'a' })).toMatchObject({ active: 0, ready: next.length - 1 });
  });

  it('is free after a stop that directly follows, although no consumer remains', async () => {
    const { cluster, client } = await startWithClients({ members: 1 });
    const queue = client.queue<string>('jobs');
    for (const id of ['a0', 'a1']) await queue.add(id, { id, group: 'a' });
    const stop = new AbortController();
    const processing = queue.process(({ signal }) => aborted(signal).then(() => stop.abort()), { signal: stop.signal });
    await cluster.advance(100);
    await cluster.advanceUntil(Promise.all([queue[method](subject), processing]));
    const expected = { active: 0, ready: next.length - 1 };
    expect([await queue.stats(), await queue.stats({ group: 'a' })]).toMatchObject([expected, expected]);
  });

  it('is free after an outage has ended the lease of its consumer', async () => {
    const { cluster, startedAfter, leftovers } = await startHold();
    for (const member of cluster.members) cluster.kill(member);
    await cluster.advance(OUTAGE_MS);
    await cluster.recover();
    expect([await startedAfter(20_000), await leftovers()]).toEqual([next, []]);
  });

  it('stays taken on a full store', async () => {
    const { cluster, queue, add, finish, startedAfter } = await start();
    await add('a2');
    await changeAlarm(cluster, 'ACTIVATE', 'NOSPACE');
    await cluster.advanceUntil<unknown>(queue[method](subject));
    expect([await startedAfter(1_000), (await queue.stats()).active]).toEqual([[], 1]);
    finish();
    expect(await startedAfter(100)).toEqual(method === 'cancelGroup' ? [] : next);
  });

  it('is free at once beside a consumer of 0.11.0', async () => {
    const { cluster, other, queue, add, startedAfter } = await start();
    await other.kv.put(`${KEYS.consumers}old`, '{"groups":true,"concurrency":1,"stopping":false}');
    await cluster.advanceUntil<unknown>(queue[method](subject));
    await add('a2');
    expect(await startedAfter(10_000)).toEqual(next);
  });
});

it.each([
  ['cancel', ['a1']],
  ['release', ['a0', 'a1']],
] as const)('a job counts toward globalConcurrency after %s, until its function returns', async (method, next) => {
  const { cluster, queue, finish, startedAfter, leftovers } = await start({ hasGroup: false, globalConcurrency: 1 });
  await cluster.advanceUntil(queue[method]('a0'));
  expect(await startedAfter(10_000)).toEqual([]);
  finish();
  expect([await startedAfter(100), await leftovers()]).toEqual([next, []]);
});

it('cancel frees the ID at once, and later calls find no job', async () => {
  const { cluster, queue, first, add, finish, startedAfter, leftovers } = await start();
  const calls = async () => [
    await queue.cancel('a0'),
    await queue.cancel('a0'),
    await queue.release('a0'),
    await queue.cancel(`canceled-${first.token}`),
    await queue.cancelGroup('a'),
  ];
  expect(await cluster.advanceUntil(calls())).toEqual([true, false, false, false, 1]);
  expect([await add('a0'), await startedAfter(1_000)]).toEqual([{ id: 'a0', added: true }, []]);
  finish();
  expect([await startedAfter(100), await leftovers()]).toEqual([['a0'], []]);
});

it('a released job that is canceled never runs again, and keeps its deadline', async () => {
  const { cluster, queue, startedAfter, leftovers } = await start();
  await cluster.advanceUntil(queue.release('a0'));
  await cluster.advance(20_000);
  expect(await cluster.advanceUntil(Promise.all([queue.release('a0'), queue.cancel('a0')]))).toEqual([false, true]);
  expect([await startedAfter(9_000), await startedAfter(1_100), await leftovers()]).toEqual([[], ['a1'], []]);
});

it('a hold whose group a repair has advanced does not advance it again', async () => {
  const { cluster, other, queue, add, startedAfter } = await start();
  await add('a2');
  await cluster.advanceUntil(queue.cancel('a0'));
  await cluster.advance(100);
  // Without free slots, the next head stays ready.
  await other.kv.delete({ prefix: KEYS.idle });
  const advance = new Op({ kind: 'dispatch', key: KEYS.prefix, fields: { limit: undefined, group: 'a' } });
  await other
    .txn()
    .then(del({ prefix: KEYS.active }), advance)
    .commit();
  expect(await startedAfter(HOLD_MS_MAX + 1_000)).toEqual([]);
  const { entries } = await other.kv.list({ prefix: KEYS.prefix });
  expect(entries.flatMap(({ key }) => /\/(holds|ready|waiting)\//.exec(key)?.[1] ?? [])).toEqual(['ready', 'waiting']);
});

it('the stub of a canceled job blocks no group after `release` of 0.11.0 has made it a dead letter', async () => {
  const { cluster, other, queue, first, finish, startedAfter, leftovers } = await start();
  await cluster.advanceUntil(queue.cancel('a0'));
  for (const { key, value } of (await other.kv.list({ prefix: KEYS.active })).entries) {
    const fields = { value: Buffer.from(value), place: `dead/canceled-${first.token}/`, id: '', maxDepth: 0 };
    const move = new Op({ kind: 'enqueue', key: KEYS.prefix, fields });
    await other.txn().then(del(key), move).commit();
  }
  expect([await startedAfter(1_000), (await queue.stats()).dead]).toEqual([[], 1]);
  finish();
  expect([await startedAfter(100), await leftovers()]).toEqual([['a1'], []]);
});

it('consumers delete a hold that another program has written', async () => {
  const { other, finish, startedAfter, leftovers } = await start();
  await other.kv.put(`${KEYS.holds}x`, 'no record');
  expect(await startedAfter(1_000)).toEqual([]);
  finish();
  expect([await startedAfter(100), await leftovers()]).toEqual([['a1'], []]);
});
