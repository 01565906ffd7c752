/** Expiring locks in the timeline and the report of the test cluster. */
import { expect, it, onTestFinished } from 'vitest';
import { explore, testCluster } from '../../testing/index.ts';

it('the timeline shows an expiry, and no deadlock that it ends', async () => {
  const cluster = await testCluster({ members: 1 });
  onTestFinished(() => cluster.close());
  const [first, second] = [await cluster.connect('first'), await cluster.connect('second')];
  await first.mutex('a').acquire({ duration: 1_000 });
  await second.mutex('b').acquire();
  await cluster.advanceUntil(
    Promise.race([
      first
        .mutex('b')
        .acquire()
        .catch(() => undefined),
      second.mutex('a').acquire(),
    ]),
  );
  const lines = cluster.timeline.join('\n');
  expect(lines).toContain("first's lock mutex/a expires");
  expect(lines).not.toMatch(/loses|releases|deadlock/);
});

it('explore counts no expiry as a lost lock, and does not warn that none was lost', { tags: 'expensive' }, async () => {
  const { locksLost, warnings } = await explore({ seeds: 80, members: 1, faults: ['pauseClient'] }, async (cluster) => {
    cluster.spawn('a', (client) => client.mutex('m').tryAcquire({ duration: 200 }));
    await cluster.advance(1_000);
  });
  expect(locksLost).toBe(0);
  expect(warnings).not.toContainEqual(expect.stringContaining('no lock was lost'));
});
