import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { type Client, type Job, type ProcessOptions, put } from '../../../../client/index.ts';
import { queueKeys } from '../../../../common/recipes/queue.ts';
import type { TestClusterOptions } from '../../../../testing/index.ts';
import { aborted, errorOf, never, startWithClients, waitFor } from '../../fixture.ts';
import { changeAlarm, countCommands } from '../../fixture-internals.ts';
import { groupedRerunOp } from './grouped-rerun.ts';

const PREFIX = queueKeys('jobs').prefix;
const EMPTY = { ready: 0, delayed: 0, active: 0, dead: 0 };
const QUEUE_FULL = { code: 'QUEUE_FULL' };
const queueOf = (client: Client, limits = {}) => client.queue('jobs', { value: z.string(), ...limits });
const untilAborted = (job: Job<string>) => aborted(job.signal);
const numbered = (group: string, count: number): string[] => Array.from({ length: count }, (_, at) => group + at);

/** In these tests, the first letter of a job is its group, and the job is its own ID. */
async function start(options: TestClusterOptions = {}) {
  const opened = await startWithClients(options);
  const { cluster, client, other } = opened;
  const queue = queueOf(other);
  const started: string[] = [];
  return {
    ...opened,
    queue,
    started,
    startedOf: (group: string) => started.filter((value) => value.startsWith(group)),
    add: (...values: readonly string[]) =>
      cluster.advanceUntil(Promise.all(values.map((id) => queue.add(id, { id, group: id.charAt(0) })))),
    consume: (run: (job: Job<string>) => unknown = () => undefined, settings: ProcessOptions = {}, owner = client) => {
      const record = (job: Job<string>): unknown => {
        started.push(job.value);
        return run(job);
      };
      void queueOf(owner).process(record, settings);
    },
    connect: (name: string) => cluster.connect(name, { namespace: 'app/' }),
    /** Returns the keys of the queue, apart from those of its consumers. */
    storedKeys: async () => {
      const { entries } = await other.kv.list({ prefix: PREFIX });
      return entries.map(({ key }) => key.slice(PREFIX.length)).filter((key) => !/^(?:consumers|idle)\//.test(key));
    },
  };
}

/** Returns a function for `process` that throws for each of `values`, as often as the value is listed. */
function failing(...values: string[]): (job: Job<string>) => void {
  return ({ value }) => {
    if (values.includes(value)) throw new Error(`${values.splice(values.indexOf(value), 1).join()} fails`);
  };
}

describe('the order of a group', () => {
  it('runs one job at a time on all consumers, with one name and rising tokens, and leaves no key', async () => {
    const { cluster, other, sleep, add, consume, startedOf, storedKeys } = await start();
    const jobs: Job<string>[] = [];
    const running = new Set<string | undefined>();
    let overlaps = 0;
    const run = async (job: Job<string>) => {
      overlaps += Number(running.has(job.group));
      running.add(job.group);
      await sleep(10 + (jobs.push(job) % 7));
      running.delete(job.group);
    };
    consume(run, { concurrency: 4 });
    consume(run, { concurrency: 4 }, other);
    await add(...numbered('a', 10), ...numbered('b', 10));
    await cluster.advance(2_000);
    expect([startedOf('a'), startedOf('b'), overlaps]).toEqual([numbered('a', 10), numbered('b', 10), 0]);
    const tokens = jobs.filter(({ group }) => group === 'a').map(({ token }) => token);
    expect(tokens).toEqual([...new Set(tokens)].sort((a, b) => a - b));
    expect(new Set(jobs.map(({ name }) => name)).size).toBe(2);
    expect(new Set(jobs.map(({ name, group }) => `${name} ${group}`)).size).toBe(2);
    expect(await storedKeys()).toEqual(['depth']);
  });

  it.each<readonly [string, ProcessOptions]>([
    ['an error', {}],
    ['a timeout', { jobTimeout: 500 }],
    ['a crash', {}],
    ['a stop', {}],
    ['a release', {}],
    ['a failover', {}],
  ])('holds through %s', async (fault, settings) => {
    const { cluster, client, other, queue, sleep, add, consume, started } = await start({ members: 3 });
    let isFirst = true;
    const run = async (job: Job<string>) => {
      if (job.value !== 'a1' || !isFirst) return;
      isFirst = false;
      if (fault === 'an error') throw new Error('no');
      if (fault === 'a failover') return sleep(1_000);
      await aborted(job.stopSignal);
      job.stopSignal.throwIfAborted();
    };
    consume(run, { concurrency: 2, ...settings });
    await add(...numbered('a', 4));
    await waitFor(cluster, () => !isFirst);
    consume(run, { concurrency: 2 }, other);
    if (fault === 'a crash') cluster.kill(client);
    if (fault === 'a stop') void client.close();
    if (fault === 'a release') await cluster.advanceUntil(queue.release('a1'));
    if (fault === 'a failover') cluster.kill(cluster.leader);
    await waitFor(cluster, () => started.includes('a3'));
    expect(started).toEqual(fault === 'a failover' ? numbered('a', 4) : ['a0', 'a1', 'a1', 'a2', 'a3']);
  });

  it('follows the operations of one transaction', async () => {
    const { cluster, other, queue, consume, started } = await start();
    consume(undefined, { concurrency: 4 });
    await cluster.advance(100);
    const ops = await Promise.all(numbered('a', 12).map((value) => queue.addOp(value, { group: 'a' })));
    await other
      .txn()
      .then(...ops)
      .commit();
    await cluster.advance(1_000);
    expect(started).toEqual(numbered('a', 12));
  });

  it('follows calls that are not awaited, even if the schema of a later job ends first or rejects', async () => {
    const { cluster, other, sleep, consume, started } = await start();
    const value = z.string().refine((text) => sleep(100 - 10 * Number(text.slice(1))).then(() => text !== 'a3'));
    const queue = other.queue('jobs', { value });
    const adding = Promise.allSettled(numbered('a', 6).map((job) => queue.add(job, { group: 'a' })));
    expect((await cluster.advanceUntil(adding))[3]).toMatchObject({ reason: { code: 'INVALID_VALUE' } });
    consume();
    await cluster.advance(1_000);
    expect(started).toEqual(['a0', 'a1', 'a2', 'a4', 'a5']);
  });

  it('follows calls that are not awaited when their shared transaction is refused for another group', async () => {
    const { cluster, other, consume, startedOf } = await start();
    const [queue, values] = [queueOf(other, { maxGroupDepth: 100 }), numbered('a', 100)];
    await Promise.all(numbered('f', 100).map((value) => queue.add(value, { group: 'f' })));
    const accepted: Promise<unknown>[] = [];
    const refused: Promise<unknown>[] = [];
    for (const [at, value] of values.entries()) {
      accepted.push(queue.add(value, { group: 'a' }));
      if (at % 40 === 2) refused.push(queue.add('f', { group: 'f' }).catch((error: unknown) => error));
    }
    await cluster.advanceUntil(Promise.all(accepted));
    expect(await Promise.all(refused)).toMatchObject([QUEUE_FULL, QUEUE_FULL, QUEUE_FULL]);
    consume();
    await cluster.advance(5_000);
    expect([startedOf('a'), startedOf('f')]).toEqual([values, numbered('f', 100)]);
  });

  it.each(['a lost response', 'a failover'])('follows calls that are not awaited through %s', async (fault) => {
    const { cluster, other, add, consume, started } = await start({ members: 3 });
    await add('b');
    if (fault === 'a failover') cluster.kill(cluster.leader);
    else cluster.dropNextReply(other);
    await add(...numbered('a', 70));
    consume();
    await waitFor(cluster, () => started.length > 70);
    expect(started).toEqual(['b', ...numbered('a', 70)]);
  });

  it('keeps groups with unusual names apart, and gives each a valid fence name', async () => {
    const { cluster, queue, consume, storedKeys } = await start();
    const groups = ['a', 'a/', 'a/b', 'a%2Fb', '.', ' ', '"\\', 'a\n', '\0', '😀', 'é'.repeat(128), '/'.repeat(256)];
    for (const group of groups) for (const value of ['1', '2']) await queue.add(value, { group });
    for (const group of groups) expect(await queue.stats({ group })).toMatchObject({ ...EMPTY, ready: 2 });
    const jobs: Job<string>[] = [];
    consume((job) => jobs.push(job));
    await cluster.advance(1_000);
    expect(jobs.map(({ group }) => group)).toEqual([...groups, ...groups]);
    const names = [...new Set(jobs.map(({ name }) => name))];
    expect(names).toHaveLength(groups.length);
    expect(names.filter((name) => /\p{Cc}/u.test(name) || Buffer.byteLength(name) > 255)).toEqual([]);
    expect(await storedKeys()).toEqual(['depth']);
  });

  it.each(['', 'é'.repeat(129), '\ud800', 7, null])('rejects an invalid group (case %#)', async (group) => {
    const { queue, storedKeys } = await start();
    const options = { group: group as string };
    for (const call of [
      () => queue.add('1', options),
      () => queue.stats(options),
      () => queue.cancelGroup(options.group),
    ])
      await expect(call()).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
    expect(await storedKeys()).toEqual([]);
  });
});

describe('the turns of groups', () => {
  it('alternate, and a job without a group is a group of its own', async () => {
    const { cluster, queue, add, consume, started } = await start();
    await add('a0', 'a1', 'a2', 'b0', 'b1');
    for (const value of ['x', 'y']) await queue.add(value);
    consume();
    await cluster.advance(1_000);
    expect(started.join(' ')).toBe('a0 b0 x y a1 b1 a2');
  });

  it('start a new job after at most one job of each other group, beside 5,000 jobs and a group that always fails', async () => {
    const { cluster, sleep, add, consume, started, startedOf } = await start();
    await add(...numbered('a', 5_000), 'f0', 'f1');
    const run = async ({ group }: Job<string>) => {
      await sleep(20);
      if (group === 'f') throw new Error('no');
    };
    consume(run, { attempts: 1_000, backoff: 0 });
    await cluster.advance(300);
    await add('n');
    const addedAt = started.length;
    await waitFor(cluster, () => started.includes('n'));
    const groupsAhead = started.slice(addedAt, started.indexOf('n')).map((value) => value.charAt(0));
    expect(groupsAhead).toEqual([...new Set(groupsAhead)]);
    expect([startedOf('f').length > 2, started.includes('f1')]).toEqual([true, false]);
  });

  it('continue while a job is in its backoff, which holds its group but no slot', async () => {
    const { cluster, queue, add, consume, started } = await start();
    await add('a0', 'a1', 'b0', 'b1');
    consume(failing('a0'), { backoff: 5_000, globalConcurrency: 1 });
    await cluster.advance(1_000);
    expect(started).toEqual(['a0', 'b0', 'b1']);
    expect(await queue.stats({ group: 'a' })).toEqual({ ...EMPTY, ready: 1, delayed: 1, consumers: 1 });
    await cluster.advance(5_000);
    expect(started.slice(3)).toEqual(['a0', 'a1']);
  });
});

describe('a dead letter of a group', () => {
  it.each([
    ['retryDeadLetter', ['a0', 'a1']],
    ['deleteDeadLetter', ['a1']],
    ['cancel', ['a1']],
  ] as const)('blocks only its group until %s', async (method, expected) => {
    const { cluster, queue, add, consume, started, storedKeys } = await start();
    await add('a0', 'a1', 'b0');
    consume(failing('a0'), { attempts: 1 });
    await cluster.advance(65_000);
    expect(started.splice(0)).toEqual(['a0', 'b0']);
    expect(await queue.stats({ group: 'a' })).toMatchObject({ ...EMPTY, ready: 1, dead: 1 });
    expect((await queue.deadLetters().next()).value).toMatchObject({ id: 'a0', group: 'a', error: 'a0 fails' });
    expect(await queue[method]('a0')).toBe(true);
    await cluster.advance(100);
    expect([started, await storedKeys()]).toEqual([expected, ['depth']]);
  });

  it('lets the group continue with skipDeadLetters, and joins its end when it is retried', async () => {
    const { cluster, queue, sleep, add, consume, started, storedKeys } = await start();
    const fail = failing('a0');
    await add('a0', 'a1', 'a2');
    consume((job) => sleep(100).then(() => fail(job)), { attempts: 1, skipDeadLetters: true, concurrency: 2 });
    await waitFor(cluster, () => started.includes('a1'));
    expect(await queue.stats({ group: 'a' })).toMatchObject({ ready: 1, active: 1, dead: 1 });
    await queue.retryDeadLetter('a0');
    await cluster.advance(1_000);
    expect([started, await storedKeys()]).toEqual([['a0', 'a1', 'a2', 'a0'], ['depth']]);
  });

  it('is skipped after a deploy that adds skipDeadLetters, and its deletion then starts no second job', async () => {
    const { cluster, client, other, queue, add, consume, started } = await start();
    await add('a0', 'a1', 'a2');
    consume(failing('a0'), { attempts: 1 });
    await cluster.advance(100);
    await cluster.advanceUntil(client.close());
    consume(never, { skipDeadLetters: true, concurrency: 2 }, other);
    await cluster.advance(100);
    await queue.deleteDeadLetter('a0');
    await cluster.advance(100);
    expect([started, await queue.stats({ group: 'a' })]).toMatchObject([
      ['a0', 'a1'],
      { ready: 1, active: 1, dead: 0 },
    ]);
  });

  it('is replaced at the head of its group by a stored rerun', async () => {
    const { cluster, other, add, consume, started, storedKeys } = await start();
    await add('a0', 'a1');
    consume(failing('a0'), { attempts: 1 });
    await cluster.advance(100);
    await other
      .txn()
      .then(groupedRerunOp('jobs', 'a0', 'a', 'again'))
      .commit();
    await cluster.advance(100);
    expect([started, await storedKeys()]).toEqual([['a0', 'again', 'a1'], ['depth']]);
  });
});

describe('globalConcurrency', () => {
  async function withHungJobs(globalConcurrency: number) {
    const opened = await start();
    for (const id of numbered('x', 60)) await opened.queue.add(id, { id });
    opened.consume(untilAborted, { concurrency: 10, globalConcurrency });
    await opened.cluster.advance(100);
    return opened;
  }

  it.each([true, false])('limits the running jobs of all consumers (groups: %s)', async (hasGroups) => {
    const { cluster, other, client, queue, sleep, consume, started } = await start();
    let [running, most] = [0, 0];
    const run = async () => {
      most = Math.max(most, (running += 1));
      await sleep(20 + (started.length % 5));
      running -= 1;
    };
    for (const owner of [client, other]) consume(run, { concurrency: 4, globalConcurrency: 3 }, owner);
    await cluster.advance(100);
    for (let at = 0; at < 40; at += 1) await queue.add('x', hasGroups ? { group: `g${at % 8}` } : {});
    await cluster.advance(2_000);
    expect([most, started.length]).toEqual([3, 40]);
  });

  it('starts no job after it was lowered, until the running jobs are fewer', async () => {
    const { cluster, other, queue, consume, started } = await withHungJobs(3);
    consume(never, { concurrency: 10, globalConcurrency: 2 }, other);
    await cluster.advance(100);
    const counts = [];
    for (const id of ['x0', 'x1']) {
      await queue.cancel(id);
      await cluster.advance(100);
      counts.push(started.length);
    }
    expect(counts).toEqual([3, 4]);
  });

  it('gives the capacity of a released job to that job again', async () => {
    const { cluster, queue, started } = await withHungJobs(1);
    await queue.release('x0');
    await cluster.advance(100);
    expect(started).toEqual(['x0', 'x0']);
  });

  it("counts a dead consumer's jobs until they are requeued", async () => {
    const { cluster, client, other, consume, started } = await withHungJobs(2);
    consume(never, { concurrency: 10, globalConcurrency: 2 }, other);
    cluster.kill(client);
    await cluster.advance(1_000);
    expect(started).toEqual(['x0', 'x1']);
    await cluster.advance(30_000);
    expect(started).toEqual(['x0', 'x1', 'x0', 'x1']);
  });

  it('keeps the lower value when an older consumer returns with a new lease', async () => {
    const { cluster, client, other, queue, consume } = await withHungJobs(5);
    consume(never, { concurrency: 10, globalConcurrency: 2 }, other);
    const heal = cluster.isolate(client);
    await cluster.advance(30_000);
    expect(await queue.stats()).toMatchObject({ active: 2, consumers: 1 });
    heal();
    await cluster.advance(30_000);
    expect(await queue.stats()).toMatchObject({ active: 2, consumers: 2 });
  });

  it.each([0, 1.5, 1_001])('must not be %s', async (globalConcurrency) => {
    const { queue } = await start();
    await expect(queue.process(never, { globalConcurrency })).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
  });
});

describe('maxGroupDepth', () => {
  it('refuses only the full group, and counts its delayed jobs and the jobs of the same transaction', async () => {
    const { cluster, other } = await start();
    const queue = queueOf(other, { maxGroupDepth: 3 });
    await queue.add('1', { group: 'a', id: 'first' });
    await queue.add('2', { group: 'a', delay: 60_000 });
    const op = await queue.addOp('3', { group: 'a' });
    expect(await errorOf(cluster, other.txn().then(op, op).commit())).toMatchObject(QUEUE_FULL);
    await queue.add('3', { group: 'a' });
    expect(await errorOf(cluster, queue.add('4', { group: 'a' }))).toMatchObject({
      ...QUEUE_FULL,
      detail: 'the group "a" has 3 jobs, and the limit is 3',
    });
    expect(await queue.add('1', { group: 'a', id: 'first' })).toMatchObject({ added: false });
    expect(await queue.add('1', { group: 'b' })).toMatchObject({ added: true });
  });

  it('refuses a blocked group while the queue has more than half of its maxDepth', async () => {
    const { cluster, other, add, consume } = await start();
    const queue = queueOf(other, { maxDepth: 4 });
    await add('a0');
    consume(failing('a0'), { attempts: 1 });
    await cluster.advance(100);
    for (const value of ['a1', 'a2']) await queue.add(value, { group: 'a' });
    expect(await errorOf(cluster, queue.add('a3', { group: 'a' }))).toMatchObject(QUEUE_FULL);
    expect(await queue.add('b0', { group: 'b' })).toMatchObject({ added: true });
  });
});

describe('a queue with groups', () => {
  it.each(['add', 'addOp'] as const)('refuses a rerun with a group in %s', async (method) => {
    const { queue, storedKeys } = await start();
    await expect(queue[method]('a0', { id: 'a0', group: 'a', rerun: true })).rejects.toMatchObject({
      code: 'INVALID_ARGUMENT',
      detail: 'rerun would break the order of the group "a": remove both id and rerun',
    });
    expect(await storedKeys()).toEqual([]);
  });

  it('adds a due job and a stored rerun to the end of their group, and deduplicates IDs across groups', async () => {
    const { cluster, other, queue, sleep, add, consume, started, storedKeys } = await start();
    await queue.add('delayed', { group: 'a', delay: 1_500 });
    await add('a0', 'a1', 'a2');
    await other
      .txn()
      .then(groupedRerunOp('jobs', 'a0', 'a', 'rerun'))
      .commit();
    expect(await queue.add('duplicate', { group: 'b', id: 'a1' })).toMatchObject({ added: false });
    consume(() => sleep(1_000), { concurrency: 4 });
    await cluster.advance(6_000);
    expect([started, await storedKeys()]).toEqual([['a0', 'a1', 'a2', 'rerun', 'delayed'], ['depth']]);
  });

  it('cancels a job in any place, and starts the next job only if it was the head', async () => {
    const { cluster, queue, add, consume, started, storedKeys } = await start();
    await add(...numbered('a', 4));
    await queue.add('delayed', { group: 'a', id: 'delayed', delay: 60_000 });
    expect(await queue.cancel('a0')).toBe(true);
    consume(untilAborted, { concurrency: 4 });
    const after = [];
    for (const id of ['a2', 'delayed', 'a1', 'a3']) {
      await queue.cancel(id);
      await cluster.advance(100);
      after.push(started.join(' '));
    }
    expect([after, await storedKeys()]).toEqual([['a1', 'a1', 'a1 a3', 'a1 a3'], ['depth']]);
  });

  it.each(['ready', 'active', 'delayed', 'dead'])('empties a group whose head is %s, and no other', async (state) => {
    const { cluster, other, queue, add, consume, startedOf, storedKeys } = await start();
    await add(...numbered('a', 40));
    await queue.add('a', { group: 'a', delay: 60_000 });
    const run = state === 'active' ? untilAborted : failing('a0');
    if (state !== 'ready') consume(run, { attempts: state === 'dead' ? 1 : 2, backoff: 60_000 });
    await cluster.advance(100);
    await queue.add('ab', { group: 'ab', id: 'ab', delay: 60_000 });
    expect([await queue.cancelGroup('a'), await queue.cancelGroup('a')]).toEqual([41, 0]);
    expect((await other.kv.get(`${PREFIX}depth`))?.text()).toBe('1');
    await queue.cancel('ab');
    await cluster.advance(100);
    expect([startedOf('a'), await storedKeys()]).toEqual([state === 'ready' ? [] : ['a0'], ['depth']]);
  });

  it('starts the next job of a group after a transaction with ackOp', async () => {
    const { cluster, client, add, consume, started, storedKeys } = await start();
    await add(...numbered('a', 3));
    consume((job) => client.txn().then(put('last', job.value), job.ackOp()).commit(), { concurrency: 2 });
    await cluster.advance(1_000);
    expect([started, await storedKeys()]).toEqual([numbered('a', 3), ['depth']]);
  });

  it('refuses new jobs on a full store, but runs, retries and unblocks its groups under a new limit', async () => {
    const { cluster, queue, add, consume, started } = await start();
    await add('a0', 'a1', 'b0', 'b1', 'c0', 'c1');
    await changeAlarm(cluster, 'ACTIVATE', 'NOSPACE');
    expect(await errorOf(cluster, queue.add('a2', { group: 'a' }))).toMatchObject({ code: 'NO_SPACE' });
    consume(failing('a0', 'a0', 'b0', 'b0', 'c0', 'c0'), { attempts: 2, globalConcurrency: 1 });
    await cluster.advance(5_000);
    started.length = 0;
    await cluster.advanceUntil(queue.deleteDeadLetter('a0'));
    expect(await cluster.advanceUntil(queue.cancelGroup('b'))).toBe(2);
    await cluster.advanceUntil(queue.retryDeadLetter('c0'));
    await cluster.advance(1_000);
    expect([started, await queue.stats()]).toMatchObject([['a1', 'c0', 'c1'], EMPTY]);
  });

  it.each(['ready', 'delayed', 'dead'])('repairs a group whose %s head an operator has deleted', async (state) => {
    const { cluster, other, add, consume, started } = await start();
    await add('a0', 'a1', 'a2');
    const process = () => consume(failing('a0'), { attempts: state === 'dead' ? 1 : 2, backoff: 600_000 });
    if (state !== 'ready') process();
    await cluster.advance(100);
    await other.kv.delete({ prefix: `${PREFIX}${state}/` });
    if (state === 'ready') process();
    await cluster.advance(31_000);
    expect(started.filter((value) => value !== 'a0')).toEqual(['a1', 'a2']);
  });

  it('repairs no group whose head runs or waits for a long time', async () => {
    const { cluster, add, consume, queue } = await start();
    await add('a0', 'a1', 'b0', 'b1', 'c0', 'c1');
    consume((job) => (job.group === 'a' ? failing('a0')(job) : never()), { backoff: 600_000 });
    await cluster.advance(1_000);
    expect(await countCommands(cluster, 100_000)).toBe(0);
    expect(await queue.stats()).toMatchObject({ ready: 4, delayed: 1, active: 1 });
  });

  it('rejects only the job with a group while the queue has a stored consumer record of 0.10.0', async () => {
    const { cluster, other, queue } = await start();
    await other.kv.put(`${PREFIX}consumers/old`, JSON.stringify({ concurrency: 1, stopping: false }));
    const adding = [queue.add('x'), queue.add('a', { group: 'a' }), queue.add('y')];
    expect(await cluster.advanceUntil(Promise.allSettled(adding))).toMatchObject([
      { value: { added: true } },
      { reason: { code: 'UNSUPPORTED' } },
      { value: { added: true } },
    ]);
  });

  it.each([0, 10])('costs at most two log entries per job of %d ms', async (ms) => {
    const { cluster, queue, sleep, add, consume, started } = await start();
    consume(() => (ms === 0 ? undefined : sleep(ms)), { globalConcurrency: 1 });
    await add('first');
    await cluster.advance(1_000);
    const addEach = async () => {
      for (let at = 0; at < 20; at += 1) await queue.add('x', { group: `g${at % 2}` });
    };
    expect(await countCommands(cluster, 1_000, addEach)).toBeLessThanOrEqual(2 * 20);
    expect(started).toHaveLength(21);
  });
});
