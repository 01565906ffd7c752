/** Transactions of a schedule that arrive after the schedule or its jobs have changed. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { z } from 'zod';
import { Txn } from '../../../../client/api/txn.ts';
import type { Client, Job } from '../../../../client/index.ts';
import { QueueStore } from '../../../../client/recipes/queue/queue-store.ts';
import { startWithClients } from '../../fixture.ts';

const queueOf = (client: Client) => client.queue('reports', { value: z.string() });

/** Delays the transaction that adds the job of the first due time, at 10 s, until `deliver`. */
async function startWithDelayedJob() {
  const { cluster, client, other } = await startWithClients();
  const queue = queueOf(other);
  await queue.schedule('acme', { every: 10_000 }, 'a');
  const delivery = Promise.withResolvers<void>();
  const commit = Reflect.get(Txn.prototype, 'commit');
  const adds = vi.spyOn(QueueStore.prototype, 'add');
  const commits = vi.spyOn(Txn.prototype, 'commit').mockImplementation(function (this: Txn, options) {
    if (adds.mock.calls.length === 0) return commit.call(this, options);
    commits.mockRestore();
    // A request in the network is beyond the reach of its signal.
    return delivery.promise.then(() => commit.call(this));
  });
  onTestFinished(() => void vi.restoreAllMocks());
  const started: string[] = [];
  const run = (job: Job<string>) => started.push(`${job.value}@${Number(job.scheduledAt) / 1_000}`);
  const stop = new AbortController();
  void queueOf(client).process(run, { signal: stop.signal });
  await cluster.advance(11_000);
  expect([adds.mock.calls.length, started]).toEqual([1, []]);
  const deliver = (): Promise<void> => (delivery.resolve(), cluster.advance(1_000));
  return { cluster, queue, run, started, stop, deliver };
}

it('a delayed transaction adds no second job for a due time whose job has completed', async () => {
  const { cluster, queue, run, started, stop, deliver } = await startWithDelayedJob();
  stop.abort();
  void queue.process(run);
  await cluster.advance(1_000);
  expect(started).toEqual(['a@10']);
  await deliver();
  expect(started).toEqual(['a@10']);
});

it('a delayed transaction adds no job beside a triggered one', async () => {
  const { cluster, queue, stop, deliver } = await startWithDelayedJob();
  stop.abort();
  await cluster.advance(1_000);
  await queue.trigger('acme');
  await deliver();
  expect(await queue.stats()).toMatchObject({ ready: 1, active: 0 });
});

it('a delayed transaction does not undo an edit, and the due time gets the new value', async () => {
  const { queue, started, deliver } = await startWithDelayedJob();
  await queue.schedule('acme', { every: 10_000 }, 'b');
  await deliver();
  expect(started).toEqual(['b@10']);
});

it('a delayed transaction does not undo unschedule', async () => {
  const { queue, started, deliver } = await startWithDelayedJob();
  await queue.unschedule('acme');
  await deliver();
  expect([started, (await queue.schedules().next()).done]).toEqual([[], true]);
});
