/** Tests `clusterCron` with the real `node-cron` and an in-process member. Each client represents one instance. */
import { createRequire } from 'node:module';
import { fileURLToPath } from 'node:url';
import * as imported from 'node-cron';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type Client, connect, type ConnectOptions } from '../../../../client/index.ts';
import { clusterCron } from '../../../../client/cron-index.ts';
import { systemClock } from '../../../../client/lib/clock.ts';
import { silentLogger } from '../../../../client/lib/logger.ts';
import { type RunningServer, startServer } from '../../../../server/index.ts';
import { NodeCronJob, type Start, until } from './node-cron-job.ts';
import { startCluster } from '../../fixture.ts';
import { advanceExactly } from '../../fixture-internals.ts';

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
describe.concurrent('clusterCron (cluster-wide node-cron tasks)', () => {
  beforeAll(async () => {
    server = await startServer({ dataDir: ':memory:' });
  });
  afterAll(async () => {
    // A file job may not respond in time, in which case node-cron kills its process.
    await Promise.allSettled(jobs.flatMap(({ tasks }) => tasks).map(async (task) => task.destroy()));
    await Promise.all(clients.map((client) => client.close({ timeout: 100 })));
    await server.stop();
  });

  it.each([{ jobTimeout: 1_000 }, { overlap: 'allow' }] as const)(
    'records the error of a job without runOf while an earlier run hangs (%j)',
    async (options) => {
      const [client, { name, tasks }] = [await newClient(), newJob()];
      const slots: number[] = [];
      const job = async ({ date }: imported.TaskContext): Promise<void> => {
        if (slots.push(date.getTime()) === 1) await Promise.withResolvers().promise;
        throw new Error('no database');
      };
      const cluster = await clusterCron(client, { name, timezone: 'UTC', ...options });
      tasks.push(imported.schedule('* * * * * *', job, cluster));
      const second = async () =>
        (await client.schedules.history(name)).find(({ scheduledAt }) => scheduledAt.getTime() === slots[1]);
      await until(async () => ((await second())?.state ?? 'running') !== 'running');
      expect(await second()).toMatchObject({ state: 'failed', error: 'Error: no database' });
    },
  );

  describe('with several instances of one task', () => {
    it.each([
      ['import', imported],
      ['require', required],
    ])('runs each tick on exactly one instance (node-cron loaded by %s)', async (_how, cron) => {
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

    it('closes the client at the timeout of a close in the signal handler of a job', async () => {
      const client = await newClient();
      const leases = Promise.withResolvers<number>();
      const close = (): void => void client.close({ timeout: 100 }).then(() => leases.resolve(client.stats().leases));
      const job = newJob(async () => {
        // Node.js calls a signal handler in the async context of its registration.
        process.on('SIGHUP', close);
        close();
        await leases.promise;
        process.off('SIGHUP', close);
      });
      await job.on(client);
      expect(await leases.promise).toBe(0);
    });

    it.each([false, true])('counts no return after an untraced close (late: %s)', async (isLate) => {
      const client = await newClient();
      const job = newJob(async () => {
        await new Promise<void>((resolve) => void client.close({ timeout: 3_000 }).then(() => resolve()));
        if (isLate) await new Promise(setImmediate);
      });
      await job.on(client);
      const [start] = await job.untilStarts(1);
      const end = await job.endOf({ ...start, client: await newClient() });
      expect(end?.state).not.toBe('succeeded');
    });

    it('lets the job of a closing instance finish, and continues on another instance', async () => {
      const ended = Promise.withResolvers<void>();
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

    it.each(['client', 'cluster'] as const)('does not deadlock when a job closes its own %s object', async (what) => {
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

    it('runs each tick once if other instances use client.cron with the same name', async () => {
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
    it('is recorded as failed in the history, and is logged once', async () => {
      const client = await newClient();
      const job = newJob(() => Promise.reject(new Error('no luck\nat all')));
      await job.on(client);
      const [start] = await job.untilStarts(1);
      expect(await job.endOf(start)).toMatchObject({ state: 'failed', error: 'Error: no luck' });
      const slot = start.run.scheduledAt.toISOString();
      expect(logs(job.name).filter((message) => message.includes(slot))).toHaveLength(1);
    });

    it('is recorded as failed even if it is a plain node-cron task that throws a string', async () => {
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

    it('has its error recorded on the run that threw it, even if several runs end at the same time', async () => {
      const client = await newClient();
      const ended = Promise.withResolvers<void>();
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

    it('is not confused with an error in an event listener, after which the run counts as succeeded', async () => {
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
    it.each(['forbid', 'queue'] as const)('causes those ticks to be skipped with overlap: %s', async (overlap) => {
      const [first, second] = [await newClient(), await newClient()];
      const ended = Promise.withResolvers<void>();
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

    it('does not block those ticks with overlap: allow', async () => {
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

    it('delays each run until it is due by the cluster time', async () => {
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

  describe('the task options that it returns for node-cron', () => {
    it('can be combined with other node-cron options', async () => {
      const job = newJob();
      const { task } = await job.on(await newClient(), { task: { maxExecutions: 2 } });
      await until(() => task.getStatus() === 'destroyed');
      expect(job.starts).toHaveLength(2);
    });

    it('cancel a run that is about to start when their close() is called', async () => {
      const client = await newClient();
      const { name } = newJob();
      const cluster = await clusterCron(client, { name, timezone: 'UTC' });
      const requested = cluster.runCoordinator.shouldRun(`${name}:${new Date().toISOString()}`, Infinity);
      await cluster.close();
      expect(await requested).toBe(false);
      expect(await client.schedules.history(name)).toEqual([]);
    });

    it('prevent a second schedule with the same name on the client until their close() is called', async () => {
      const client = await newClient();
      const options = { name: newJob().name, timezone: 'UTC' };
      const cluster = await clusterCron(client, options);
      await expect(clusterCron(client, options)).rejects.toThrow('close that one first');
      await expect(client.cron(options.name, { rule: '* * * * *', timezone: 'UTC' }, () => undefined)).rejects.toThrow(
        'close that one first',
      );
      await cluster.close();
      await (await clusterCron(client, options)).close();
    });

    it('require a name and a timezone', async () => {
      const client = await newClient();
      await expect(clusterCron(client, { name: 'a' } as never)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
      await expect(clusterCron(client, { timezone: 'UTC' } as never)).rejects.toMatchObject({
        code: 'INVALID_ARGUMENT',
      });
    });

    it('log an error if a second task uses them', async () => {
      const client = await newClient();
      const job = newJob();
      const { cluster } = await job.on(client);
      job.tasks.push(imported.schedule('* * * * * *', () => undefined, cluster));
      await until(() => logs(job.name).length > 0);
      expect(logs(job.name)[0]).toContain('two tasks claim the same slot');
    });

    it('log an error for a task that is a file path instead of a function', async () => {
      const job = newJob();
      const cluster = await clusterCron(await newClient(), { name: job.name, timezone: 'UTC' });
      const file = fileURLToPath(import.meta.resolve('node-cron'));
      const task = imported.schedule('* * * * * *', file, cluster);
      job.tasks.push(task);
      await until(() => logs(job.name).length > 0);
      expect(logs(job.name)[0]).toContain('must be a function');
    });

    it('throw if a job started manually by task.execute() requests the details of its scheduled run', async () => {
      const job = newJob();
      const { task } = await job.on(await newClient());
      await expect(task.execute()).rejects.toThrow('is not a run that the cluster assigned');
    });
  });
});

describe('clusterCron during a loss of quorum', () => {
  it('retries until the cluster recovers, and then runs only the latest tick', async () => {
    const cluster = await startCluster({ members: 3 });
    const client = await cluster.connect('client');
    const { runCoordinator } = await clusterCron(client, { name: 'away', timezone: 'UTC' });
    const call = (): Promise<boolean> =>
      runCoordinator.shouldRun(`away:${new Date(cluster.now).toISOString()}`, Infinity);
    const first = call();
    // Once the client has a lease, its next request is the claim.
    while (client.stats().leases === 0) await advanceExactly(cluster, 0.1);
    for (const member of ['m1', 'm2']) cluster.kill(member);
    await cluster.advance(60_000);
    const second = call();
    await cluster.advance(60_000);
    for (const member of ['m1', 'm2']) cluster.restart(member);
    expect(await cluster.advanceUntil(Promise.all([first, second]))).toEqual([false, true]);
  });
});
