/** Interoperability with the node:http2 client: headers, window sizes, and streams that pause and resume. */
import { once } from 'node:events';
import {
  type ClientHttp2Session,
  type ClientHttp2Stream,
  connect,
  constants,
  type SecureClientSessionOptions,
} from 'node:http2';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { RequestHeaders } from '../../../../server/rpc/http2/hpack-decoder.ts';
import { encodeHeaders } from '../../../../server/rpc/http2/hpack-encoder.ts';
import type { DataReader, Http2Stream } from '../../../../server/rpc/http2/stream.ts';
import { Echo, okHeaders, serve, type Served } from './loopback.ts';

const LARGE = Buffer.from(Array.from({ length: 700_001 }, (_, at) => at % 251));

let served: Served;
let accept: (stream: Http2Stream, headers: RequestHeaders) => DataReader;
const sessions: ClientHttp2Session[] = [];

beforeEach(async () => {
  accept = (stream) => new Echo(stream);
  served = await serve((stream, headers) => accept(stream, headers));
});
afterEach(async () => {
  for (const session of sessions.splice(0)) session.destroy();
  await served.close();
});

function open(options: SecureClientSessionOptions = {}): ClientHttp2Session {
  const session = connect(`http://127.0.0.1:${served.port}`, options);
  sessions.push(session);
  return session;
}

async function bytesOf(stream: ClientHttp2Stream): Promise<Buffer> {
  const chunks: Buffer[] = [];
  stream.on('data', (chunk: Buffer) => chunks.push(chunk));
  await once(stream, 'end');
  return Buffer.concat(chunks);
}

describe('headers from a node:http2 client', () => {
  /** Echoes the request headers as response headers. */
  class Mirror extends Echo {
    constructor(stream: Http2Stream, headers: RequestHeaders) {
      super(stream);
      const own = Object.entries(headers).filter(([name]) => name.startsWith('x-'));
      stream.end(encodeHeaders(Object.fromEntries(own)));
    }
  }

  async function trailersOf(stream: ClientHttp2Stream): Promise<object> {
    stream.resume();
    const [trailers] = (await once(stream, 'trailers')) as [object];
    return Object.fromEntries(Object.entries(trailers));
  }

  async function mirrored(headers: Readonly<Record<string, string>>): Promise<object> {
    accept = (stream, requestHeaders) => new Mirror(stream, requestHeaders);
    const stream = open({ maxSendHeaderBlockLength: 200_000 }).request({ ':path': '/', ...headers });
    return trailersOf(stream);
  }

  it('round-trip with every permitted byte value', async () => {
    // Node's client rejects control characters in a response.
    const codes = Array.from({ length: 256 }, (_, code) => code).filter((code) => code >= 32 && code !== 127);
    const headers = Object.fromEntries(codes.map((code) => [`x-${code % 100}`, '']));
    for (const code of codes) headers[`x-${code % 100}`] += `a${String.fromCharCode(code)}b`;
    expect(await mirrored(headers)).toEqual(headers);
  });

  it.each([
    ['long names', { [`x-${'n'.repeat(5_000)}`]: 'v' }],
    ['120 fields', Object.fromEntries(Array.from({ length: 120 }, (_, at) => [`x-${at}`, `${at}`]))],
    ['a header block larger than one frame', { 'x-a': '{'.repeat(20_000), 'x-b': '}'.repeat(20_000) }],
  ])('round-trip with %s', async (_, headers: Readonly<Record<string, string>>) => {
    expect(await mirrored(headers)).toEqual(headers);
  });

  it('round-trip over 300 requests that share the HPACK dynamic table', async () => {
    accept = (stream, requestHeaders) => new Mirror(stream, requestHeaders);
    const session = open();
    for (let at = 0; at < 300; at += 1) {
      const headers = { 'x-same': 'same', 'x-new': `${at}`, [`x-${at}`]: 'v'.repeat(at) };
      const stream = session.request({ ':path': `/${at % 7}`, ...headers });
      expect(await trailersOf(stream)).toEqual(headers);
    }
  });
});

