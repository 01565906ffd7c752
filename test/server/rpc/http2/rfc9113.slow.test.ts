/**
 * The requirements of RFC 9113 for a server, by section. Rules for pushing, proxying and lowering a setting do not apply: this server
 * does none of those. See also rfc9113-tls.slow.test.ts, windows.slow.test.ts, and hpack-decoder.slow.test.ts for RFC 7541.
 */
import { constants } from 'node:http2';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { flag, type Frame, frameType } from '../../../../server/rpc/http2/frames.ts';
import { HeaderDecoder, type RequestHeaders } from '../../../../server/rpc/http2/hpack-decoder.ts';
import { encodeHeaders } from '../../../../server/rpc/http2/hpack-encoder.ts';
import type { DataReader, Http2Stream } from '../../../../server/rpc/http2/stream.ts';
import {
  Echo,
  frame,
  headersFrame,
  NOTHING,
  number32,
  okHeaders,
  PREFACE,
  RawClient,
  requestHeaders,
  serve,
  type Served,
  setting,
  WINDOW_BYTES,
} from './loopback.ts';

type Fields = Readonly<Record<string, string | string[] | undefined>>;
type Case = [rule: string, frames: readonly Buffer[]];

const {
  NGHTTP2_SETTINGS_ENABLE_PUSH: PUSH,
  NGHTTP2_SETTINGS_HEADER_TABLE_SIZE: TABLE_SIZE,
  NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE: WINDOW,
  NGHTTP2_SETTINGS_MAX_FRAME_SIZE: FRAME_SIZE,
} = constants;
const END = flag.endStream;
const MAX = 2 ** 31 - 1;

const zeros = (length: number): Buffer => Buffer.alloc(length);
const request = (fields: Fields, flags = 0, id = 1): Buffer =>
  headersFrame(
    id,
    flags,
    encodeHeaders({ ':method': 'POST', ':scheme': 'http', ':path': '/', ':authority': 'a', ...fields }),
  );
const block = (fields: Fields, flags: number = END): Buffer => headersFrame(1, flags, encodeHeaders(fields));
const data = (length: number, flags = 0): Buffer => frame('data', 1, zeros(length), flags);
const settings = (name: number, value: number): Buffer => frame('settings', 0, setting(name, value));
const dependsOn = (id: number): Buffer => Buffer.concat([number32(id), zeros(1)]);
const fullFrames = (bytes: number): Buffer[] => Array<Buffer>(bytes / 16_384).fill(data(16_384));
const open = request({});
const halfClosed = request({}, END);
const reset = frame('reset', 1, number32(constants.NGHTTP2_CANCEL));
const ping = frame('ping', 0, zeros(8));
const unfinished = frame('headers', 1);
const connectFields = { ':method': 'CONNECT', ':scheme': undefined, ':path': undefined };

let served: Served;
let lastRequest: RequestHeaders | undefined;
let completedRequests = 0;

/** Sends no response, unless the path selects one. */
function accept(stream: Http2Stream, headers: RequestHeaders): DataReader {
  lastRequest = headers;
  const path = headers[':path'];
  if (path === '/echo') return new Echo(stream);
  if (path === '/paused') stream.pause();
  if (path === '/immediate') stream.respond(okHeaders, true);
  if (path === '/large') {
    stream.respond(encodeHeaders({ ':status': 200, a: 'a'.repeat(20_000) }));
    stream.write(zeros(100_000));
  }
  const ignore = (): void => undefined;
  return { data: ignore, drained: ignore, closed: ignore, ended: () => (completedRequests += 1) };
}

beforeAll(async () => {
  served = await serve(accept);
});
afterAll(() => served.close());

/** Sends the frames after a valid preface, and resolves when the server has processed them or closed the connection. */
async function exchange(...frames: readonly Buffer[]): Promise<RawClient> {
  const client = RawClient.connect(served.port);
  client.send(...frames);
  await client.settled();
  return client;
}

const ofType = ({ frames }: RawClient, type: keyof typeof frameType): Frame[] =>
  frames.filter((each) => each.type === frameType[type]);

