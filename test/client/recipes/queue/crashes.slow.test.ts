/** What counts as a crash of a consumer, and against which job. */
import { describe, expect, it } from 'vitest';
import type { Client, Job, ProcessOptions } from '../../../../client/index.ts';
import { decodeJob, queueKeys, type StoredJob } from '../../../../common/recipes/queue.ts';
import { aborted, never, startCluster, waitFor } from '../../fixture.ts';

const KEYS = queueKeys('jobs');
const MINUTE = 60_000;
const queueOf = (client: Client) => client.queue<number>('jobs');

async function start() {
  const cluster = await startCluster();
  const producer = await cluster.connect('producer');
  const queue = queueOf(producer);
  const stored = async (state: 'ready' | 'active'): Promise<StoredJob[]> =>
    (await producer.kv.list({ prefix: KEYS[state] })).entries.map(decodeJob);
  const put = (id: string, fields: Partial<StoredJob>, place = `ready/+${id}`) =>
    producer.kv.put(KEYS.prefix + place, `${JSON.stringify({ id, failures: 0, losses: 0, ...fields })}\n1`);
  const deadIds = async (): Promise<string[]> => (await Array.fromAsync(queue.deadLetters())).map(({ id }) => id);
  const crashes: string[] = [];
  /** Runs a consumer for `ms`, and restarts it after each job for which `run` returns `crash`. */
  const runCrashing = async (
    ms: number,
    run: (job: Job<number>, client: Client) => unknown,
    options: ProcessOptions,
  ) => {
    for (const end = cluster.now + ms; cluster.now < end;) {
      const client = await cluster.connect(`consumer ${crashes.length}`);
      let cause: string | undefined;
      const runOrCrash = (job: Job<number>): unknown => {
        const result = run(job, client);
        if (result !== 'crash') return result;
        cause ??= job.id;
        return never();
      };
      queueOf(client)
        .process(runOrCrash, options)
        .catch(() => undefined);
      const hasCrashed = (): boolean => cause !== undefined;
      while (!hasCrashed() && cluster.now < end) await cluster.advance(1_000);
      if (cause === undefined) return;
      crashes.push(cause);
      cluster.kill(client);
    }
  };
  return { cluster, producer, queue, stored, put, deadIds, crashes, runCrashing };
}

describe('a job that outlasts the stop of its consumer', () => {
  it.each([
    ['the timeout of close', 'hangs'],
    ['the timeout of close', 'returns'],
    ['stopTimeout', 'hangs'],
    ['stopTimeout', 'returns'],
  ])('counts a stop and no loss after %s, if it %s when its signal aborts', async (limit, reaction) => {
    const { cluster, queue, stored } = await start();
    await queue.add(1, { id: 'a', group: 'acme' });
    const client = await cluster.connect('consumer');
    const stop = new AbortController();
    const run = ({ signal }: Job<number>) => (reaction === 'hangs' ? never() : aborted(signal));
    const processing = queueOf(client).process(run, { signal: stop.signal, stopTimeout: 2_000, concurrency: 2 });
    await cluster.advance(100);
    if (limit === 'stopTimeout') stop.abort();
    await cluster.advanceUntil(limit === 'stopTimeout' ? processing : client.close({ timeout: 1_000 }));
    cluster.kill(client);
    expect(await stored('ready')).toMatchObject([{ id: 'a', groupId: 'acme', losses: 0, stops: 1 }]);
  });

  it('starts elsewhere only after its signal has aborted, with a higher attempt', async () => {
    const { cluster, producer, queue } = await start();
    await queue.add(1);
    const client = await cluster.connect('consumer');
    const events: string[] = [];
    const run = ({ signal, attempt }: Job<number>) => {
      events.push(`start ${attempt}`);
      signal.addEventListener('abort', () => events.push(`abort ${attempt}`));
      return never();
    };
    void queueOf(client).process(run);
    await cluster.advance(100);
    void queueOf(producer).process(run);
    await cluster.advanceUntil(client.close());
    await cluster.advance(100);
    expect(events).toEqual(['start 1', 'abort 1', 'start 2']);
  });

  it('counts a stop if the process is killed during the stop', async () => {
    const { cluster, producer, queue, stored } = await start();
    await queue.add(1);
    const client = await cluster.connect('consumer');
    void queueOf(client).process(never);
    await cluster.advance(100);
    void queueOf(producer).process(never);
    await cluster.advance(100);
    void client.close();
    await cluster.advance(1_000);
    cluster.kill(client);
    await cluster.advance(15_000);
    expect(await stored('active')).toMatchObject([{ losses: 0, stops: 1 }]);
  });

  it('becomes a dead letter at the 50th stop', async () => {
    const { cluster, queue, put } = await start();
    await put('a', { stops: 49 });
    const client = await cluster.connect('consumer');
    await cluster.advanceUntil(queueOf(client).process(() => (void client.close(), never())));
    await cluster.advance(100);
    expect(await Array.fromAsync(queue.deadLetters())).toMatchObject([{ id: 'a', attempts: 50 }]);
  });
});

