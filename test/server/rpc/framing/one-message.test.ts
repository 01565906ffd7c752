import { describe, expect, it } from 'vitest';
import { writeFramed } from '../../../../server/rpc/framing/message-frame.ts';
import { OneMessage } from '../../../../server/rpc/framing/one-message.ts';

const message = Buffer.from(Array.from({ length: 20_000 }, (_, at) => at % 251));

function wireOf(bytes: Buffer): Buffer {
  const written: Buffer[] = [];
  writeFramed({ write: (piece) => written.push(piece) > 0 }, bytes);
  return Buffer.concat(written);
}

describe('OneMessage (the body of a unary request)', () => {
  it.each([1, 3, 5, 4_096, 9_000, 30_000])('reassembles a copy of the message from chunks of %i bytes', (size) => {
    const wire = wireOf(message);
    const received = new OneMessage(message.length);
    for (let at = 0; at < wire.length; at += size) {
      expect(received.take()).toBeUndefined();
      const chunk = Buffer.from(wire.subarray(at, at + size));
      received.add(chunk);
      chunk.fill(0);
    }
    expect(received.tooLarge).toBeUndefined();
    expect(received.take()?.equals(message)).toBe(true);
    received.add(wire);
    received.add(Buffer.of(0));
    expect(received.take()).toBeUndefined();
  });

  it('accepts an empty message, and detects an oversized one by its length prefix', () => {
    const empty = new OneMessage(1);
    empty.add(wireOf(Buffer.alloc(0)));
    expect(empty.take()).toHaveLength(0);
    const large = new OneMessage(message.length - 1);
    large.add(wireOf(message).subarray(0, 5));
    expect(large.tooLarge).toBe(message.length);
  });
});
