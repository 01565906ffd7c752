/** The first use of a group or a limit while a member is down. A leader of 0.11.0 must then still raise the feature level. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { FEATURES } from '../../../../server/node/options.ts';
import { startCluster } from '../../fixture.ts';

/** Starts three members with the floor of 0.11.0, so the cluster is at feature level 9. */
function startAtLevel9() {
  const floor = vi.spyOn(FEATURES, 'floor', 'get').mockReturnValue(9);
  onTestFinished(() => floor.mockRestore());
  return startCluster({ members: 3 });
}

it('at level 9, a consumer with globalConcurrency waits for a member that is down, and then runs the jobs', async () => {
  const cluster = await startAtLevel9();
  const [member] = cluster.members;
  await member.crash();
  await cluster.advance(5_000);
  const queue = (await cluster.connect('a')).queue<string>('mail');
  const events: unknown[] = [];
  queue.process((job) => events.push(job.value), { globalConcurrency: 1 }).catch((error) => events.push(error));
  await queue.add('first');
  await cluster.advance(60_000);
  expect(events).toEqual([]);
  await member.restart();
  await cluster.advance(30_000);
  expect(events).toEqual(['first']);
});

it('at level 9, the first job with a group is refused with a retryable error until that member is back', async () => {
  const cluster = await startAtLevel9();
  const [member] = cluster.members;
  await member.crash();
  await cluster.advance(5_000);
  const queue = (await cluster.connect('a')).queue<string>('mail');
  await expect(queue.add('first', { group: 'acme' })).rejects.toMatchObject({
    code: 'UNSUPPORTED',
    retryable: true,
    outcome: 'notApplied',
    message: expect.stringContaining('is not connected'),
  });
  await queue.add('plain');
  await member.restart();
  await cluster.advance(5_000);
  await queue.add('first', { group: 'acme' });
  expect(await queue.stats()).toMatchObject({ ready: 2 });
});

it('at level 9, a waiting consumer requeues due jobs for the others while it waits', async () => {
  const cluster = await startAtLevel9();
  await cluster.members[0]?.crash();
  await cluster.advance(5_000);
  const queue = (await cluster.connect('a')).queue<string>('mail');
  const started: string[] = [];
  void queue.process(() => undefined, { globalConcurrency: 1 });
  await cluster.advance(1_000);
  void queue.process((job) => started.push(job.value));
  await queue.add('delayed', { delay: 1_000 });
  await cluster.advance(10_000);
  expect(started).toEqual(['delayed']);
});

it('at the current floor, groups and a limit work while a member is down', async () => {
  const cluster = await startCluster({ members: 3 });
  await cluster.members[0]?.crash();
  await cluster.advance(5_000);
  const queue = (await cluster.connect('a')).queue<string>('mail');
  const started: string[] = [];
  void queue.process((job) => started.push(job.value), { globalConcurrency: 1 });
  await queue.add('first', { group: 'acme' });
  await cluster.advance(1_000);
  expect(started).toEqual(['first']);
});
