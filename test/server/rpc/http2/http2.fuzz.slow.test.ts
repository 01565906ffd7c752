/** Fuzzes HPACK and both ends of an HTTP/2 connection, over in-memory sockets. */
import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { setImmediate as nextSlice } from 'node:timers/promises';
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { systemClock } from '../../../../server/lib/clock.ts';
import { ClientConnection } from '../../../../server/rpc/http2/client-connection.ts';
import { ConnectionError } from '../../../../server/rpc/http2/connection-error.ts';
import { Http2Connection } from '../../../../server/rpc/http2/server-connection.ts';
import { flag, FRAME_HEAD_BYTES } from '../../../../server/rpc/http2/frames.ts';
import { HeaderDecoder, headerBytesMax } from '../../../../server/rpc/http2/hpack-decoder.ts';
import { encodeHeaders } from '../../../../server/rpc/http2/hpack-encoder.ts';
import { fuzz, mutationsOf } from '../../../harness/fuzz.ts';
import {
  Echo,
  frame,
  headersFrame,
  NOTHING,
  number32,
  okHeaders,
  PREFACE,
  requestHeaders,
  setting,
  WINDOW_BYTES,
} from './loopback.ts';

/** Three requests of RFC 7541, C.3 and C.4: a table size, literals, Huffman codes and references to the dynamic table. */
const HEADER_BLOCKS: readonly Buffer[] = [
  '3fe101828684418cf1e3c2e5f23a6ba0ab90f4ff',
  '828684be58086e6f2d6361636865',
  '828785bf408825a849e95ba97d7f8925a849e95bb8e8b4bf',
].map((hex) => Buffer.from(hex, 'hex'));
const INITIAL_WINDOW_SIZE = 4;
const PRIORITY = 2;
/** The settings, window updates and GOAWAY that an end may send regardless of its input. */
const OUTPUT_BYTES_BASE = 1_024;

test.each([0, 1, 2])(
  'the HPACK decoder returns valid headers or rejects the input when sample block %i is fuzzed',
  (mutated) => {
    const decode = (input: Buffer): void => {
      const decoder = new HeaderDecoder();
      for (const block of HEADER_BLOCKS.with(mutated, input)) {
        const headers = decoder.decode(block);
        if (typeof headers === 'number') continue;
        const text = Object.entries(headers).flat().join('');
        expect(text.length).toBeLessThanOrEqual(headerBytesMax);
        expect(text).not.toMatch(/[\0\r\n]/);
      }
    };
    return fuzz(HEADER_BLOCKS[mutated] ?? NOTHING, decode, { rejection: ConnectionError });
  },
);

/** Mutates the bytes, the payload of one frame with its length corrected, or the order and number of the frames. */
function frameMutations(frames: readonly Buffer[]): fc.Arbitrary<Buffer> {
  const payloads = frames.map((valid, at) =>
    mutationsOf(valid.subarray(FRAME_HEAD_BYTES)).map((payload) =>
      Buffer.concat(frames.with(at, frame(valid.readUInt8(3), valid.readUInt32BE(5), payload, valid.readUInt8(4)))),
    ),
  );
  const reordered = fc
    .tuple(fc.integer({ min: 1, max: frames.length }), fc.array(fc.constantFrom(...frames), { maxLength: 30 }))
    .map(([kept, rest]) => Buffer.concat([...frames.slice(0, kept), ...rest]));
  return fc.oneof(mutationsOf(Buffer.concat(frames)), fc.oneof(...payloads), reordered);
}

class MemorySocket extends Duplex {
  writtenBytes = 0;

  override _read(): void {
    // The test emits the data.
  }

  override _write(bytes: Buffer, _encoding: string, done: () => void): void {
    this.writtenBytes += bytes.length;
    done();
  }
}

