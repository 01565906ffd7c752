/** Applications record seeds in their tests, so a change of the SDK's timing must not change the results of seeds. */
import { createRequire } from 'node:module';
import { expect, it } from 'vitest';
import * as sdk from '../../client/index.js';
import { failureOf } from './instance-fixture.js';

const [retriedPayment] = createRequire(import.meta.url)('./failover-services.cjs')(sdk);

it('explore finds a bug after a timeout with the recorded seed and fault', async () => {
  const options = { seeds: 20, virtualGlobals: true };
  const { seed, faults } = await failureOf(options, (cluster) => retriedPayment.scenario(cluster, false));
  const at = { client: 'shop', event: 'reply', count: 2 };
  expect([seed, faults]).toEqual([2, [{ kind: 'dropReply', targets: ['shop'], duration: 10_469, at }]]);
});