describe.each<[code: string, cases: Case[]]>([
  [
    'PROTOCOL_ERROR',
    [
      ['4.3: a frame inside a header block', [unfinished, ping]],
      ['5.1: DATA on an idle stream', [data(1)]],
      ['5.1: WINDOW_UPDATE on an idle stream', [frame('window', 1, number32(1))]],
      ['5.1: DATA on an idle stream with an even identifier', [headersFrame(3), frame('data', 2)]],
      ['5.1.1: a request with an even identifier', [headersFrame(2)]],
      ['5.1.1: a request with a lower identifier', [headersFrame(3), open]],
      ['5.1.1: a request that reuses an identifier', [open, reset, open]],
      ['5.3.2: PRIORITY that depends on its own stream', [frame('priority', 1, dependsOn(1))]],
      [
        '5.3.2: HEADERS that depend on their own stream',
        [headersFrame(1, flag.priority, Buffer.concat([dependsOn(1), requestHeaders]))],
      ],
      ['5.5: an unknown frame inside a header block', [unfinished, frame(99, 1)]],
      ['6.1: DATA on stream 0', [frame('data', 0)]],
      ['6.1: DATA with too much padding', [open, frame('data', 1, Buffer.of(2, 0), flag.padded)]],
      ['6.2: HEADERS on stream 0', [headersFrame(0)]],
      ['6.2: HEADERS with too much padding', [headersFrame(1, flag.padded, Buffer.of(2, 0x82))]],
      ['6.2: HEADERS inside the header block of another stream', [unfinished, headersFrame(3)]],
      ['6.3: PRIORITY on stream 0', [frame('priority', 0, dependsOn(1))]],
      ['6.4: RST_STREAM on stream 0', [frame('reset', 0, number32(0))]],
      ['6.4: RST_STREAM on an idle stream', [reset]],
      ['6.5: SETTINGS on a stream', [frame('settings', 1)]],
      ['6.5.2: SETTINGS_ENABLE_PUSH of 2', [settings(PUSH, 2)]],
      ['6.5.2: SETTINGS_MAX_FRAME_SIZE below 2^14', [settings(FRAME_SIZE, 2 ** 14 - 1)]],
      ['6.5.2: SETTINGS_MAX_FRAME_SIZE of 2^24', [settings(FRAME_SIZE, 2 ** 24)]],
      ['6.6 and 8.4: PUSH_PROMISE', [open, frame('promise', 1, number32(2), flag.endHeaders)]],
      ['6.7: PING on a stream', [open, frame('ping', 1, zeros(8))]],
      ['6.8: GOAWAY on a stream', [open, frame('goAway', 1, zeros(8))]],
      ['6.9: a connection window increment of 0', [frame('window', 0, number32(0))]],
      ['6.10: CONTINUATION on stream 0', [unfinished, frame('continuation', 0)]],
      ['6.10: CONTINUATION on another stream', [unfinished, frame('continuation', 3)]],
      ['6.10: CONTINUATION after END_HEADERS', [open, frame('continuation', 1)]],
      ['6.10: DATA after an unfinished CONTINUATION', [unfinished, frame('continuation', 1), data(1)]],
    ],
  ],
  [
    'FRAME_SIZE_ERROR',
    [
      ['4.2: oversized DATA', [open, data(16_385)]],
      ['4.2: oversized HEADERS', [headersFrame(1, 0, zeros(16_385))]],
      ['4.2: an oversized unknown frame', [frame(99, 1, zeros(16_385))]],
      ['4.2: DATA without its pad length', [open, data(0, flag.padded)]],
      ['4.2: HEADERS with truncated priority fields', [headersFrame(1, flag.priority, zeros(4))]],
      ['4.2: GOAWAY of 7 bytes', [frame('goAway', 0, zeros(7))]],
      ['6.3 and 6.4: PRIORITY of 4 bytes on an idle stream', [frame('priority', 1, zeros(4))]],
      ['6.4: RST_STREAM of 3 bytes', [open, frame('reset', 1, zeros(3))]],
      ['6.5: a SETTINGS acknowledgment with a payload', [frame('settings', 0, setting(WINDOW, 1), flag.ack)]],
      ['6.5: SETTINGS of 5 bytes', [frame('settings', 0, zeros(5))]],
      ['6.7: PING of 7 bytes', [frame('ping', 0, zeros(7))]],
      ['6.9: WINDOW_UPDATE of 3 bytes', [frame('window', 0, zeros(3))]],
    ],
  ],
  [
    'FLOW_CONTROL_ERROR',
    [
      ['6.5.2: an initial window of 2^31', [settings(WINDOW, 2 ** 31)]],
      [
        '6.5.3: an invalid value that a later value replaces',
        [frame('settings', 0, Buffer.concat([setting(WINDOW, 2 ** 31), setting(WINDOW, 1)]))],
      ],
      ['6.9.1: DATA beyond the window', [request({ ':path': '/paused' }), ...fullFrames(WINDOW_BYTES), data(1)]],
      ['6.9.1: a connection window above 2^31-1', [frame('window', 0, number32(MAX))]],
      ['6.9.2: SETTINGS that overflow a stream window', [open, frame('window', 1, number32(1)), settings(WINDOW, MAX)]],
    ],
  ],
  [
    'COMPRESSION_ERROR',
    [
      ['4.3: a header block that cannot be decoded', [headersFrame(1, 0, Buffer.of(0x80))]],
      ['4.3: an undecodable header block on a closed stream', [open, reset, headersFrame(1, END, Buffer.of(0x80))]],
    ],
  ],
])('HTTP/2 connection error %s (RFC 9113, 5.4.1)', (code, cases) => {
  it.each(cases)('sends GOAWAY and closes the connection for %s', async (_, frames) => {
    const client = await exchange(...frames);
    expect(ofType(client, 'goAway')).toHaveLength(1);
    expect(await client.ended()).toBe(code);
    await client.closed;
  });
});

