import { expect, it } from 'vitest';
import { RetryAfterError } from '../../../../client/index.ts';
import { campaign } from '../../../../client/integrations/nestjs/campaign.ts';
import { keepRunning } from '../../../../client/integrations/nestjs/keep-running.ts';
import { silentLogger } from '../../../../client/lib/logger.ts';
import { startWithClients } from '../../fixture.ts';

it.each([
  ['@LeaderOnly', campaign],
  ['@EveryInstance', keepRunning],
] as const)('a %s method waits as a RetryAfterError requests, and ends after Infinity', async (decorator, run) => {
  const { cluster, client } = await startWithClients();
  const startedAt: number[] = [];
  const call = (): never => {
    throw new RetryAfterError(startedAt.push(Math.round(cluster.now / 10_000)) === 1 ? 90_000 : Infinity);
  };
  const job = { decorator, name: 'indexer', method: 'Indexer.run', options: {}, call };
  const running = run(client, job as never, silentLogger, new AbortController().signal);
  await cluster.advanceUntil(running, { timeLimit: 200_000 });
  expect(startedAt).toEqual([0, 9]);
});
