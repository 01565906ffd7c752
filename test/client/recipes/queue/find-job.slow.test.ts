import { expect, it } from 'vitest';
import type { Transport } from '../../../../client/index.ts';
import { aborted, never, startWithClients } from '../../fixture.ts';
import { connectCustom } from '../../fixture-internals.ts';

const PAYLOAD = 'x'.repeat(1_000);

/** Returns a queue with 200 jobs, whose client counts the bytes that it receives. */
async function start({ hasIndex }: { readonly hasIndex: boolean }) {
  const opened = await startWithClients();
  const received = { bytes: 0 };
  const wrapTransport = (transport: Transport): Transport => ({
    ...transport,
    connect(address) {
      const connection = transport.connect(address);
      return {
        ...connection,
        unary: (method, request, options, done) =>
          connection.unary(hasIndex ? method : method.replace('FindJob', 'Unknown'), request, options, (...result) => {
            received.bytes += result[1]?.length ?? 0;
            done(...result);
          }),
        stream: (method, metadata, handler) =>
          connection.stream(method, metadata, {
            onEnd: (...args) => handler.onEnd(...args),
            onMessage(bytes) {
              received.bytes += bytes.length;
              handler.onMessage(bytes);
            },
          }),
      };
    },
  });
  const operator = await connectCustom(opened.cluster, 'operator', { namespace: 'app/', wrapTransport });
  const queue = operator.queue<string>('jobs');
  const add = (at: number) => queue.add(PAYLOAD, { id: `job${at}`, delay: at < 100 ? 0 : 60_000 });
  await opened.cluster.advanceUntil(Promise.all(Array.from({ length: 200 }, (_, at) => add(at))));
  received.bytes = 0;
  return { ...opened, queue, received };
}

it.each([true, false])(
  'finds a job by its ID, and reads no other job if the member has an index (%s)',
  async (hasIndex) => {
    const { cluster, client, queue, received } = await start({ hasIndex });
    void client.queue('jobs').process(never);
    await cluster.advance(100);
    const { id: random } = await cluster.advanceUntil(queue.add(PAYLOAD));
    const results = [
      await cluster.advanceUntil(queue.release('job1')),
      await cluster.advanceUntil(queue.release('job0')),
    ];
    for (const id of ['job0', 'job99', 'job199', random, 'job99'])
      results.push(await cluster.advanceUntil(queue.cancel(id)));
    expect(results).toEqual([false, true, true, true, true, true, false]);
    expect(received.bytes < 10 * PAYLOAD.length).toBe(hasIndex);
  },
);

it('a job can cancel another while its client closes', async () => {
  const { cluster, client, sleep } = await start({ hasIndex: true });
  const queue = client.queue('jobs');
  const results: boolean[] = [];
  void queue.process(async (job) => {
    await aborted(job.stopSignal);
    await sleep(1_000);
    results.push(await queue.cancel('job199'));
  });
  await cluster.advance(100);
  await cluster.advanceUntil(client.close());
  expect(results).toEqual([true]);
});
