/** A worker that gives an item up, or restarts it, never shares that item with its next owner. */
import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { type WorkItem, workSet } from '../../../../../client/index.ts';
import { startCluster, waitFor } from '../../../fixture.ts';

interface Run {
  readonly worker: string;
  readonly item: WorkItem<number>;
  /** Lets the callback return. Until then, it ignores its signals. */
  readonly finish: () => void;
}

/** Starts the worker `a`, which runs all `keys`. Its lease outlasts the time for which a test isolates it. */
async function startWorker(keys: readonly string[]) {
  const cluster = await startCluster();
  const operator = await cluster.connect('operator');
  const runs: Run[] = [];
  const join = async (worker: string) => {
    const client = await cluster.connect(worker);
    const stopping = new AbortController();
    void workSet(client, 'sync', { prefix: 'tenants/', value: z.number() }).run(
      (item) => new Promise<void>((finish) => void runs.push({ worker, item, finish })),
      { ttl: 60_000, signal: stopping.signal },
    );
    await cluster.advance(500);
    return { client, stopping };
  };
  const untilRun = async (matches: (run: Run) => boolean): Promise<Run> => {
    await waitFor(cluster, () => runs.some(matches));
    return runs.find(matches) as Run;
  };
  for (const key of keys) await operator.kv.put(`tenants/${key}`, '1');
  return { cluster, operator, runs, join, untilRun, a: await join('a') };
}

describe('a stopping worker', () => {
  it('no longer holds an item that it has released before its other callbacks returned', async () => {
    const { a, join, untilRun } = await startWorker(['quick', 'slow']);
    const quick = await untilRun(({ item }) => item.key === 'quick');
    const slow = await untilRun(({ item }) => item.key === 'slow');
    a.stopping.abort();
    quick.finish();
    await join('b');
    const next = await untilRun(({ worker }) => worker === 'b');
    expect(next.item.key).toBe('quick');
    expect(() => quick.item.assertHeld()).toThrow('GRANT_LOST');
    slow.item.assertHeld();
  });
});

describe('a write that arrives after an operator has released the item', () => {
  /** Lets the stopping callback of `a` return in an outage, during which `b` gets the item. Checks that `b` keeps it. */
  async function expectNextOwnerUndisturbed(setup: Awaited<ReturnType<typeof startWorker>>): Promise<void> {
    const { cluster, operator, runs, a, untilRun } = setup;
    const stopped = await untilRun(({ item }) => item.stopSignal.aborted);
    const ownerKey = `work-sets/sync/owners/${stopped.item.key}`;
    const heal = cluster.isolate(a.client);
    stopped.finish();
    await cluster.advance(100);
    await operator.kv.delete(ownerKey);
    const next = await untilRun(({ worker }) => worker === 'b');
    heal();
    await cluster.advance(15_000);
    expect((await operator.kv.get(ownerKey))?.modRevision).toBe(next.item.token);
    expect(runs.at(-1)).toBe(next);
    next.item.assertHeld();
  }

  it('does not release the item of the next owner at the end of a handover', async () => {
    const setup = await startWorker(['one', 'two']);
    await setup.join('b');
    await expectNextOwnerUndisturbed(setup);
  });

  it('does not take the item from the next owner to restart it with a new value', async () => {
    const setup = await startWorker(['one']);
    await setup.join('b');
    await setup.operator.kv.put('tenants/one', '2');
    await expectNextOwnerUndisturbed(setup);
  });
});