describe('a consumer that loses its lease', () => {
  it.each([false, true])('counts no loss after an outage (a new consumer starts in it: %s)', async (hasNewConsumer) => {
    const { cluster, queue, stored } = await start();
    const started: string[] = [];
    const consume = (client: Client): void =>
      void queueOf(client).process(({ id }) => started.push(id) && never(), { concurrency: 3 });
    for (const name of ['first', 'second']) consume(await cluster.connect(name));
    const late = await cluster.connect('late');
    await cluster.advance(100);
    for (const id of ['a', 'b', 'c']) await queue.add(1, { id });
    await cluster.advance(100);
    for (const member of cluster.members) cluster.kill(member);
    await cluster.advance(30_000);
    if (hasNewConsumer) consume(late);
    await cluster.recover();
    await waitFor(cluster, () => started.length === 6);
    expect((await stored('active')).map(({ losses, stops = 0 }) => losses + stops)).toEqual([0, 0, 0]);
  });

  it('counts a loss after a blocked event loop, which its job may have caused', async () => {
    const { cluster, queue, stored } = await start();
    await queue.add(1);
    const client = await cluster.connect('consumer');
    void queueOf(client).process(never);
    await cluster.advance(100);
    cluster.pause(client);
    await cluster.advance(MINUTE);
    cluster.resume(client);
    await cluster.advance(5_000);
    expect(await stored('active')).toMatchObject([{ losses: 1 }]);
  });
});