describe.each([7, 65_536])('HTTP/2 fuzzing with reads of %i bytes', (readBytes) => {
  /** Delivers `input`, closes the socket, and checks that the output is proportional to the input. */
  async function deliver(socket: MemorySocket, input: Buffer): Promise<void> {
    try {
      for (let at = 0; at < input.length; at += readBytes) socket.emit('data', input.subarray(at, at + readBytes));
      await nextSlice();
      expect(socket.writtenBytes).toBeLessThanOrEqual(OUTPUT_BYTES_BASE + 4 * input.length);
    } finally {
      socket.destroy();
      await nextSlice();
    }
  }

  const shared = [
    frame('settings', 0, setting(INITIAL_WINDOW_SIZE, 3)),
    frame('settings', 0, NOTHING, flag.ack),
    frame('ping', 0, Buffer.alloc(8)),
    frame('window', 0, number32(100)),
    frame(99, 0, Buffer.of(1)),
  ];
  const body = [
    frame('data', 1, Buffer.from('hello')),
    frame('data', 1, Buffer.of(2, 7, 0, 0), flag.padded),
    frame('window', 1, number32(100)),
  ];
  const trailers = headersFrame(1, flag.endStream, encodeHeaders({ 'grpc-status': '0' }));

  test('the server survives mutated frames and closes every stream exactly once', () => {
    const frames = [
      ...shared,
      frame('headers', 1, requestHeaders.subarray(0, 5)),
      frame('continuation', 1, requestHeaders.subarray(5), flag.endHeaders),
      ...body,
      ...HEADER_BLOCKS.map((block, at) => headersFrame(3 + 2 * at, 0, block)),
      headersFrame(9, flag.priority, Buffer.concat([Buffer.alloc(5), requestHeaders])),
      frame(PRIORITY, 3, Buffer.alloc(5)),
      frame('reset', 3, number32(8)),
      frame('data', 5, Buffer.of(1), flag.endStream),
      trailers,
      frame('goAway', 0, Buffer.alloc(8)),
    ];
    const valid = Buffer.concat(frames);
    const serve = async (input: Buffer): Promise<void> => {
      const socket = new MemorySocket();
      const echoes: Echo[] = [];
      const connection = new Http2Connection(socket as Duplex as Socket, {
        clock: systemClock,
        streamsMax: 5,
        windowBytes: WINDOW_BYTES,
        keepaliveMs: { interval: 60_000, timeout: 60_000 },
        unusedMs: { timeout: 60_000, grace: 60_000 },
        accept: (stream) => echoes[echoes.push(new Echo(stream)) - 1],
      });
      await deliver(socket, Buffer.concat([PREFACE, input]));
      connection.drain();
      if (input.equals(valid)) expect(echoes).toHaveLength(5);
      for (const { closes } of echoes) expect(closes).toBe(1);
    };
    return fuzz(valid, serve, { mutations: frameMutations(frames) });
  });

  test('the client survives mutated frames', () => {
    const frames = [
      ...shared,
      frame('headers', 1, okHeaders.subarray(0, 1)),
      frame('continuation', 1, okHeaders.subarray(1), flag.endHeaders),
      ...body,
      frame('ping', 0, Buffer.alloc(8), flag.ack),
      trailers,
      frame('reset', 1, number32(0)),
    ];
    const valid = Buffer.concat(frames);
    const call = async (input: Buffer): Promise<void> => {
      const socket = new MemorySocket();
      let receivedBytes = 0;
      const ignore = (): void => undefined;
      const connection = new ClientConnection(socket as Duplex as Socket, {
        data: (bytes) => void (receivedBytes += bytes.length),
        headers: ignore,
        pong: ignore,
        ended: ignore,
        drained: ignore,
        closed: ignore,
      });
      socket.on('data', (chunk: Buffer) => connection.read(chunk));
      connection.begin({ ':method': 'POST', ':path': '/a' });
      connection.stream.write(Buffer.from('request'));
      await deliver(socket, input);
      if (input.equals(valid)) expect(receivedBytes).toBe(6);
      expect(receivedBytes).toBeLessThanOrEqual(input.length);
    };
    return fuzz(valid, call, { rejection: ConnectionError, mutations: frameMutations(frames) });
  });
});