describe('a large body exchanged with a node:http2 client', () => {
  it.each([1_000, 16_383, 65_535, 2_000_000])(
    'arrives intact in both directions with a window of %i bytes',
    async (initialWindowSize) => {
      const session = open({ settings: { initialWindowSize } });
      const streams = [0, 1, 2].map((at) => {
        const stream = session.request({ ':method': 'POST' });
        stream.end(LARGE.subarray(at));
        return bytesOf(stream);
      });
      for (const [at, bytes] of (await Promise.all(streams)).entries())
        expect(bytes.equals(LARGE.subarray(at))).toBe(true);
    },
  );

  it('arrives intact while SETTINGS change the window size', async () => {
    const session = open({ settings: { initialWindowSize: 50_000 } });
    const stream = session.request({ ':method': 'POST' });
    stream.end(LARGE);
    const sizes = [40_000, 60_000, 1_000, 70_000, 20_000, 100_000];
    let received = 0;
    stream.on('data', (chunk: Buffer) => {
      const before = Math.floor(received / 50_000);
      received += chunk.length;
      const initialWindowSize = sizes[before];
      if (Math.floor(received / 50_000) > before && initialWindowSize !== undefined)
        session.settings({ initialWindowSize });
    });
    expect((await bytesOf(stream)).equals(LARGE)).toBe(true);
  });

  it('arrives intact while the reader pauses and resumes', async () => {
    const stream = open().request({ ':method': 'POST' });
    stream.end(LARGE);
    stream.on('data', () => {
      stream.pause();
      setImmediate(() => stream.resume());
    });
    expect((await bytesOf(stream)).equals(LARGE)).toBe(true);
  });

  it('arrives after the headers and before the trailers', async () => {
    accept = (stream) => {
      stream.respond(okHeaders);
      for (let at = 0; at < LARGE.length; at += 70_000) stream.write(LARGE.subarray(at, at + 70_000));
      stream.end(encodeHeaders({ 'x-end': 'all' }));
      return { data: () => undefined, ended: () => undefined, drained: () => undefined, closed: () => undefined };
    };
    const stream = open({ settings: { initialWindowSize: 20_000 } }).request({ ':method': 'POST' });
    const order: string[] = [];
    for (const event of ['response', 'data', 'trailers', 'end', 'close']) {
      stream.on(event, () => order.at(-1) !== event && order.push(event));
    }
    expect((await bytesOf(stream)).equals(LARGE)).toBe(true);
    if (!stream.destroyed) await once(stream, 'close');
    expect(order).toEqual(['response', 'data', 'trailers', 'end', 'close']);
  });
});

it.each(['at once', 'response', 'data', 'end'])(
  'an HTTP/2 stream that is canceled (%s) closes exactly once, and later streams work',
  async (when) => {
    const echoes: Echo[] = [];
    accept = (stream) => {
      const echo = new Echo(stream);
      echoes.push(echo);
      return echo;
    };
    const session = open();
    for (let round = 0; round < 20; round += 1) {
      const stream = session.request({ ':method': 'POST' });
      stream.write(LARGE.subarray(0, round * 20_000 + 1));
      if (when === 'end') {
        stream.end();
        stream.resume();
      }
      if (when !== 'at once') await once(stream, when);
      stream.close(constants.NGHTTP2_CANCEL);
    }
    const last = session.request({ ':method': 'POST' });
    last.end('last');
    expect((await bytesOf(last)).toString()).toBe('last');
    await expect.poll(() => echoes.filter(({ closes }) => closes !== 1)).toEqual([]);
  },
);

it('a draining HTTP/2 connection sends GOAWAY, completes its open stream and closes', async () => {
  const session = open();
  const stream = session.request({ ':method': 'POST' });
  stream.write('a');
  await once(stream, 'data');
  served.connections[0]?.drain();
  await once(session, 'goaway');
  stream.end('b');
  expect((await bytesOf(stream)).toString()).toBe('b');
  if (!session.destroyed) await once(session, 'close');
});
