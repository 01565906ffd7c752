/**
 * Invalid frames from a client: whether each resets the stream or closes the connection, without affecting other
 * clients.
 */
import { constants } from 'node:http2';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { flag, frameType } from '../../../../server/rpc/http2/frames.ts';
import { encodeHeaders } from '../../../../server/rpc/http2/hpack-encoder.ts';
import {
  Echo,
  frame,
  headersFrame,
  number32,
  PREFACE,
  RawClient,
  requestHeaders,
  serve,
  type Served,
  setting,
} from './loopback.ts';

const { NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE: WINDOW } = constants;
const open = headersFrame(1);

let served: Served;
let other: RawClient;
const echoes: Echo[] = [];

beforeAll(async () => {
  served = await serve((stream) => {
    const echo = new Echo(stream);
    echoes.push(echo);
    return echo;
  });
  other = RawClient.connect(served.port);
});
afterEach(() => other.settled());
afterAll(() => served.close());

describe('HTTP/2 flood protection', () => {
  const settings = [1, 2].map((value) => frame('settings', 0, setting(WINDOW, value)));
  const reopened = (reset: (id: number) => Buffer): Buffer[] =>
    Array.from({ length: 10_000 }, (_, at) => Buffer.concat([headersFrame(2 * at + 1), reset(2 * at + 1)]));
  it.each<[what: string, sent: readonly Buffer[]]>([
    ['streams that the client resets', reopened((id) => frame('reset', id, number32(8)))],
    ['streams with a zero WINDOW_UPDATE', reopened((id) => frame('window', id, number32(0)))],
    ['streams with repeated HEADERS', reopened((id) => headersFrame(id))],
    ['CONTINUATION frames', [frame('headers', 1), ...Array<Buffer>(2_000).fill(frame('continuation', 1))]],
    ['SETTINGS frames that change the window', Array.from({ length: 5_000 }, () => Buffer.concat(settings))],
  ])('sends GOAWAY with ENHANCE_YOUR_CALM after thousands of %s', async (_, sent) => {
    const client = RawClient.connect(served.port);
    client.send(...sent);
    expect(await client.ended()).toBe('ENHANCE_YOUR_CALM');
    client.socket.destroy();
  });
});

describe('HTTP/2 stream limits', () => {
  const large = Buffer.concat([requestHeaders, encodeHeaders({ a: 'a'.repeat(70_000) })]);
  const cut = Array.from({ length: 5 }, (_, at) => large.subarray(at * 16_384, (at + 1) * 16_384));
  const tooLarge = cut.map((part, at) =>
    frame(at === 0 ? 'headers' : 'continuation', 1, part, at === 4 ? flag.endHeaders : 0),
  );
  it.each<[what: string, code: string, sent: readonly Buffer[]]>([
    ['headers that are too large', 'ENHANCE_YOUR_CALM', tooLarge],
    ['too many headers', 'ENHANCE_YOUR_CALM', [headersFrame(1, 0, Buffer.alloc(200, 0x90))]],
  ])('a request with %s gets a stream reset with %s, and the connection stays usable', async (_, code, sent) => {
    const client = RawClient.connect(served.port);
    // A window of one byte keeps the two-byte response from completing first.
    client.send(frame('settings', 0, setting(WINDOW, 1)));
    client.send(...sent);
    const before = echoes.length;
    expect(await client.ended(1)).toBe(code);
    await client.settled();
    client.send(headersFrame(3), frame('data', 3, Buffer.of(7), flag.endStream));
    const echoed = await client.waitForFrame(({ type, stream }) => type === frameType.data && stream === 3);
    expect(echoed?.payload).toEqual(Buffer.of(7));
    expect(echoes.slice(before).every(({ closes }) => closes <= 1)).toBe(true);
    client.socket.destroy();
  });

  it('a stream beyond the concurrency limit gets REFUSED_STREAM until another one closes', async () => {
    const client = RawClient.connect(served.port);
    client.send(...Array.from({ length: 101 }, (_, at) => headersFrame(2 * at + 1)));
    expect(await client.ended(201)).toBe('REFUSED_STREAM');
    client.send(frame('reset', 1, number32(8)), headersFrame(203), frame('data', 203, Buffer.of(7)));
    await client.waitForFrame(({ type, stream }) => type === frameType.data && stream === 203);
    client.socket.destroy();
  });
});

describe('the HTTP/2 server', () => {
  it.each<[what: string, sent: readonly Buffer[]]>([
    ['a GOAWAY from the client', [frame('goAway', 0, Buffer.alloc(8))]],
    ['2,000 empty DATA frames', [open, ...Array(2_000).fill(frame('data', 1))]],
  ])('tolerates %s without sending GOAWAY or RST_STREAM', async (_, sent) => {
    const client = RawClient.connect(served.port);
    client.send(...sent);
    await client.settled();
    expect(client.frames.filter(({ type }) => type === frameType.goAway || type === frameType.reset)).toEqual([]);
    client.socket.destroy();
  });

  it('parses frames that are written byte by byte', async () => {
    const client = new RawClient(served.port);
    const data = frame('data', 1, Buffer.from('xhello  '), flag.padded | flag.endStream);
    data[9] = 2;
    const sent = Buffer.concat([PREFACE, frame('settings', 0), open, data]);
    client.socket.setNoDelay(true);
    for (const byte of sent) client.send(Buffer.of(byte));
    const echoed = await client.waitForFrame(({ type }) => type === frameType.data);
    expect(echoed?.payload.toString()).toBe('hello');
    client.socket.destroy();
  });
});
