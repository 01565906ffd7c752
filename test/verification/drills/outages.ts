/** Drills in which pods go down but keep their volumes. */
import assert from 'node:assert/strict';
import { setTimeout as delay } from 'node:timers/promises';
import { until } from '../../harness/cluster.ts';
import type { Drill } from './drill.ts';

const TIMEOUT_MS = 60_000;
const SERVE_MS_MAX = 5_000;

export const newAddresses: Drill = {
  name: 'new-addresses',
  claim: 'all pods are killed and come back with new addresses: they serve within 5 s',
  isSmooth: false,
  async run(context) {
    const { set } = context;
    const load = await context.begin();
    await set.lose(0, 1, 2);
    await set.schedule(0, 1, 2);
    const started = async (): Promise<true | undefined> => {
      const answers = await Promise.all(set.pods.map(({ client }) => client.status().catch(() => undefined)));
      return answers.filter((answer) => answer !== undefined).length > 1 ? true : undefined;
    };
    await until('a majority to start', TIMEOUT_MS, started);
    const startMs = performance.now();
    await until('an answer', TIMEOUT_MS, () =>
      Promise.any(set.pods.map(({ client }) => client.range({ key: 'any' }, SERVE_MS_MAX))).catch(() => undefined),
    );
    const tookMs = performance.now() - startMs;
    console.log(`  served ${(tookMs / 1_000).toFixed(2)} s after a majority had started`);
    assert.ok(tookMs < SERVE_MS_MAX, `it took ${tookMs.toFixed(0)} ms`);
    await load.untilWritten();
  },
};

export const noMajority: Drill = {
  name: 'no-majority',
  claim: 'without a majority no probe restarts a pod, and service resumes by itself',
  isSmooth: false,
  async run(context, { silenceMs }) {
    const { set } = context;
    const load = await context.begin();
    await set.lose(1, 2);
    await delay(silenceMs);
    const { isReady, restarts } = set.pod(0);
    assert.deepEqual({ isReady, restarts }, { isReady: false, restarts: 0 });
    await set.schedule(1);
    await load.untilWritten();
    assert.equal(set.pod(0).restarts, 0);
    await set.schedule(2);
  },
};
