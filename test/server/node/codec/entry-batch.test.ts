import { LogBatch, LogCommand } from '../../../../proto/gen/quorate/internal/command.ts';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { InvariantError } from '../../../../common/assert.ts';
import { encodeCommand } from '../../../../server/node/codec/command-codec.ts';
import { batchLengths, commandsIn, encodeBatch } from '../../../../server/node/codec/entry-batch.ts';
import { LIMITS } from '../../../../server/node/limits.ts';

const half = LIMITS.batchBytesMax / 2;

function commands(...sizes: readonly (number | 'alone')[]) {
  return sizes.map((size) => ({
    data: Buffer.alloc(size === 'alone' ? 1 : size),
    isBatchable: size !== 'alone',
    level: 0,
  }));
}

function encoded(seq: number, key = 'k'): Buffer {
  const put = { key, value: 'v', lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false };
  return encodeCommand({ member: 1n, boot: 1, seq }, { kind: 'put', ...put });
}

describe('batching of commands into Raft log entries', () => {
  it('packs commands into log entries in order, up to the size limit', () => {
    expect(batchLengths(commands(half, half, 1, 1))).toEqual([2, 2]);
    expect(batchLengths(commands(1, LIMITS.batchBytesMax, 1))).toEqual([1, 1, 1]);
    expect(batchLengths([])).toEqual([]);
  });

  it('gives an unbatchable or oversized command its own log entry', () => {
    expect(batchLengths(commands(1, 1, 'alone', 1, 1))).toEqual([2, 1, 2]);
    expect(batchLengths(commands('alone', 'alone', 1))).toEqual([1, 1, 1]);
    expect(batchLengths(commands(1, 3 * half, 1))).toEqual([1, 1, 1]);
  });

  it('assigns every command to exactly one non-empty batch', async () => {
    const sizes = fc.array(fc.oneof(fc.constant('alone' as const), fc.integer({ min: 1, max: LIMITS.batchBytesMax })));
    await fc.assert(
      fc.property(sizes, (drawn) => {
        const lengths = batchLengths(commands(...drawn));
        expect(lengths.reduce((sum, length) => sum + length, 0)).toBe(drawn.length);
        expect(lengths.every((length) => length > 0)).toBe(true);
      }),
    );
  });
});

describe('command batch codec', () => {
  it('matches the generated protobuf codec', () => {
    const parts = [encoded(1), encoded(2, 'x'.repeat(500)), encoded(3)];
    const read = LogBatch.decode(encodeBatch(parts));
    expect(read.commands).toEqual(parts.map((part) => LogCommand.decode(part)));
    expect(Buffer.from(LogBatch.encode(read).finish())).toEqual(encodeBatch(parts));
  });

  it('preserves the order of commands', () => {
    const parts = [encoded(1), encoded(2), encoded(3)];
    expect(commandsIn(encodeBatch(parts)).map((part) => Buffer.from(part))).toEqual(parts);
  });

  it('encodes a single command without a wrapper', () => {
    expect(encodeBatch([encoded(1)])).toEqual(encoded(1));
    expect(commandsIn(encoded(1))).toEqual([encoded(1)]);
    expect(commandsIn(Buffer.alloc(0))).toEqual([Buffer.alloc(0)]);
  });

  it('rejects a truncated batch', () => {
    const whole = encodeBatch([encoded(1), encoded(2)]);
    expect(() => commandsIn(whole.subarray(0, whole.length - 1))).toThrow(InvariantError);
  });
});
