/** Virtual time cannot pass inside a function, and a renewer thread needs a network, so these tests use the real clock. */
import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../../../../client/index.ts';
import { startServer } from '../../../../server/index.ts';
import { serveMember } from '../../../server/rpc/served-member.ts';

const JOBS = 3_000;

it('a consumer hands back the jobs that it has claimed ahead after one function has blocked the event loop', async () => {
  const server = await startServer({ dataDir: ':memory:' });
  const client = await connect(server);
  onTestFinished(() => client.close().then(() => server.stop()));
  const queue = client.queue<number>('jobs');
  await Promise.all(Array.from({ length: JOBS }, (_, value) => queue.add(value)));
  const blockedInARow = Promise.withResolvers<number>();
  const stop = new AbortController();
  let [inThisTurn, blocked] = [0, 0];
  const run = () => {
    // Only jobs that were claimed ahead can start in one turn of the event loop.
    if ((inThisTurn += 1) === 1) setImmediate(() => (inThisTurn = 0));
    if (blocked === 0 && inThisTurn < 8) return;
    if ((blocked += 1) === 1) setImmediate(() => blockedInARow.resolve(blocked));
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 100);
  };
  const processing = queue.process(run, { signal: stop.signal });
  expect(await blockedInARow.promise).toBe(1);
  stop.abort();
  await processing;
});

it("a consumer with leaseRenewer 'worker' claims nothing ahead", { timeout: 120_000 }, async () => {
  const { port } = await serveMember();
  const client = await connect(`127.0.0.1:${port}`, {
    leaseRenewer: 'worker',
    timeout: 30_000,
    connectTimeout: 30_000,
  });
  onTestFinished(() => client.close());
  const queue = client.queue<number>('jobs');
  await Promise.all(Array.from({ length: 100 }, (_, value) => queue.add(value)));
  const held = Promise.withResolvers<number>();
  void queue.process(async ({ value }) => {
    if (value === 60) held.resolve((await queue.stats()).active);
  });
  expect(await held.promise).toBe(1);
});
