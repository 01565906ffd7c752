/** Tests `clusterCron` with the real `node-cron` and an in-process member. Each client represents one instance. */
import { createRequire } from 'node:module';
import { fileURLToPath } from 'node:url';
import * as imported from 'node-cron';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type Client, connect, type ConnectOptions } from '../../../../client/index.js';
import { clusterCron } from '../../../../client/cron-index.js';
import { systemClock } from '../../../../client/lib/clock.js';
import { createDeferred } from '../../../../client/lib/deferred.js';
import { silentLogger } from '../../../../client/lib/logger.js';
import { type RunningServer, startServer } from '../../../../server/index.js';
import { SdkCluster } from '../../sdk-cluster.js';
import { NodeCronJob, type Start, until } from './node-cron-job.js';

/** The CommonJS build of node-cron, which shares no state with the ES module build. */
const required = createRequire(import.meta.url)('node-cron') as typeof imported;

let server: RunningServer;
const clients: Client[] = [];
const jobs: NodeCronJob[] = [];
const logged: string[] = [];

async function newClient(options: ConnectOptions = {}): Promise<Client> {
  const log = (message: string): void => void logged.push(message);
  const client = await connect(server, { logger: { ...silentLogger, warn: log, error: log }, ...options });
  clients.push(client);
  return client;
}

function newJob(...body: ConstructorParameters<typeof NodeCronJob>): NodeCronJob {
  const job = new NodeCronJob(...body);
  jobs.push(job);
  return job;
}

function expectRising(numbers: readonly number[]): void {
  expect(numbers).toEqual([...new Set(numbers)].sort((a, b) => a - b));
}

const logs = (name: string): readonly string[] => logged.filter((message) => message.includes(JSON.stringify(name)));