it.each<Case>([
  ['another version', [Buffer.from('PRI * HTTP/3.0\r\n\r\nSM\r\n\r\n')]],
  ['no SETTINGS frame', [PREFACE, ping]],
  ['a SETTINGS acknowledgment', [PREFACE, frame('settings', 0, NOTHING, flag.ack)]],
])('RFC 9113, 3.4: a preface with %s is a connection error', async (_, bytes) => {
  const client = new RawClient(served.port);
  client.send(...bytes);
  expect(await client.ended()).toBe('PROTOCOL_ERROR');
});

const malformed = (rule: string, variants: readonly Fields[]): Case[] =>
  variants.map((fields) => [`${rule} ${JSON.stringify(Object.entries(fields))}`, [request(fields, END)]]);

describe.each<[code: string, cases: Case[]]>([
  [
    'PROTOCOL_ERROR',
    [
      ['6.9: a stream window increment of 0', [open, frame('window', 1, number32(0))]],
      ['8.1: a pseudo-header in trailers', [open, block({ ':path': '/' })]],
      ['8.1: trailers without END_STREAM', [open, block({ a: 'b' }, 0)]],
      ['8.1.1: a body below its content-length', [request({ 'content-length': '2' }), data(1, END)]],
      ['8.1.1: a body above its content-length', [request({ 'content-length': '2' }), data(2), data(1)]],
      ['8.1.1: trailers before the content-length', [request({ 'content-length': '2' }), data(1), block({ a: 'b' })]],
      ...malformed(
        '8.1.1: content-length',
        ['1', '-0', '', ['0', '0']].map((value) => ({ 'content-length': value })),
      ),
      ...malformed(
        '8.2.1: field name',
        ['A', '', 'a b', 'a\0', 'a\x7f', 'a\xff', 'a:b'].map((name) => ({ [name]: 'v' })),
      ),
      ...malformed(
        '8.2.1: field value',
        ['a\0b', 'a\rb', 'a\nb', ' a', 'a ', '\ta', 'a\t'].map((a) => ({ a })),
      ),
      ['8.2.1: an invalid field in trailers', [open, block({ A: 'b' })]],
      ...malformed(
        '8.2.2: connection-specific field',
        ['connection', 'keep-alive', 'proxy-connection', 'transfer-encoding', 'upgrade', 'te'].map((name) => ({
          [name]: 'a',
        })),
      ),
      [
        '8.2.2: transfer-encoding from the static table',
        [headersFrame(1, 0, Buffer.concat([requestHeaders, Buffer.of(0x80 + 57)]))],
      ],
      ...malformed('8.3: pseudo-header', [
        { ':other': 'a' },
        { ':status': '200' },
        { ':method': ['GET', 'GET'] },
        { ':path': ['/', '/'] },
      ]),
      [
        '8.3: a pseudo-header after a regular field',
        [block({ ':method': 'GET', ':scheme': 'http', a: 'b', ':path': '/' })],
      ],
      ...malformed(
        '8.3.1: missing',
        [':method', ':scheme', ':path'].map((name) => ({ [name]: undefined })),
      ),
      ...malformed(
        '8.3.1: empty',
        [':method', ':scheme', ':path'].map((name) => ({ [name]: '' })),
      ),
      ...malformed('8.3.1: invalid', [
        { ':path': 'a' },
        { ':path': '*' },
        { ':path': '/a b' },
        { ':method': 'A B' },
        { ':authority': 'user@a' },
      ]),
      ...malformed(
        '8.5: CONNECT',
        [{ ':scheme': 'http' }, { ':path': '/' }, { ':authority': undefined }].map((fields) => ({
          ...connectFields,
          ...fields,
        })),
      ),
    ],
  ],
  [
    'STREAM_CLOSED',
    [
      ['5.1 and 6.1: DATA on a half-closed stream', [halfClosed, data(1)]],
      ['5.1: HEADERS on a half-closed stream', [halfClosed, block({ a: 'b' })]],
    ],
  ],
  ['FRAME_SIZE_ERROR', [['6.3: PRIORITY of 4 bytes', [open, frame('priority', 1, zeros(4))]]]],
  ['FLOW_CONTROL_ERROR', [['6.9.1: a stream window above 2^31-1', [open, frame('window', 1, number32(MAX))]]]],
])('HTTP/2 stream error %s (RFC 9113, 5.4.2)', (code, cases) => {
  it.each(cases)('resets only the affected stream for %s', async (_, frames) => {
    const before = completedRequests;
    const client = await exchange(...frames, request({ ':path': '/echo' }, 0, 3));
    expect(ofType(client, 'reset').map(({ stream }) => stream)).toEqual([1]);
    expect(await client.ended(1)).toBe(code);
    expect(ofType(client, 'headers').map(({ stream }) => stream)).toEqual([3]);
    expect(completedRequests - before).toBe(frames[0] === halfClosed ? 1 : 0);
  });
});

