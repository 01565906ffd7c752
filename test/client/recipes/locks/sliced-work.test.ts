import { describe, expect, it } from 'vitest';
import type { Transport } from '../../../../client/transport/transport.ts';
import { advanceExactly, connectCustom } from '../../fixture-internals.ts';
import { startCluster } from '../../fixture.ts';

/** Keepalive streams never open, as if each step of their handshakes took another slice. */
function withoutKeepalives(transport: Transport): Transport {
  const ignore = (): void => undefined;
  return {
    isSingleCluster: true,
    connect(address) {
      const inner = transport.connect(address);
      return {
        unary: (...args) => inner.unary(...args),
        close: () => inner.close(),
        stream: (method, ...args) =>
          method.endsWith('/LeaseKeepAlive')
            ? { send: ignore, pause: ignore, resume: ignore, cancel: ignore }
            : inner.stream(method, ...args),
      };
    },
  };
}

describe('a new process that works in synchronous slices', () => {
  it.each([
    { ttl: 10_000, sliceMs: 2_500 },
    { ttl: 10_000, sliceMs: 1_000 },
    { ttl: 2_000, sliceMs: 500 },
  ])('keeps locks with a TTL of $ttl ms through slices of $sliceMs ms', async ({ ttl, sliceMs }) => {
    const cluster = await startCluster();
    const client = await connectCustom(cluster, 'worker', { wrapTransport: withoutKeepalives });
    const acquiring = [ttl, ttl + 1_000, ttl + 2_000].map((own) => client.mutex(`${own}`).acquire({ ttl: own }));
    const locks = await cluster.advanceUntil(Promise.all(acquiring));
    for (let elapsed = 0; elapsed < 3 * ttl; elapsed += sliceMs) {
      cluster.pause('worker');
      await advanceExactly(cluster, sliceMs);
      cluster.resume('worker');
      // Less than a round trip, so each response waits for the next slice to end.
      await advanceExactly(cluster, 0.01);
    }
    expect(locks.filter(({ state }) => state === 'lost')).toEqual([]);
  });
});

it.each([3, 4, 5, 6])(
  'a holder that is killed after %i slices of 1.5 s still has releaseOnDisconnect',
  async (count) => {
    const cluster = await startCluster();
    const [worker, standby] = [await cluster.connect('worker'), await cluster.connect('standby')];
    const lock = await cluster.advanceUntil(worker.mutex('m').acquire({ releaseOnDisconnect: true }));
    for (let slice = 0; slice < count; slice += 1) {
      cluster.resume('worker');
      await advanceExactly(cluster, 0.01);
      cluster.pause('worker');
      await advanceExactly(cluster, 1_500);
    }
    expect(lock.state).toBe('held');
    cluster.kill('worker');
    await cluster.advanceUntil(standby.mutex('m').acquire(), { timeLimit: 1_500 });
  },
);

it('a holder whose spare keepalive stream has fallen behind still has releaseOnDisconnect', async () => {
  const cluster = await startCluster({ members: 3 });
  let [streams, isBehind] = [0, false];
  const wrapTransport = (transport: Transport): Transport => ({
    isSingleCluster: true,
    connect(address) {
      const inner = transport.connect(address);
      return {
        unary: (...args) => inner.unary(...args),
        close: () => inner.close(),
        stream(method, ...args) {
          const stream = inner.stream(method, ...args);
          if (!method.endsWith('/LeaseKeepAlive') || (streams += 1) === 1) return stream;
          const send = stream.send.bind(stream);
          return Object.assign(stream, { send: (bytes: Uint8Array) => isBehind || send(bytes) });
        },
      };
    },
  });
  const [worker, standby] = [
    await connectCustom(cluster, 'worker', { wrapTransport }),
    await cluster.connect('standby'),
  ];
  await cluster.advanceUntil(worker.mutex('m').acquire({ releaseOnDisconnect: true }));
  await cluster.advance(1_000);
  isBehind = true;
  await cluster.advance(7_000);
  expect(streams).toBeGreaterThan(1);
  cluster.kill('worker');
  await cluster.advanceUntil(standby.mutex('m').acquire(), { timeLimit: 1_500 });
});
