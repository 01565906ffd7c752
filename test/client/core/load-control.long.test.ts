/**
 * Runs one seeded workload with and without load shedding, on a cluster that has room, and compares each call.
 * QUORATE_SHEDDING_SEEDS sets the number of seeds.
 */
import { expect, it, onTestFinished, vi } from 'vitest';
import { LoadControl } from '../../../client/core/load-control.ts';
import type { Client } from '../../../client/index.ts';
import { between, pick, streamOf } from '../../../testing/virtual/draws.ts';
import { Bottleneck } from '../bottleneck.ts';
import { advanceExactly } from '../fixture-internals.ts';
import { startCluster } from '../fixture.ts';

const SEEDS = Number(process.env['QUORATE_SHEDDING_SEEDS'] ?? 20);
const TICK_MS = 20;
const PHASES = 5;
const CALLS: readonly ((client: Client, name: string, timeout: number) => Promise<unknown>)[] = [
  (client, _, timeout) => client.kv.put('key', '', { timeout }),
  (client, _, timeout) => client.kv.get('key', { timeout }),
  (client, _, timeout) => client.kv.get('key', { timeout, consistency: 'serializable' }),
  (client, name, timeout) => client.locks.request(name, { timeout }, () => undefined),
];

/** Returns the duration of each call, which is Infinity if it has failed. */
async function play(seed: number): Promise<readonly number[]> {
  const random = streamOf(seed, 'shedding');
  const cluster = await startCluster({ seed, members: seed % 3 === 0 ? 3 : 1, stallTimeout: Infinity });
  const link = new Bottleneck(cluster, pick(random, [2_000, 20_000]));
  const client = await link.connect('client');
  const durations: number[] = [];
  const draw = (timeout: number) => {
    const call = pick(random, CALLS);
    return (): void => {
      const [index, startedAt] = [durations.push(Infinity) - 1, cluster.now];
      call(client, String(index), timeout).then(
        () => (durations[index] = cluster.now - startedAt),
        () => undefined,
      );
    };
  };
  const steady = [draw(pick(random, [50, 100, 500])), draw(pick(random, [500, 1_000, 5_000]))];
  const perTick = pick(random, [0.3, 1, 2]);
  const serve = async (ms: number): Promise<void> => {
    for (let elapsed = 0; elapsed < ms; elapsed += TICK_MS) {
      for (const call of steady) for (let left = between(random, 0, 2 * perTick); left > 0.5; left -= 1) call();
      await advanceExactly(cluster, TICK_MS);
    }
  };
  const pause = async (targets: readonly Parameters<typeof cluster.pause>[0][], ms: number): Promise<void> => {
    for (const target of targets) cluster.pause(target);
    await serve(ms);
    for (const target of targets) cluster.resume(target);
  };
  const { leader } = cluster;
  const events = {
    'another round trip': () => (link.latencyMs = pick(random, [0, 20, 120, 120, 400])),
    async 'a slow reply'() {
      link.latencyMs += 300;
      await serve(TICK_MS);
      link.latencyMs -= 300;
    },
    'a stall of the client': () => pause(['client'], between(random, 50, 600)),
    'a stall or an election': () => pause([leader], pick(random, [100, 400, 1_500])),
    'a loss of the quorum': () =>
      pause(
        cluster.members.filter((member) => member !== leader),
        1_200,
      ),
    'a burst': () => Array.from({ length: pick(random, [30, 100, 300]) }).forEach(draw(pick(random, [1_000, 5_000]))),
  };
  await serve(200);
  events['another round trip']();
  for (let phase = 0; phase < PHASES; phase += 1) {
    await serve(between(random, 0, 800));
    await pick(random, Object.values(events))();
  }
  await serve(300);
  await advanceExactly(cluster, 5_100);
  return durations;
}

it.each(Array.from({ length: SEEDS }, (_, seed) => seed))('shedding harms no call with seed %i', async (seed) => {
  const drops = vi.spyOn(LoadControl.prototype, 'drops');
  onTestFinished(() => drops.mockRestore());
  const shed = await play(seed);
  const hasDropped = drops.mock.results.some(({ value }) => value === true);
  drops.mockReturnValue(false);
  // Runs are deterministic, and `drops` is the controller's only output. A run without a drop is also one without shedding.
  const plain = hasDropped ? await play(seed) : shed;
  const harmed = plain.flatMap((ms, call) =>
    (shed[call] ?? 0) > 1.25 * ms + 50 ? `${call}: ${ms} to ${shed[call]}` : [],
  );
  expect(plain.some(Number.isFinite)).toBe(true);
  expect(harmed.slice(0, 5).join(), `${harmed.length} of ${plain.length} calls`).toBe('');
});
