/** Tests schedules end to end: real processes, the real `node-cron` and a three-member cluster. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { describe, expect, it, type TestContext } from 'vitest';
import { connect } from '../../../../client/index.ts';
import { until } from '../../../harness/cluster.ts';
import { requirePeer, useMembers } from '../../../harness/etcd.ts';
import { isNightly } from '../../../harness/seed.ts';
import { type InstanceOptions, InstanceProcess, runsOf } from './instance-process.ts';

const SECONDS = isNightly ? 120 : 20;
const STOPPED_MS = isNightly ? 15_000 : 5_000;
const DOWN_MS = isNightly ? 600_000 : 0;
/** How long to wait for the next run, generous enough for a busy machine. */
const TIMEOUT_MS = 60_000;
/** The allowed gap between runs: an instance that dies during a run blocks later runs until its lease expires. */
const GAP_SECONDS = 10;
const SHARE = 0.85;

describe.runIf(requirePeer('quorate')).concurrent('cron instances in separate processes', () => {
  const cluster = useMembers('quorate', 3);

  /** Starts one instance for each of `names`, and kills the instances when the test ends. */
  const start = async (
    { onTestFinished }: TestContext,
    schedule: Pick<InstanceOptions, 'product' | 'name' | 'rule'>,
    names: readonly string[],
  ): Promise<readonly InstanceProcess[]> => {
    const folder = await mkdtemp(join(tmpdir(), 'quorate-cron-'));
    const options = { ...schedule, endpoints: cluster().endpoints, folder };
    const instances = await Promise.all(names.map((by) => InstanceProcess.start(by, options)));
    onTestFinished(async () => {
      for (const { process } of instances) process.signal('SIGKILL');
      await Promise.all(instances.map(({ process }) => process.exited));
      await rm(folder, { recursive: true });
    });
    return instances;
  };

  /** Returns the instance that has just run, before its next run starts. */
  const runner = async (instances: readonly InstanceProcess[]): Promise<InstanceProcess> => {
    const { length } = runsOf(instances);
    const last = await until('the next run', TIMEOUT_MS, async () => runsOf(instances).slice(length).at(-1));
    await delay(500);
    const instance = instances.find(({ by }) => by === last.by);
    if (instance === undefined) throw new Error(`${last.by} is no instance`);
    return instance;
  };

  it.for(['clusterCron', 'client.cron'] as const)(
    'run each tick at most once and in order under SIGKILL and SIGSTOP: %s',
    async (product, context) => {
      const instances = await start(context, { product, name: product, rule: '* * * * * *' }, ['a', 'b', 'c', 'd']);
      await runner(instances);
      const beganAt = Date.now();
      await delay((SECONDS * 1_000) / 4);
      const killed = await runner(instances);
      killed.process.signal('SIGKILL');
      await delay((SECONDS * 1_000) / 4);
      const stopped = await runner(instances);
      stopped.process.signal('SIGSTOP');
      await delay(STOPPED_MS);
      stopped.process.signal('SIGCONT');
      await delay(Math.max(0, beganAt + SECONDS * 1_000 - Date.now()));
      const seconds = (Date.now() - beganAt) / 1_000;
      const runs = runsOf(instances);
      expect(stopped).not.toBe(killed);
      const slots = runs.map(({ slot }) => slot);
      expect(slots).toEqual([...new Set(slots)].sort((a, b) => a - b));
      expect(new Set(runs.map(({ token }) => token)).size).toBe(runs.length);
      for (const { slot, startedAt } of runs) expect(startedAt).toBeGreaterThanOrEqual(slot);
      const { length } = runs.filter(({ startedAt }) => startedAt >= beganAt);
      console.log(`${product}: ${length} runs in ${seconds.toFixed(1)} s, by ${runs.map(({ by }) => by).join('')}`);
      // The number of runs is meaningless on a busy machine. `runner` has already seen three times that runs continue.
      if (isNightly) expect(length).toBeGreaterThanOrEqual(seconds * SHARE - GAP_SECONDS);
    },
  );

  it('catch up with one run for the ticks that were missed while all were down', async (context) => {
    const name = 'missed';
    const client = await connect(cluster().endpoints, { connectTimeout: TIMEOUT_MS });
    const next = Math.ceil(Date.now() / 1_000) + 2;
    const [first = 0, ...missed] = [next, next + 5, next + 6, next + 7].map((second) => second * 1_000);
    const rule = `${[first, ...missed].map((slot) => new Date(slot).getUTCSeconds()).join(',')} * * * * *`;
    const ran = Promise.withResolvers<void>();
    await client.cron(name, { rule, timezone: 'UTC', missed: 'once' }, () => ran.resolve());
    await ran.promise;
    await client.close();
    await delay((missed.at(-1) ?? 0) + DOWN_MS - Date.now());
    const instances = await start(context, { product: 'client.cron', name, rule }, ['a', 'b', 'c']);
    await until('the late run', TIMEOUT_MS, async () => runsOf(instances)[0]);
    // Any duplicate run would have started within this time.
    await delay(2_000);
    expect(runsOf(instances).map(({ slot }) => slot)).toEqual([(missed.at(-1) ?? 0) + DOWN_MS]);
  });
});