it.each<Case>([
  ['4.1 and 5.5: an unknown frame type', [frame(99, 5, zeros(100), 255)]],
  ['4.1: unused flags', [request({}, 0xd2), data(1, 0xf6)]],
  ['4.1: the reserved bit', [open, frame('data', 2 ** 31 + 1), frame('window', 1, number32(2 ** 31 + 1))]],
  ['4.2: a frame of 2^14 bytes', [open, data(16_384)]],
  [
    '5.1 and 6.9: WINDOW_UPDATE and PRIORITY on a half-closed stream',
    [halfClosed, frame('window', 1, number32(1)), frame('priority', 1, zeros(5))],
  ],
  [
    '5.1 and 6.9: frames on a closed stream',
    [open, reset, data(1), frame('window', 1, number32(1)), block({ a: 'b' })],
  ],
  ['5.1: a response that closes the stream needs no RST_STREAM', [request({ ':path': '/immediate' }, END)]],
  ['5.4.2: RST_STREAM gets no RST_STREAM in return', [open, reset, reset]],
  [
    '6.2: padding and priority in HEADERS',
    [
      headersFrame(
        1,
        flag.padded | flag.priority,
        Buffer.concat([Buffer.of(2), dependsOn(3), requestHeaders, zeros(2)]),
      ),
    ],
  ],
  ['6.3: PRIORITY leaves a stream idle', [frame('priority', 9, zeros(5)), open]],
  ['6.5: every defined setting', [1, 2, 3, 4, 6].map((name) => settings(name, 1))],
  [
    '6.5.2: the extremes of SETTINGS_MAX_FRAME_SIZE',
    [settings(FRAME_SIZE, 2 ** 14), settings(FRAME_SIZE, 2 ** 24 - 1)],
  ],
  ['6.5.2: an unknown setting', [settings(0xfff0, 2 ** 32 - 1)]],
  [
    '6.10: a header block in several frames',
    [unfinished, frame('continuation', 1), frame('continuation', 1, requestHeaders, flag.endHeaders)],
  ],
  [
    '7: unknown error codes',
    [open, frame('reset', 1, number32(999)), frame('goAway', 0, Buffer.concat([zeros(4), number32(999)]))],
  ],
  ['8.1: trailers', [request({ 'content-length': '1' }), data(1), block({ a: 'b' })]],
  [
    '8.1.1: padding does not count towards content-length',
    [request({ 'content-length': '1' }), frame('data', 1, Buffer.of(1, 7, 0), flag.padded | END)],
  ],
  ['8.2.2: te: trailers', [request({ te: 'trailers' })]],
  ['8.3.1: OPTIONS *', [request({ ':method': 'OPTIONS', ':path': '*' })]],
  ['8.3.1: no authority, or an empty one', [request({ ':authority': undefined }), request({ ':authority': '' }, 0, 3)]],
  ['8.5: CONNECT', [request(connectFields)]],
])('the HTTP/2 server reports no error for input that RFC 9113 permits, section %s', async (_, frames) => {
  const client = await exchange(...frames);
  expect([...ofType(client, 'goAway'), ...ofType(client, 'reset')]).toEqual([]);
  expect(ofType(client, 'ping')).toHaveLength(1);
});

