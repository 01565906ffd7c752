/** Programs in which the shared transactions of `add` must not be visible. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { channel } from 'node:diagnostics_channel';
import { describe, expect, it, onTestFinished } from 'vitest';
import { startWithClients } from '../../fixture.ts';

describe('concurrent calls of add', () => {
  it.each([{}, { group: 'acme' }])('get their results although the client closes: %j', async (options) => {
    const { cluster, client, other } = await startWithClients();
    const queue = client.queue<number>('jobs', { maxDepth: 50 });
    const adds = Array.from({ length: 51 }, (_, value) => queue.add(value, options));
    const results = Promise.all(
      adds.map((add) =>
        add.then(
          ({ added }) => added,
          ({ code }) => code,
        ),
      ),
    );
    await cluster.advanceUntil(client.close());
    expect(await results).toEqual([...Array(50).fill(true), 'QUEUE_FULL']);
    expect(await other.queue('jobs').stats()).toMatchObject({ ready: 50 });
  });

  it('each have a request in the trace of their caller', async () => {
    const { client } = await startWithClients();
    const queue = client.queue<number>('jobs');
    await queue.add(0);
    const context = new AsyncLocalStorage<number>();
    const traced: number[] = [];
    const onStart = (): void => void traced.push(context.getStore() ?? 0);
    const starts = channel('tracing:quorate:request:start');
    starts.subscribe(onStart);
    onTestFinished(() => starts.unsubscribe(onStart));
    await Promise.all([1, 2, 3].map((caller) => context.run(caller, () => queue.add(caller))));
    expect(traced.filter((caller) => caller > 0)).toEqual([1, 2, 3]);
  });
});
