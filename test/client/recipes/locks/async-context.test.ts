/** Tests that async work which outlives the callback of `run` no longer counts as holding the lock. */
import { AsyncResource } from 'node:async_hooks';
import { expect, it } from 'vitest';
import { startCluster } from '../../fixture.ts';

it('async work started inside mutex.run counts as a reentrant caller only until the callback returns', async () => {
  const cluster = await startCluster();
  const client = await cluster.connect('client');
  const takeAgain = (): Promise<string> =>
    client
      .mutex('m')
      .run(() => 'taken')
      .catch(({ code }) => String(code));
  let later = takeAgain;
  const during = await client.mutex('m').run(() => {
    later = AsyncResource.bind(takeAgain);
    return takeAgain();
  });
  expect([during, await later()]).toEqual(['GRANT_OWNED', 'taken']);
});
