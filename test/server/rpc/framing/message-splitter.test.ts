import { Writable } from 'node:stream';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { writeFramed } from '../../../../server/rpc/framing/message-frame.ts';
import { FramingError, MessageSplitter } from '../../../../server/rpc/framing/message-splitter.ts';

const BYTES_MAX = 200_000;
const messages = [Buffer.from('one'), Buffer.alloc(0), Buffer.alloc(100_000, 'x'), Buffer.from('last')];
const wire = written();

function written(): Buffer {
  const chunks: Buffer[] = [];
  const stream = new Writable({
    write: (chunk: Buffer, _encoding, done) => {
      chunks.push(chunk);
      done();
    },
  });
  for (const message of messages) writeFramed(stream, message);
  return Buffer.concat(chunks);
}

function split(chunks: readonly Buffer[]): readonly Buffer[] {
  const splitter = new MessageSplitter(BYTES_MAX);
  return chunks.flatMap((chunk) => splitter.add(chunk));
}

function inChunksOf(size: number, bytes: Buffer): readonly Buffer[] {
  return Array.from({ length: Math.ceil(bytes.length / size) }, (_, at) => bytes.subarray(at * size, (at + 1) * size));
}

describe('MessageSplitter (the parser of length-prefixed gRPC messages)', () => {
  it.each([1, 2, 5, 7, 16_384, wire.length])('reassembles gRPC messages from chunks of %i bytes', (size) => {
    expect(Buffer.concat(messages).equals(Buffer.concat(split(inChunksOf(size, wire))))).toBe(true);
    expect(split(inChunksOf(size, wire)).map(({ length }) => length)).toEqual(messages.map(({ length }) => length));
  });

  it('reassembles messages from random chunks without overallocating', async () => {
    const sizes = fc.array(fc.oneof(fc.integer({ min: 1, max: 12 }), fc.integer({ min: 1, max: 70_000 })));
    await fc.assert(
      fc.property(sizes, (lengths) => {
        let rest = wire;
        const chunks = lengths.map((length) => {
          const chunk = rest.subarray(0, length);
          rest = rest.subarray(length);
          return chunk;
        });
        const received = split([...chunks, rest]);
        expect(received.map(({ length }) => length)).toEqual(messages.map(({ length }) => length));
        expect(Buffer.concat(received).equals(Buffer.concat(messages))).toBe(true);
        expect(received[2]?.buffer.byteLength).toBeLessThan(100_010);
      }),
    );
  });

  it('copies complete messages out of the network buffer', () => {
    const chunk = Buffer.from(wire);
    const [first] = split([chunk]);
    chunk.fill(0);
    expect(first?.toString()).toBe('one');
  });

  it('copies partial messages out of the network buffer', () => {
    const splitter = new MessageSplitter(BYTES_MAX);
    const received = inChunksOf(6_000, wire).flatMap((view) => {
      const chunk = Buffer.from(view);
      const whole = splitter.add(chunk);
      chunk.fill(0);
      return whole;
    });
    expect(Buffer.concat(received).equals(Buffer.concat(messages))).toBe(true);
  });

  it('rejects an oversized message by its length prefix', () => {
    const head = Buffer.from([0, 0, 0, 0, 0]);
    head.writeUInt32BE(BYTES_MAX, 1);
    expect(split([head])).toEqual([]);
    head.writeUInt32BE(BYTES_MAX + 1, 1);
    expect(() => split([head])).toThrow(`(${BYTES_MAX + 1} vs ${BYTES_MAX})`);
  });

  it('rejects a compressed message and an invalid flag byte', () => {
    for (const flag of [1, 2, 0x47]) expect(() => split([Buffer.from([flag, 0, 0, 0, 1, 0])])).toThrow(FramingError);
  });
});
