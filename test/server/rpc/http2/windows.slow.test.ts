/** Flow control and fairness between large responses, small responses and slow readers on one connection. */
import { once } from 'node:events';
import { type ClientHttp2Stream, connect, constants } from 'node:http2';
import { afterEach, expect, it } from 'vitest';
import { flag, frameType } from '../../../../server/rpc/http2/frames.ts';
import type { DataReader, Http2Stream } from '../../../../server/rpc/http2/stream.ts';
import { frame, headersFrame, number32, okHeaders, RawClient, serve, type Served, setting } from './loopback.ts';

const SILENT: DataReader = {
  data: () => undefined,
  ended: () => undefined,
  drained: () => undefined,
  closed: () => undefined,
};

let served: Served;
afterEach(() => served.close());

it('an HTTP/2 stream with queued data keeps its position in the send queue when it writes more', async () => {
  const streams: Http2Stream[] = [];
  served = await serve((stream) => {
    streams.push(stream);
    return SILENT;
  });
  const wide = setting(constants.NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, 2 ** 30);
  const client = RawClient.connect(served.port, wide);
  client.send(frame('window', 0, number32(2 ** 30)));
  client.send(...[1, 3, 5, 7, 9, 11].map((id) => headersFrame(id, flag.endStream)));
  await client.settled();
  const [talker, ...large] = streams;
  const late = large.pop();
  for (const stream of streams) stream.respond(okHeaders);
  // More than a stream may send in one burst.
  for (const stream of large) stream.write(Buffer.alloc(200_000));
  talker?.write(Buffer.of(1));
  late?.write(Buffer.alloc(200_000));
  talker?.write(Buffer.of(2));
  for (const stream of [...large, late, talker]) stream?.end();
  await client.waitForFrame((received) => received.stream === 11 && (received.flags & flag.endStream) !== 0);
  const order = client.frames.filter(({ type }) => type === frameType.data).map(({ stream }) => stream);
  expect(order.indexOf(1)).toBeGreaterThan(order.indexOf(3));
  expect(order.indexOf(1)).toBeLessThan(order.indexOf(11));
});

it('a slow HTTP/2 stream does not block other streams on its connection', async () => {
  served = await serve((stream) => {
    stream.respond(okHeaders);
    stream.write(Buffer.alloc(100_000));
    stream.end();
    return SILENT;
  });
  const session = connect(`http://127.0.0.1:${served.port}`, { settings: { initialWindowSize: 10_000 } });
  session.once('connect', () => session.setLocalWindowSize(1_000_000));
  const get = (): ClientHttp2Stream => session.request({ ':path': '/' });
  const slow = get();
  await once(slow, 'response');
  for (let round = 0; round < 3; round += 1) {
    const fast = get();
    let bytes = 0;
    fast.on('data', (chunk: Buffer) => (bytes += chunk.length));
    await once(fast, 'end');
    expect(bytes).toBe(100_000);
  }
  let rest = 0;
  slow.on('data', (chunk: Buffer) => (rest += chunk.length));
  await once(slow, 'end');
  expect(rest).toBe(100_000);
  session.destroy();
});

it('RFC 9113, 6.9.1 and 6.9.2: a stream sends exactly what its window allows, and nothing while it is negative', async () => {
  served = await serve((stream) => {
    stream.respond(okHeaders);
    stream.write(Buffer.alloc(40_000));
    stream.end();
    return SILENT;
  });
  const windowOf = (bytes: number): Buffer =>
    frame('settings', 0, setting(constants.NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, bytes));
  const client = RawClient.connect(served.port);
  client.send(windowOf(30_000), headersFrame(1, flag.endStream));
  const steps: readonly (readonly [sent: Buffer, received: number])[] = [
    [frame('ping', 0, Buffer.alloc(8)), 30_000],
    [windowOf(10), 30_000],
    [frame('window', 1, number32(29_990)), 30_000],
    [frame('window', 1, number32(1)), 30_001],
    [windowOf(0), 30_001],
    [windowOf(12), 30_003],
    [frame('window', 0, number32(1)), 30_003],
    [windowOf(100_000), 40_000],
  ];
  for (const [sent, received] of steps) {
    client.send(sent);
    await client.settled();
    // Queued data is flushed after this event loop iteration, together with the PING ack or after it.
    await client.settled();
    const data = client.frames.filter(({ type }) => type === frameType.data);
    expect(data.reduce((sum, { payload }) => sum + payload.length, 0)).toBe(received);
  }
  expect(client.frames.filter(({ type, flags }) => type === frameType.data && flags === flag.endStream)).toHaveLength(
    1,
  );
});
