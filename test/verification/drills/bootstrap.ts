/** The drill for bootstrapping a new cluster. */
import assert from 'node:assert/strict';
import { setTimeout as delay } from 'node:timers/promises';
import { shuffled, streamOf } from '../../../testing/virtual/draws.ts';
import type { Drill } from './drill.ts';
import { clusterAt } from './membership.ts';

const ORDERS = [
  [0, 1, 2],
  [0, 2, 1],
  [1, 0, 2],
  [1, 2, 0],
  [2, 0, 1],
  [2, 1, 0],
] as const;
/** Number of start orders to try. The seed selects them. */
const ORDERS_TRIED = 3;
const GAP_MS = 500;
const LATE_MS = 10_000;

export const firstStart: Drill = {
  name: 'first-start',
  claim: 'pods bootstrap a single cluster in any start order, even if one starts late',
  isSmooth: true,
  async run(context) {
    const { set } = context;
    set.hold(0, 1, 2);
    await set.scale(3);
    for (const order of shuffled(streamOf(context.seed, 'orders'), ORDERS).slice(0, ORDERS_TRIED)) {
      for (const number of order) {
        await set.schedule(number);
        await delay(GAP_MS);
      }
      await set.untilReady();
      const clusters = await Promise.all(set.pods.map(clusterAt));
      assert.equal(new Set(clusters.map(({ text }) => text)).size, 1, `after the order ${order.join()}`);
      await set.lose(0, 1, 2);
      for (const number of order) await set.loseVolume(number);
    }
    await set.schedule(0, 2);
    await delay(LATE_MS);
    assert.deepEqual(
      set.pods.map(({ isReady, restarts }) => ({ isReady, restarts })),
      [0, 2].map(() => ({ isReady: false, restarts: 0 })),
      'two pods wait for the third one',
    );
    await set.schedule(1);
    await context.begin();
  },
};
