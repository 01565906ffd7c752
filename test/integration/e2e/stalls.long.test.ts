/**
 * Tests that a leader under heavy client load keeps its leadership and serves small reads promptly. Runs only in `npm
 * run test:nightly`, because it needs an idle machine.
 */
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { RemoteProcess } from '../../harness/remote-process.ts';
import { withCluster } from '../../harness/cluster.ts';
import { needsNightly } from '../../harness/requirements.ts';
import { percentile } from './figures.ts';
import type { LoadRequest } from './loads.ts';
import type { PingerRequest } from './pinger.ts';

const LOADS = [
  'no load',
  '40,000 concurrent puts',
  'unread responses of 20 MB',
  'values of 1 MiB',
  'deleting and compacting 100,000 keys',
] as const satisfies readonly LoadRequest['kind'][];
const LOAD_MS = 10_000;
/** The p99.9 rests on a few samples, and varies by this factor between two runs of either program. */
const RATIO_MAX = 2;

/** Returns the p99.9 latency of small reads under each load, in ms: the worse of two runs. */
async function delaysOf(program: 'etcd 3.4' | 'quorate'): Promise<readonly number[]> {
  const delays: number[] = [];
  await withCluster({ program }, async (cluster) => {
    const { leader, term } = await cluster.untilSettled();
    const { endpoint } = leader.spec;
    const pinger = new RemoteProcess<PingerRequest>(join(import.meta.dirname, 'pinger.ts'));
    const loader = new RemoteProcess<LoadRequest>(join(import.meta.dirname, 'loads.ts'));
    const delayBeside = async (kind: LoadRequest['kind']): Promise<number> => {
      await pinger.call({ kind: 'start', endpoint });
      await loader.call({ kind, endpoint, ms: LOAD_MS });
      return percentile(await pinger.call<readonly number[]>({ kind: 'stop' }), 0.999);
    };
    for (const load of LOADS) {
      // A newly started process is slower for a few seconds, so report the two runs separately.
      const first = await delayBeside(load);
      const delay = await delayBeside(load);
      console.log(`${program}, ${load}: p99.9 ${delay.toFixed(1)} ms, first run ${first.toFixed(1)} ms`);
      delays.push(Math.max(first, delay));
    }
    pinger.end();
    loader.end();
    expect((await cluster.untilSettled()).term).toBe(term);
  });
  return delays;
}

it.runIf(needsNightly())(
  `under each tested load, the p99.9 latency of small reads is at most ${RATIO_MAX} times that of etcd, and no election starts`,
  async () => {
    const etcd = await delaysOf('etcd 3.4');
    const quorate = await delaysOf('quorate');
    const ratios = LOADS.map((load, index) => ({ load, ratio: (quorate[index] ?? Infinity) / (etcd[index] ?? 0) }));
    console.table(ratios);
    expect(ratios.filter(({ ratio }) => ratio > RATIO_MAX)).toEqual([]);
  },
);
