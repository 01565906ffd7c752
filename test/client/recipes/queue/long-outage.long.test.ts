import { expect, it } from 'vitest';
import { startWithClients } from '../../fixture.ts';

const HOUR = 3_600_000;

it('with default options, a group continues in order within an hour after its dependency was down for a day', async () => {
  const { cluster, client } = await startWithClients({ members: 1 });
  const queue = client.queue<string>('webhooks');
  const events = ['created', 'paid', 'shipped'];
  for (const event of events) await queue.add(event, { group: 'acme' });
  const upAt = cluster.now + 24 * HOUR;
  const delivered: string[] = [];
  void queue.process(({ value }) => {
    if (cluster.now < upAt) throw new Error('connection refused');
    delivered.push(value);
  });
  await cluster.advance(25 * HOUR);
  expect([delivered, await queue.stats()]).toMatchObject([events, { ready: 0, delayed: 0, dead: 0 }]);
});
