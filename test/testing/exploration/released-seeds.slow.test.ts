/** Applications record seeds in their tests, so a change of the SDK's timing must not change the results of seeds. */
import { createRequire } from 'node:module';
import { expect, it } from 'vitest';
import { z } from 'zod';
import * as sdk from '../../../client/index.ts';
import { failureOf } from '../instance-fixture.ts';

const [retriedPayment] = createRequire(import.meta.url)('./failover-services.cjs')(sdk);

it('explore finds a bug after a timeout with the recorded seed and fault', async () => {
  const options = { seeds: 20, virtualGlobals: true };
  const { seed, faults } = await failureOf(options, (cluster) => retriedPayment.scenario(cluster, false));
  const at = { client: 'shop', event: 'reply', count: 2 };
  expect([seed, faults]).toEqual([2, [{ kind: 'dropReply', targets: ['shop'], duration: 10_469, at }]]);
});

it("a config's cleanup of its copy does not shift the events of a replay", async () => {
  const at = { client: 'a', event: 'request', count: 3 } as const;
  const replay = [{ kind: 'killClient', targets: ['a'], duration: 600_000, at }] as const;
  const { timeline } = await failureOf({ seeds: 1, replay }, async (cluster) => {
    cluster.spawn('a', async (client) => {
      await client.config('absent', z.number(), { default: 0 });
      await client.kv.get('first');
      await client.kv.put('k', '');
    });
    await cluster.advance(2_000);
    throw new Error('shows the timeline');
  });
  expect(timeline.join('\n')).toContain('a is about to send a put');
});
