/** Keepalive: the server pings a silent client, and closes the connection only if the ping gets no response. */
import { afterEach, beforeEach, expect, it } from 'vitest';
import { type Clock, systemClock } from '../../../../server/lib/clock.ts';
import { flag, type Frame, frameType } from '../../../../server/rpc/http2/frames.ts';
import { Echo, frame, RawClient, serve, type Served } from './loopback.ts';

const keepaliveMs = { interval: 30_000, timeout: 20_000 };

/** The pending timers, keyed by their delay. */
let timers: Map<number, () => void>;
let aheadMs: number;
let served: Served;
let client: RawClient;

beforeEach(async () => {
  timers = new Map();
  aheadMs = 0;
  const clock: Clock = {
    ...systemClock,
    now: () => systemClock.now() + aheadMs,
    setTimer(callback, ms) {
      timers.set(ms, callback);
      return { cancel: () => undefined };
    },
  };
  served = await serve((stream) => new Echo(stream), { clock, keepaliveMs });
  client = RawClient.connect(served.port);
  await client.settled();
});
afterEach(() => served.close());

/** Simulates a stall of this process, after which timers fire before pending I/O is read. */
function stallProcess(ms: number, timer: number, before = (): void => undefined): Promise<void> {
  return new Promise((resolve) => {
    setTimeout(() => {
      before();
      aheadMs += ms;
      timers.get(timer)?.();
      resolve();
    }, 0);
  });
}

const isPing = ({ type, flags }: Frame): boolean => type === frameType.ping && flags === 0;

it('after its own process stalls for an hour, the HTTP/2 server pings an idle client instead of dropping it', async () => {
  await stallProcess(3_600_000, keepaliveMs.interval);
  expect(await client.waitForFrame(isPing)).toBeDefined();
});

it('the HTTP/2 server keeps a connection whose PING ack arrived during a process stall', async () => {
  await stallProcess(keepaliveMs.interval, keepaliveMs.interval);
  await client.waitForFrame(isPing);
  const response = frame('ping', 0, Buffer.alloc(8), flag.ack);
  await stallProcess(3_600_000, keepaliveMs.timeout, () => client.send(response));
  await client.settled();
  expect(client.socket.destroyed).toBe(false);
});

it('the HTTP/2 server closes a connection that does not acknowledge a keepalive PING', async () => {
  await stallProcess(keepaliveMs.interval, keepaliveMs.interval);
  await client.waitForFrame(isPing);
  await stallProcess(keepaliveMs.timeout, keepaliveMs.timeout);
  await client.closed;
});