describe('a job that crashes its process', () => {
  it.each([
    ['at once', 0],
    ['as the last of many poison jobs', 19],
  ])('spares a long neighbor %s', { tags: 'expensive' }, async (_, losses) => {
    const { cluster, queue, put, deadIds, runCrashing } = await start();
    await put('long', { losses });
    await queue.add(1, { id: 'poison' });
    const run = ({ id }: Job<number>, client: Client) =>
      id === 'poison' ? 'crash' : cluster.processOf(client).sleep(11 * MINUTE);
    await runCrashing(20 * MINUTE, run, { concurrency: 4 });
    expect([await deadIds(), await queue.stats()]).toMatchObject([['poison'], { ready: 0, active: 0, delayed: 0 }]);
  });

  it('keeps no ordinary job waiting while it waits for the end of another prime suspect', async () => {
    const { cluster, producer, queue, put } = await start();
    for (const id of ['a', 'b']) await put(id, { losses: 5 });
    const started: string[] = [];
    void queueOf(producer).process(({ id }) => started.push(id) && id === 'a' && never(), { concurrency: 4 });
    await cluster.advance(4 * MINUTE);
    await queue.add(1, { id: 'c' });
    await cluster.advance(100);
    expect(started).toEqual(['a', 'c']);
  });

  it('reaches its tester without waiting behind the backlog each time', async () => {
    const { cluster, queue, put } = await start();
    await cluster.advanceUntil(Promise.all(Array.from({ length: 200 }, () => queue.add(1))));
    let hasStarted = false;
    for (const name of ['tester', 'b', 'c', 'd']) {
      const client = await cluster.connect(name);
      void queueOf(client).process(({ id }) =>
        id === 'a' ? (hasStarted = true) : cluster.processOf(client).sleep(10_000),
      );
      await cluster.advance(2_000);
    }
    await put('a', { losses: 5, deferrals: 1 }, 'delayed/0/1');
    await cluster.advance(2 * MINUTE);
    expect(hasStarted).toBe(true);
  });

  it('does not starve the backlog while many prime suspects wait for a hung tester', async () => {
    const { cluster, producer, queue, put } = await start();
    await cluster.advanceUntil(Promise.all(Array.from({ length: 100 }, () => queue.add(1))));
    void queueOf(producer).process(never);
    await cluster.advance(100);
    for (let at = 0; at < 40; at += 1) await put(`a${at}`, { losses: 5, deferrals: 1 }, `delayed/0/${at}`);
    const client = await cluster.connect('healthy');
    let started = 0;
    void queueOf(client).process(() => (started += 1) && cluster.processOf(client).sleep(1_000));
    await cluster.advance(MINUTE);
    expect(started).toBeGreaterThan(50);
  });

  it('gains a loss on a consumer of 0.11.0, which runs a prime suspect itself', async () => {
    const { cluster, producer, queue, put, stored } = await start();
    await queue.add(1);
    void queueOf(producer).process(never);
    await cluster.advance(100);
    await producer.kv.put(`${KEYS.consumers}old`, '{"groups":true,"concurrency":1,"stopping":false}');
    await put('a', { losses: 5 }, 'active/old/0000');
    await cluster.advance(100);
    await producer.kv.delete(`${KEYS.consumers}old`);
    await cluster.advance(100);
    expect(await stored('ready')).toMatchObject([{ id: 'a', losses: 6 }]);
  });

  it('becomes a dead letter after ten crashes among several consumers', async () => {
    const { cluster, queue, deadIds } = await start();
    const crashed: Client[] = [];
    let lives = 0;
    const consume = async (): Promise<void> => {
      const client = await cluster.connect(`consumer ${(lives += 1)}`);
      void queueOf(client).process(() => crashed.push(client) && never(), { concurrency: 2 });
    };
    for (let count = 0; count < 3; count += 1) await consume();
    await queue.add(1, { id: 'poison' });
    for (let crash = 0; crash < 10; crash += 1) {
      await waitFor(cluster, () => crashed.length > crash);
      cluster.kill(crashed[crash] as Client);
      await consume();
    }
    await cluster.advance(15_000);
    expect(await deadIds()).toEqual(['poison']);
  });
});

describe('a consumer that crashes on every job', () => {
  it.each([1, 8])(
    'causes no dead letter beside a busy one, with concurrency %i',
    { tags: 'expensive' },
    async (concurrency) => {
      const { cluster, producer, queue, deadIds, crashes, runCrashing } = await start();
      const busy = Promise.withResolvers<void>();
      void queueOf(producer).process(() => busy.promise);
      await cluster.advance(100);
      for (const id of ['busy', 'a', 'b']) await queue.add(1, { id });
      await runCrashing(5 * MINUTE, () => 'crash', { concurrency });
      expect([await deadIds(), crashes.length >= 5]).toEqual([[], true]);
      busy.resolve();
      await cluster.advance(MINUTE);
      expect(await queue.stats()).toMatchObject({ ready: 0, active: 0, delayed: 0, dead: 0 });
    },
  );

  it('adds no loss to a prime suspect that lands in one of its slots after the crash', async () => {
    const { cluster, producer, queue, put, stored } = await start();
    await queue.add(1);
    void queueOf(producer).process(never);
    await cluster.advance(100);
    const broken = await cluster.connect('broken');
    void queueOf(broken).process(never);
    await cluster.advance(100);
    cluster.kill(broken);
    await put('a', { losses: 9 }, 'delayed/0/1');
    await cluster.advance(15_000);
    expect(await stored('ready')).toMatchObject([{ id: 'a', losses: 9 }]);
  });
});