describe('frames that the HTTP/2 server sends (RFC 9113)', () => {
  it('3.4, 6.5.2 and 6.5.3: SETTINGS come first and enable no push, and each SETTINGS frame is acknowledged', async () => {
    const client = await exchange(settings(PUSH, 0), frame('settings', 0, NOTHING, flag.ack));
    const [first, ...acknowledgments] = ofType(client, 'settings');
    expect(client.frames[0]).toBe(first);
    expect(first?.payload).toEqual(Buffer.concat([setting(3, 100), setting(WINDOW, WINDOW_BYTES), setting(6, 65_536)]));
    expect(acknowledgments.map(({ flags, payload }) => [flags, payload.length])).toEqual([
      [flag.ack, 0],
      [flag.ack, 0],
    ]);
  });

  it('4.1, 4.3 and 6.10: a large header block is contiguous, in frames of 2^14 bytes without unused flags', async () => {
    const { frames } = await exchange(request({ ':path': '/large' }));
    const at = frames.findIndex(({ type }) => type === frameType.headers);
    expect(frames.slice(at, at + 2)).toMatchObject([
      { type: frameType.headers, flags: 0, payload: { length: 16_384 } },
      { type: frameType.continuation, flags: flag.endHeaders },
    ]);
  });

  it('4.3.1, 8.3.2 and RFC 7541, 4.2: response headers start with an HPACK table size update and have :status', async () => {
    const client = await exchange(settings(TABLE_SIZE, 0), request({ ':path': '/echo' }));
    const payload = ofType(client, 'headers')[0]?.payload ?? NOTHING;
    expect(payload[0]).toBe(0x20);
    expect(new HeaderDecoder().decode(payload)).toEqual({ ':status': '200' });
  });

  it('5.1.2 and 8.7: a stream beyond the limit is refused before any processing', async () => {
    const client = await exchange(
      ...Array.from({ length: 101 }, (_, at) => request({ at: String(at) }, 0, 2 * at + 1)),
    );
    expect(await client.ended(201)).toBe('REFUSED_STREAM');
    expect(lastRequest?.['at']).toBe('99');
  });

  it("5.2.1 and 6.9.1: DATA frames stop when the connection's flow-control window is used up", async () => {
    const client = await exchange(settings(WINDOW, MAX), request({ ':path': '/large' }));
    await client.settled();
    expect(Buffer.concat(ofType(client, 'data').map(({ payload }) => payload))).toHaveLength(65_535);
  });

  it('6.4: nothing follows RST_STREAM on its stream', async () => {
    const client = await exchange(settings(WINDOW, 0), request({ ':path': '/large' }), reset, settings(WINDOW, MAX));
    await client.settled();
    expect(ofType(client, 'data')).toEqual([]);
  });

  it('6.5.3: the last value of a repeated setting applies', async () => {
    const repeated = frame('settings', 0, Buffer.concat([setting(WINDOW, 100), setting(WINDOW, 1)]));
    const client = await exchange(repeated, request({ ':path': '/large' }));
    expect(ofType(client, 'data').map(({ payload }) => payload.length)).toEqual([1]);
  });

  it('6.7: a PING gets an ack with the same payload, and a PING ack gets no response', async () => {
    const client = await exchange(
      frame('ping', 0, zeros(8), flag.ack),
      frame('ping', 0, Buffer.from('12345678'), 0xfe),
    );
    expect(ofType(client, 'ping')[0]).toMatchObject({ flags: flag.ack, payload: Buffer.from('12345678') });
  });

  it('6.8 and 8.7: GOAWAY has the last processed stream ID, and a second GOAWAY never has a higher ID', async () => {
    const client = await exchange(open);
    served.connections.at(-1)?.drain();
    client.send(headersFrame(3), frame('data', 0));
    await client.closed;
    expect(ofType(client, 'goAway').map(({ payload }) => payload.readUInt32BE(0))).toEqual([1, 1]);
  });

  it('5.1, 6.8 and 6.9: discarded frames still update the connection window and the header table', async () => {
    const indexedField = headersFrame(1, END, Buffer.from('4001610162', 'hex'));
    const reference = headersFrame(3, 0, Buffer.concat([requestHeaders, Buffer.of(0x80 + 62)]));
    const client = await exchange(request({ A: 'b' }), ...fullFrames(WINDOW_BYTES / 2), indexedField, reference);
    expect(ofType(client, 'window').at(-1)).toMatchObject({ stream: 0, payload: number32(WINDOW_BYTES / 2) });
    expect(lastRequest?.['a']).toBe('b');
  });
});

it('RFC 9113, 8.2.3: cookie fields are joined with a semicolon', async () => {
  await exchange(request({ cookie: ['a=b', 'c=d'] }));
  expect(lastRequest?.['cookie']).toBe('a=b; c=d');
});
