/** Tests the options that keep background work running: `restart` of a leader, and `jobTimeout` of a schedule. */
import { describe, expect, it } from 'vitest';
import type { CronRun, Term } from '../../../client/index.ts';
import { clusterCron } from '../../../client/cron-index.ts';
import { aborted, errorOf, never, startWithClients, waitFor } from '../fixture.ts';
import { changeAlarm } from '../fixture-internals.ts';

async function setUp() {
  const { cluster, other, sleep } = await startWithClients();
  const logged: string[] = [];
  const log = (message: string): void => void logged.push(message);
  const client = await cluster.connect('logging', {
    namespace: 'app/',
    logger: { debug() {}, info() {}, warn: log, error: log },
  });
  return { cluster, client, other, sleep, logged };
}
const fail = (): Promise<never> => Promise.reject(new Error('no database'));

describe('lead with restart', () => {
  const restart = true;

  it('logs each error, and backs off from 1 s to 30 s until a term has lasted', async () => {
    const { cluster, client, sleep, logged } = await setUp();
    const starts: number[] = [];
    const body = async (): Promise<string> => {
      if (starts.push(cluster.now) === 7) await sleep(31_000);
      return starts.length === 8 ? 'done' : fail();
    };
    const leading = client.election('e').lead(body, { restart });
    expect(await cluster.advanceUntil(leading, { timeLimit: 120_000 })).toBe('done');
    const seconds = starts.slice(1).map((at, place) => Math.round((at - (starts[place] ?? 0)) / 1_000));
    expect(seconds).toEqual([1, 2, 4, 8, 16, 30, 32]);
    expect(logged).toEqual(Array(7).fill(expect.stringMatching(/election\/e".* ms: no database/)));
  });

  it('stops the background work of a failed term before another candidate leads', async () => {
    const { cluster, client, other, sleep } = await setUp();
    const terms: Term[] = [];
    const body = (term: Term) => terms.push(term) === 1 && sleep(1_000).then(fail);
    const leading = client.election('e').lead(body, { restart });
    await waitFor(cluster, () => terms.length > 0);
    const seen = other.election('e').lead(() => terms.map(({ stopSignal }) => stopSignal.aborted));
    expect(await cluster.advanceUntil(Promise.all([seen, leading]))).toEqual([[true], false]);
  });

  it('waits for a callback that has overrun its term', async () => {
    const { cluster, client, sleep, logged } = await setUp();
    const events: string[] = [];
    const body = async () => events.push('start') === 1 && sleep(40_000).then(() => events.push('end'));
    const leading = client.election('e').lead(body, { restart });
    await cluster.advance(500);
    cluster.isolate(client);
    await cluster.advance(20_000);
    cluster.heal();
    await cluster.advanceUntil(leading);
    expect(events).toEqual(['start', 'end', 'start']);
    expect(logged).toContainEqual(expect.stringContaining('TERM_OVERRUN'));
  });

  it('continues after a NOSPACE alarm has refused its writes', async () => {
    const { cluster, client, logged } = await setUp();
    await changeAlarm(cluster, 'ACTIVATE', 'NOSPACE');
    const leading = client.election('e').lead(() => client.kv.put('k', 'v'), { restart });
    await cluster.advance(10_000);
    expect(logged).toEqual(Array(4).fill(expect.stringContaining('NO_SPACE')));
    await changeAlarm(cluster, 'DEACTIVATE', 'NOSPACE');
    await cluster.advanceUntil(leading);
    expect((await client.kv.get('k'))?.text()).toBe('v');
  });

  it.each(['CLOSED', 'CANCELED'])('ends its backoff at once with %s', async (code) => {
    const { cluster, client } = await setUp();
    const stop = new AbortController();
    const leading = client.election('e').lead(fail, { restart, signal: stop.signal });
    await cluster.advance(8_000);
    void (code === 'CLOSED' ? client.close() : stop.abort());
    await expect(cluster.advanceUntil(leading, { timeLimit: 100 })).rejects.toMatchObject({ code, outcome: 'unknown' });
  });

  it('rejects a wrong option and a campaign that times out', async () => {
    const { cluster, client, other } = await setUp();
    await other.election('e').campaign();
    const lead = (options: object) => cluster.advanceUntil(client.election('e').lead(fail, { restart, ...options }));
    await expect(lead({ ttl: -1 })).rejects.toThrow('INVALID_ARGUMENT');
    await expect(lead({ timeout: 1_000 })).rejects.toThrow('DEADLINE_EXCEEDED');
  });

  it('rejects if the campaign after a failed term times out', async () => {
    const { cluster, client, other, sleep, logged } = await setUp();
    const errors: unknown[] = [];
    const leading = client.election('e').lead(() => sleep(1_000).then(fail), { restart, timeout: 2_000 });
    leading.catch((error: unknown) => errors.push(error));
    await cluster.advance(500);
    await cluster.advanceUntil(other.election('e').campaign());
    await cluster.advance(5_000);
    expect(errors).toMatchObject([{ code: 'DEADLINE_EXCEEDED' }]);
    expect(logged).toEqual([expect.stringContaining('no database')]);
  });

  it.each(['its signal', 'close'])('reports an overrun and no restart after a stop by %s', async (cause) => {
    const { cluster, client, logged } = await setUp();
    const stop = new AbortController();
    const options = { restart, signal: stop.signal, forceResign: true, stopTimeout: 100 };
    const leading = client.election('e').lead(never, options);
    await cluster.advance(500);
    void (cause === 'close' ? client.close() : stop.abort());
    expect(await errorOf(cluster, leading)).toMatchObject({ code: 'TERM_OVERRUN' });
    expect(logged.join()).not.toContain('campaigns again');
  });

  it('rejects a value that is no boolean', async () => {
    const { client } = await setUp();
    const leading = client.election('e').lead(fail, { restart: 'always' as never });
    await expect(leading).rejects.toThrow(/^INVALID_ARGUMENT.*restart .*always/);
  });
});

describe('a schedule with jobTimeout', () => {
  const OPTIONS = { rule: '5 * * * * *', timezone: 'UTC', jobTimeout: 8_000 };

  it.each([
    { retries: 0, attempts: [1, 1], first: { state: 'failed', error: expect.stringContaining('jobTimeout of 8000') } },
    { retries: 1, attempts: [1, 2, 1], first: { state: 'succeeded' } },
  ])('ends a hung run, and continues with $retries retries', async ({ retries, attempts, first }) => {
    const { cluster, client } = await setUp();
    const runs: CronRun[] = [];
    await client.cron('c', { ...OPTIONS, retries }, (run) => runs.push(run) === 1 && never());
    await cluster.advance(80_000);
    expect(runs.map(({ attempt }) => attempt)).toEqual(attempts);
    expect(await client.schedules.history('c')).toMatchObject([{ state: 'succeeded' }, first]);
    expect(() => runs[0]?.assertHeld()).toThrow('GRANT_LOST');
    await cluster.advanceUntil(client.close(), { timeLimit: 1_000 });
  });

  it('records no success if the job returns because of the timeout', async () => {
    const { cluster, client } = await setUp();
    await client.cron('c', OPTIONS, ({ signal }) => aborted(signal));
    await cluster.advance(20_000);
    const error = expect.stringContaining('jobTimeout');
    expect(await client.schedules.history('c')).toMatchObject([{ state: 'failed', error }]);
  });

  it('logs an error that follows the timeout', async () => {
    const { cluster, client, sleep, logged } = await setUp();
    await client.cron('c', OPTIONS, () => sleep(10_000).then(fail));
    await cluster.advance(20_000);
    expect(logged.at(-1)).toMatch(/ended run .* no database/);
  });

  it('does not count an outage with outageGrace', async () => {
    const { cluster, client, sleep } = await setUp();
    const job = () => sleep(3_000).then(() => client.kv.get('k', { timeout: 60_000 }));
    await client.cron('c', { ...OPTIONS, outageGrace: 60_000 }, job);
    await cluster.advance(6_500);
    cluster.kill('m1');
    await cluster.advance(20_000);
    await cluster.recover();
    await cluster.advance(15_000);
    expect(await client.schedules.history('c')).toMatchObject([{ state: 'succeeded' }]);
  });

  it('does not count several outages that together exceed one TTL and grace period', async () => {
    const { cluster, client } = await setUp();
    const runs: CronRun[] = [];
    const options = { ...OPTIONS, jobTimeout: 30_000, ttl: 5_000, outageGrace: 15_000 };
    await client.cron('c', options, (run) => runs.push(run) === 1 && never());
    await waitFor(cluster, () => runs.length === 1);
    for (let outage = 0; outage < 3; outage += 1) {
      cluster.kill('m1');
      await cluster.advance(12_000);
      await cluster.recover();
      await cluster.advance(5_000);
    }
    await cluster.advance(10_000);
    expect(runs[0]?.signal.aborted).toBe(false);
    await cluster.advance(20_000);
    expect(runs[0]?.signal.reason?.message).toContain('jobTimeout');
  });

  it('also ends a task of node-cron', async () => {
    const { cluster, client } = await setUp();
    const { runCoordinator } = await clusterCron(client, { name: 'c', timezone: 'UTC', jobTimeout: 8_000 });
    const start = Math.ceil(client.clock.wallTime() / 1_000) * 1_000;
    for (const slot of [start, start + 20_000])
      expect(await cluster.advanceUntil(runCoordinator.shouldRun(new Date(slot).toISOString(), Infinity))).toBe(true);
    expect(await client.schedules.history('c')).toMatchObject([{ state: 'running' }, { state: 'failed' }]);
  });

  it('rejects an invalid value', async () => {
    const { client } = await setUp();
    await expect(client.cron('c', { ...OPTIONS, jobTimeout: -1 }, never)).rejects.toThrow(/jobTimeout .*-1/);
  });
});

it('sends no report of a term in a test cluster, where it would use up a planned fault', async () => {
  const { cluster, client } = await setUp();
  for (let term = 0; term < 2; term += 1) await client.election('e').lead(() => undefined);
  cluster.dropNextReply(client, { isolateFor: 8_000 });
  await cluster.advance(4_000);
  const error = await cluster.advanceUntil(client.kv.put('k', 'v').catch((thrown: unknown) => thrown));
  expect(error).toMatchObject({ outcome: 'unknown' });
});
