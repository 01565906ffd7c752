/** Tests that the test cluster leaves a test's signal listeners, stubs and loggers intact. */
import { describe, expect, it, onTestFinished } from 'vitest';
import { silentLogger } from '../../../client/lib/logger.ts';
import { deploy } from '../../../testing/index.ts';
import { startCluster } from '../../client/fixture.ts';
import { finish, OPTIONS } from '../instance-fixture.ts';

describe("an instance's SIGTERM listener", () => {
  it('receives process.emit until the test removes it', async () => {
    // The harness ends the worker on SIGTERM.
    const ofHarness = process.listeners('SIGTERM');
    process.removeAllListeners('SIGTERM');
    onTestFinished(() => ofHarness.forEach((listener) => process.once('SIGTERM', listener)));
    const cluster = await startCluster(OPTIONS);
    let calls = 0;
    const listener = () => (calls += 1);
    await finish(cluster, 'a', () => process.on('SIGTERM', listener).emit('SIGTERM'));
    process.emit('SIGTERM');
    process.off('SIGTERM', listener).emit('SIGTERM');
    deploy(cluster, 'a');
    expect(calls).toBe(2);
  });

  it('is removed by a kill and by close, and does not count toward the listener limit', async () => {
    const [count, limit] = [process.listenerCount('SIGTERM'), process.getMaxListeners()];
    const added = () => [process.listenerCount('SIGTERM') - count, process.getMaxListeners() - limit];
    const cluster = await startCluster(OPTIONS);
    for (const name of ['a', 'b']) await finish(cluster, name, () => process.once('SIGTERM', () => undefined));
    cluster.kill('a');
    expect(added()).toEqual([1, 1]);
    await cluster.close();
    expect(added()).toEqual([0, 0]);
  });

  it.each(['on', 'once'] as const)('from %s runs once per deploy, although instances share it', async (method) => {
    const cluster = await startCluster(OPTIONS);
    let calls = 0;
    const listener = () => (calls += 1);
    for (const name of ['a', 'b']) await finish(cluster, name, () => process[method]('SIGTERM', listener));
    await finish(cluster, 'c', () => process[method]('SIGTERM', listener).off('SIGTERM', listener));
    expect(['c', 'b', 'a'].map((name) => (deploy(cluster, name), calls))).toEqual([0, 1, 2]);
  });

  it('is neither counted nor removed by another instance', async () => {
    const cluster = await startCluster(OPTIONS);
    const count = process.listenerCount('SIGTERM');
    const stopped: string[] = [];
    const listen = (name: string) => process.on('SIGTERM', () => stopped.push(name));
    await finish(cluster, 'a', () => listen('a'));
    const counted = await finish(cluster, 'b', () =>
      listen('b').removeAllListeners('SIGTERM').listenerCount('SIGTERM'),
    );
    for (const name of ['a', 'b']) deploy(cluster, name);
    expect([counted, stopped]).toEqual([count, ['a']]);
  });
});

it('a stub of process.exit receives the calls of an instance, except during a deploy', async () => {
  const original: unknown = Reflect.get(process, 'exit');
  const codes: number[] = [];
  Reflect.set(process, 'exit', (code: number) => codes.push(code));
  onTestFinished(() => void Reflect.set(process, 'exit', original));
  const cluster = await startCluster(OPTIONS);
  cluster.spawn('a', () => process.on('SIGTERM', () => process.exit(0)).exit(3));
  await cluster.advance(500);
  deploy(cluster, 'a');
  expect([codes, cluster.timeline.at(-1)]).toEqual([[3], expect.stringContaining('a exits')]);
});

it('the bound process.exit that Vitest installs after the first file of a worker is no stub', async () => {
  const original: unknown = Reflect.get(process, 'exit');
  const codes: number[] = [];
  const exit = (code: number) => codes.push(code);
  Reflect.set(process, 'exit', exit.bind(process));
  onTestFinished(() => void Reflect.set(process, 'exit', original));
  const cluster = await startCluster(OPTIONS);
  cluster.spawn('a', () => process.exit(3));
  await cluster.advance(500);
  expect([codes, cluster.timeline.at(-1)]).toEqual([[], expect.stringContaining('a exits')]);
});

it('a frozen logger receives the warnings of a client, and an incomplete one is refused', async () => {
  const cluster = await startCluster();
  const logger = Object.freeze({
    ...silentLogger,
    lines: [] as string[],
    warn(message: string) {
      this.lines.push(message);
    },
  });
  const client = await cluster.connect('a', { logger });
  const schedule = await client.cron('c', { rule: '0 3 * * *', timezone: 'UTC' }, () => undefined);
  await cluster.advanceUntil(schedule.close({ colour: 'red' } as object));
  expect(logger.lines).toEqual([expect.stringContaining('colour')]);
  await expect(cluster.connect('b', { logger: {} as never })).rejects.toThrow('logger has no method debug');
});
