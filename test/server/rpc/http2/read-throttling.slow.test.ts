import { setTimeout as delay } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { systemClock } from '../../../../server/lib/clock.ts';
import type { ConnectionOptions } from '../../../../server/rpc/http2/server-connection.ts';
import { flag, frameType } from '../../../../server/rpc/http2/frames.ts';
import { ReadThrottle } from '../../../../server/rpc/call/read-throttle.ts';
import { frame, headersFrame, okHeaders, RawClient, serve } from './loopback.ts';

/** An unknown frame type, which the server ignores. */
const FILLER_TYPE = 99;
const FILLER = frame(FILLER_TYPE, 0, Buffer.alloc(8_000));
const REQUESTS = 160;
const MANY = 300;
const noop = (): undefined => undefined;
const IDLE_READER = { data: noop, ended: noop, drained: noop, closed: noop };
/** Returns a throttle for a cluster that never catches up, with a frozen clock so that the wait never times out. */
const stalledThrottle = (backlog = () => 1_000_000): ReadThrottle =>
  new ReadThrottle({ ...systemClock, now: () => 0 }, backlog, () => 0);

function requests(count: number): readonly Buffer[] {
  return Array.from({ length: count }, (_, place) => headersFrame(2 * place + 1, flag.endStream));
}

it.each([
  ['yields to the event loop', new ReadThrottle(systemClock, () => 0), true],
  ['yields and still finishes while Raft is stalled', stalledThrottle(), true],
  ['does not yield on an unthrottled connection', undefined, false],
])('the HTTP/2 server, while reading a burst of CPU-heavy requests, %s', async (_, throttle, isShared) => {
  let isServed = false;
  let turns = 0;
  const otherWork = (): void => {
    if (isServed) return;
    turns += 1;
    setImmediate(otherWork);
  };
  const accept: ConnectionOptions['accept'] = (stream) => {
    if (stream.id === 1) setImmediate(otherWork);
    for (const end = performance.now() + 0.5; performance.now() < end;);
    stream.respond(okHeaders, true);
    isServed = stream.id === 2 * REQUESTS - 1;
    return undefined;
  };
  const server = await serve(accept, { throttle, streamsMax: REQUESTS });
  const client = RawClient.connect(server.port);
  client.send(FILLER, ...requests(REQUESTS));
  await client.waitForFrame(({ stream }) => stream === 2 * REQUESTS - 1);
  // One write may still arrive as two reads.
  if (isShared) expect(turns).toBeGreaterThanOrEqual(4);
  else expect(turns).toBeLessThanOrEqual(1);
  await server.close();
});

it('the server stops reading a connection with many open calls until the backlog of Raft proposals clears', async () => {
  let backlog = 1_000_000;
  const throttle = stalledThrottle(() => backlog);
  const last = 2 * MANY + 1;
  const accept: ConnectionOptions['accept'] = (stream) => {
    // The calls between the first and the last stay open.
    stream.respond(okHeaders, stream.id === 1 || stream.id === last);
    return IDLE_READER;
  };
  const server = await serve(accept, { throttle, streamsMax: 2 * MANY });
  const client = RawClient.connect(server.port);
  const other = RawClient.connect(server.port);
  client.send(...requests(MANY), FILLER);
  await client.waitForFrame(({ stream }) => stream === 1);
  client.send(headersFrame(last, flag.endStream));
  other.send(headersFrame(1, flag.endStream));
  await other.waitForFrame(({ stream }) => stream === 1);
  // Long enough for an unexpected response to arrive.
  await delay(200);
  expect(client.frames.some(({ stream }) => stream === last)).toBe(false);
  backlog = 0;
  await client.waitForFrame(({ stream }) => stream === last);
  await server.close();
});

it('a connection with one large upload is not throttled while many Raft proposals are pending', async () => {
  const accept: ConnectionOptions['accept'] = (stream) => ({
    data: () => undefined,
    ended: () => stream.respond(okHeaders, true),
    drained: () => undefined,
    closed: () => undefined,
  });
  const server = await serve(accept, { throttle: stalledThrottle() });
  const client = RawClient.connect(server.port);
  client.send(headersFrame(1), ...Array.from({ length: 15 }, () => frame('data', 1, Buffer.alloc(16_000))));
  await client.settled();
  client.send(frame('data', 1, Buffer.alloc(8_000), flag.endStream));
  expect(await client.waitForFrame(({ stream, type }) => stream === 1 && type === frameType.headers)).toBeDefined();
  await server.close();
});

it.each([
  ['are long-lived streams', 0],
  ['are not waiting for Raft', flag.endStream],
])('an overloaded Raft queue does not throttle a connection whose many open calls %s', async (_, flags) => {
  const server = await serve(() => IDLE_READER, {
    throttle: new ReadThrottle(systemClock, () => 1_000),
    streamsMax: 2 * MANY,
  });
  const client = RawClient.connect(server.port);
  client.send(...Array.from({ length: MANY }, (_, place) => headersFrame(2 * place + 1, flags)), FILLER);
  for (let round = 0; round < 3; round += 1) {
    await client.settled();
    client.send(FILLER);
  }
  client.send(frame('ping', 0, Buffer.from('the last')));
  expect(await client.waitForFrame(({ payload }) => payload.toString() === 'the last')).toBeDefined();
  await server.close();
});
