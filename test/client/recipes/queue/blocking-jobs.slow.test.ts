/** Virtual time cannot pass inside a function, so this test uses the real clock. */
import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../../../../client/index.ts';
import { startServer } from '../../../../server/index.ts';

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