// The tests run concurrently because each waits for seconds of real time.
describe.concurrent('clusterCron', () => {
  beforeAll(async () => {
    server = await startServer({ dataDir: ':memory:' });
  });
  afterAll(async () => {
    // A file job may not respond in time, in which case node-cron kills its process.
    await Promise.allSettled(jobs.flatMap(({ tasks }) => tasks).map(async (task) => task.destroy()));
    await Promise.all(clients.map((client) => client.close({ timeout: 100 })));
    await server.stop();
  });

  describe('instances with tasks of one name', () => {
    it.each([
      ['import', imported],
      ['require', required],
    ])('run each tick on one of them: %s', async (_how, cron) => {
      const job = newJob();
      for (const client of [await newClient(), await newClient(), await newClient()]) await job.on(client, { cron });
      const starts = await job.untilStarts(4);
      expectRising(job.slots);
      expectRising(starts.map(({ run }) => run.token));
      for (const { run, context } of starts) {
        expect(run).toMatchObject({ scheduledAt: context.date, attempt: 1 });
        expect(run.signal.aborted).toBe(false);
      }
      await until(() => job.skips.length > 4);
      expect(new Set(job.skips.map(({ reason }) => reason))).toEqual(new Set(['not-elected']));
    });

    it('go on where one is closed, whose job runs to its end', async () => {
      const ended = createDeferred<void>();
      const job = newJob(() => (job.starts.length === 1 ? ended.promise : undefined));
      const [first, second] = [await newClient(), await newClient()];
      const { cluster, task } = await job.on(first);
      const [start] = await job.untilStarts(1);
      await job.on(second);
      await task.stop();
      const closing = cluster.close();
      expect(start.run.state).toBe('held');
      ended.resolve();
      await closing;
      expect(start.run.state).toBe('released');
      expect(await job.endOf(start)).toMatchObject({ state: 'succeeded' });
      const { length } = job.starts;
      await job.untilStarts(length + 2);
      expect(job.starts.slice(length).every(({ client }) => client === second)).toBe(true);
    });

    it.each(['client', 'cluster'] as const)('end at once where a job closes its %s', async (what) => {
      let isClosed = false;
      const client = await newClient();
      const job = newJob(async () => {
        // A close that waited for this job would deadlock until the test times out.
        await { client, cluster }[what].close({ timeout: 3_600_000 });
        isClosed = true;
      });
      const { cluster, task } = await job.on(client);
      await until(() => isClosed);
      await task.stop();
      if (what === 'cluster') expect(await job.endOf(job.starts[0] as Start)).toMatchObject({ state: 'succeeded' });
    });

    it('share their slots with those that use client.cron', async () => {
      const job = newJob();
      const [old, young] = [await newClient(), await newClient()];
      const slots: number[] = [];
      const { cluster } = await job.on(old);
      await job.untilStarts(2);
      const rule = { rule: '* * * * * *', timezone: 'UTC' };
      await young.cron(job.name, rule, ({ scheduledAt }) => void slots.push(scheduledAt.getTime()));
      // Either instance can win a slot, and the winner tends to win the next slots too.
      const total = (): number => job.starts.length + slots.length;
      await until(() => total() >= 4);
      await cluster.close();
      await until(() => slots.length >= 2);
      await job.on(old);
      const before = total();
      await until(() => total() >= before + 2);
      await young.schedules.history(job.name);
      expectRising([...job.slots, ...slots].sort((a, b) => a - b));
    });
  });

  describe('a job that throws', () => {
    it('stands in the history as failed, and is logged once', async () => {
      const client = await newClient();
      const job = newJob(() => Promise.reject(new Error('no luck\nat all')));
      await job.on(client);
      const [start] = await job.untilStarts(1);
      expect(await job.endOf(start)).toMatchObject({ state: 'failed', error: 'Error: no luck' });
      const slot = start.run.scheduledAt.toISOString();
      expect(logs(job.name).filter((message) => message.includes(slot))).toHaveLength(1);
    });

    it('does so too if it has not asked for its run, whatever it throws', async () => {
      const client = await newClient();
      const job = newJob();
      const cluster = await clusterCron(client, { name: job.name, timezone: 'UTC' });
      const fail = (): Promise<never> => Promise.reject('a word' as unknown as Error);
      job.tasks.push(imported.schedule('* * * * * *', fail, cluster));
      await until(async () => {
        const runs = await client.schedules.history(job.name);
        return runs.some(({ state, error }) => state === 'failed' && error === 'a word');
      });
    });

    it('is told from others that end at the same moment', async () => {
      const client = await newClient();
      const ended = createDeferred<void>();
      const job = newJob(async ({ token }) => {
        await ended.promise;
        if (token !== job.starts[1]?.run.token) throw new Error(String(token));
      });
      await job.on(client, { overlap: 'allow' });
      await job.untilStarts(3);
      ended.resolve();
      for (const [place, start] of job.starts.slice(0, 3).entries()) {
        const end = place === 1 ? { state: 'succeeded' } : { state: 'failed', error: `Error: ${start.run.token}` };
        expect(await job.endOf(start)).toMatchObject(end);
      }
    });

    it('is told from a listener that throws', async () => {
      const client = await newClient();
      const job = newJob();
      const { task } = await job.on(client);
      task.on('execution:started', () => Promise.reject(new Error('of the listener')));
      const [start] = await job.untilStarts(1);
      expect(await job.endOf(start)).toMatchObject({ state: 'succeeded' });
      expect(logs(job.name)[0]).toContain('of the listener');
    });
  });

  describe('a run that outlasts the next ticks', () => {
    it.each(['forbid', 'queue'] as const)('leaves them out: %s', async (overlap) => {
      const [first, second] = [await newClient(), await newClient()];
      const ended = createDeferred<void>();
      const job = newJob(() => (job.starts.length === 1 ? ended.promise : undefined));
      await job.on(first, { overlap });
      await job.on(second, { overlap });
      const states = async (): Promise<readonly string[]> =>
        (await first.schedules.history(job.name)).map(({ state }) => state);
      await job.untilStarts(1);
      await until(async () => (await states()).filter((state) => state === 'overlapped').length >= 2);
      expect(await states()).not.toContain('lost');
      expect(job.starts).toHaveLength(1);
      ended.resolve();
      await job.untilStarts(2);
    });

    it('does not keep them where overlap is allowed', async () => {
      const job = newJob(() => new Promise(() => undefined));
      await job.on(await newClient(), { overlap: 'allow' });
      await job.on(await newClient(), { overlap: 'allow' });
      expect((await job.untilStarts(3)).every(({ run }) => run.state === 'held')).toBe(true);
      expectRising(job.slots);
    });
  });

  describe('a machine whose clock is ahead of the cluster', () => {
    // The member shares node-cron's clock in this test, so the skew is simulated on the client's clock.
    const late = (ms: number): ConnectOptions => ({ clock: { ...systemClock, wallTime: () => Date.now() - ms } });

    it('waits until its ticks are due', async () => {
      const job = newJob(({ scheduledAt }) => Date.now() - scheduledAt.getTime());
      await job.on(await newClient(late(2_500)));
      await job.untilStarts(2);
      expect(job.tasks[0]?.lastRun()?.result).toBeGreaterThanOrEqual(2_500);
      expectRising(job.slots);
    });

    it('runs nothing if it is minutes ahead', async () => {
      const job = newJob();
      await job.on(await newClient(late(400_000)));
      await until(() => job.skips.length >= 2);
      expect(job.starts).toEqual([]);
    });
  });

  describe('the options for node-cron', () => {
    it('can be a part of them', async () => {
      const job = newJob();
      const { task } = await job.on(await newClient(), { task: { maxExecutions: 2 } });
      await until(() => task.getStatus() === 'destroyed');
      expect(job.starts).toHaveLength(2);
    });

    it('claim nothing once they are closed, whatever was asked before', async () => {
      const client = await newClient();
      const { name } = newJob();
      const cluster = await clusterCron(client, { name, timezone: 'UTC' });
      const asked = cluster.runCoordinator.shouldRun(`${name}:${new Date().toISOString()}`, Infinity);
      await cluster.close();
      expect(await asked).toBe(false);
      expect(await client.schedules.history(name)).toEqual([]);
    });

    it('are given once for each name, until they are closed', async () => {
      const client = await newClient();
      const options = { name: newJob().name, timezone: 'UTC' };
      const cluster = await clusterCron(client, options);
      await expect(clusterCron(client, options)).rejects.toThrow('close that one first');
      await expect(client.cron(options.name, { rule: '* * * * *', ...options }, () => undefined)).rejects.toThrow(
        'close that one first',
      );
      await cluster.close();
      await (await clusterCron(client, options)).close();
    });

    it('need a zone, and a name', async () => {
      const client = await newClient();
      await expect(clusterCron(client, { name: 'a' } as never)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
      await expect(clusterCron(client, { timezone: 'UTC' } as never)).rejects.toMatchObject({
        code: 'INVALID_ARGUMENT',
      });
    });

    it('serve one task: a second one is told so', async () => {
      const client = await newClient();
      const job = newJob();
      const { cluster } = await job.on(client);
      job.tasks.push(imported.schedule('* * * * * *', () => undefined, cluster));
      await until(() => logs(job.name).length > 0);
      expect(logs(job.name)[0]).toContain('two tasks claim the same slot');
    });

    it('refuse a job in a file, and say why', async () => {
      const job = newJob();
      const cluster = await clusterCron(await newClient(), { name: job.name, timezone: 'UTC' });
      const file = fileURLToPath(import.meta.resolve('node-cron'));
      const task = imported.schedule('* * * * * *', file, cluster);
      job.tasks.push(task);
      await until(() => logs(job.name).length > 0);
      expect(logs(job.name)[0]).toContain('must be a function');
    });

    it('keep a manual run apart: it has no slot', async () => {
      const job = newJob();
      const { task } = await job.on(await newClient());
      await expect(task.execute()).rejects.toThrow('is not a run that the cluster assigned');
    });
  });
});

describe('a cluster that cannot be reached', () => {
  it('is asked until it answers, for the newest slot', async () => {
    const cluster = new SdkCluster(3, { heartbeatMs: 250 });
    const { clock } = cluster;
    await cluster.startAll();
    const client = await cluster.connect();
    const { runCoordinator } = await clusterCron(client, { name: 'away', timezone: 'UTC' });
    const ask = (): Promise<boolean> =>
      runCoordinator.shouldRun(`away:${new Date(clock.wallTime()).toISOString()}`, Infinity);
    const first = ask();
    // Once the client has a lease, its next request is the claim.
    while (client.stats().leases === 0) await clock.advance(1);
    for (const id of [1n, 2n]) cluster.crash(id);
    await clock.advance(60_000);
    const second = ask();
    await clock.advance(60_000);
    for (const id of [1n, 2n]) await cluster.start(id);
    expect(await cluster.run(Promise.all([first, second]))).toEqual([false, true]);
  });
});
