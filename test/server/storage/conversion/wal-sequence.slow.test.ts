/** Tests that the WAL check accepts whatever a power failure can leave, and reports all else as corruption. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { WalSequence } from '../../../../server/storage/conversion/wal-sequence.ts';
import {
  batchHeader,
  BLOCK_BYTES,
  encodeOperation,
  HEADER_BYTES,
  overwrite,
  recordFile,
  repeatMarker,
} from './old-files.ts';

let folder: string;

beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), 'quorate-log-chain-'));
});

afterAll(async () => {
  await rm(folder, { recursive: true });
});

interface Write {
  /** The sequence number of the write's first operation. */
  readonly first: number;
  readonly operations: number;
  /** The number of operations that repeat an earlier write. */
  readonly repeated?: number;
  readonly bytes?: number;
}

function payloadOf({ first, operations, repeated = 0, bytes = 300 }: Write): Buffer {
  const marker = repeated === 0 ? [] : [encodeOperation(repeatMarker(repeated))];
  return Buffer.concat([batchHeader(first, operations), ...marker, Buffer.alloc(bytes, `write ${first} `)]);
}

const logOf = (writes: readonly Write[]): Buffer => recordFile(writes.map(payloadOf));

interface Logs {
  readonly files: readonly Buffer[];
  /** The sequence number in the sync mark. */
  readonly synced?: number;
  /** The last sequence number in the manifest. */
  readonly before?: number;
  /** The write after this operation failed. */
  readonly last?: number;
}

/** Returns the last sequence number that the engine would recover, or the message of the corruption error. */
async function follow({ files, synced = 0, before = 0, last }: Logs): Promise<number | string> {
  const chain = new WalSequence(before, last);
  let end = before;
  const recover = ({ first, operations }: Write): boolean => {
    end = first + operations - 1;
    return true;
  };
  try {
    for (const [place, bytes] of files.entries()) {
      const path = join(folder, `${place + 1}.log`);
      await overwrite(path, bytes);
      await chain.follow(path, recover);
    }
    chain.checkEnd(synced);
    return end;
  } catch (error: unknown) {
    return error instanceof Error ? error.message.replaceAll(`${folder}/`, '') : 'no error';
  }
}

/** Returns consecutive writes of ten operations each. */
const writes = (from: number, to: number, bytes = 300): readonly Write[] =>
  Array.from({ length: to - from + 1 }, (_, place) => ({ first: (from + place - 1) * 10 + 1, operations: 10, bytes }));

function changed(file: Buffer, change: (copy: Buffer) => void): Buffer {
  const copy = Buffer.from(file);
  change(copy);
  return copy;
}

describe.each([
  ['within a block', 300],
  ['over several blocks', 70_000],
])('verification of a WAL (position of its last write: %s)', (_, bytes) => {
  const log = logOf(writes(1, 5, bytes));
  const lastAt = logOf(writes(1, 4, bytes)).length;
  const step = Math.ceil((log.length - lastAt) / 50);
  const places = Array.from({ length: 50 }, (__, place) => lastAt + place * step).filter((at) => at < log.length);

  test('reads an intact WAL to its end', async () => {
    expect(await follow({ files: [log], synced: 50 })).toBe(50);
  });

  test('accepts a truncated write only if it was not synced', async () => {
    for (const at of places) {
      const files = [log.subarray(0, at)];
      expect(await follow({ files, synced: 40 }), `cut at ${at}`).toBe(40);
      expect(await follow({ files, synced: 50 }), `cut at ${at}`).toMatch(
        /^1\.log is damaged|writes are missing at the end of 1\.log/,
      );
    }
  });

  test('accepts trailing zeros, and zeroed sectors only if the write was not synced', async () => {
    for (const at of places) {
      const sector = at - (at % 512);
      const files = [changed(log, (copy) => copy.subarray(Math.max(sector, lastAt), sector + 512).fill(0))];
      expect(await follow({ files, synced: 40 }), `sector ${sector}`).toBe(40);
      expect(await follow({ files, synced: 50 }), `sector ${sector}`).toMatch(/^1\.log is damaged/);
    }
    expect(await follow({ files: [Buffer.concat([log, Buffer.alloc(100_000)])], synced: 50 })).toBe(50);
  });

  test('reports a bit flip as corruption, even in an unsynced write', async () => {
    for (const at of [...places, ...Array.from({ length: HEADER_BYTES }, (__, place) => lastAt + place)]) {
      for (const bit of [0, 3, 7]) {
        const files = [changed(log, (copy) => copy.writeUInt8(copy.readUInt8(at) ^ (1 << bit), at))];
        expect(await follow({ files }), `bit ${bit} of byte ${at}`).toMatch(
          /^1\.log is damaged: it cannot be read from byte/,
        );
      }
    }
  });
});

test.each([1, 2, 3, 4, 5, 6, 7])(
  'WAL verification tolerates the loss of the first %i bytes of the last write only if that write was not synced',
  async (first) => {
    const before = logOf(writes(1, 3)).length + logOf(writes(4, 4, 0)).length;
    const log = logOf([...writes(1, 3), ...writes(4, 4, 4096 - first - before), ...writes(5, 5)]);
    expect(log.readUInt16LE(4096 - first + 4)).toBeGreaterThan(300);
    const files = [changed(log, (copy) => copy.fill(0, 4096 - first, 4096))];
    expect(await follow({ files, synced: 40 })).toBe(40);
    expect(await follow({ files, synced: 50 })).toMatch(/^1\.log is damaged/);
  },
);

describe('a write missing in the middle of the WAL', () => {
  const repeating = { first: 51, operations: 21, repeated: 10 };

  test('is tolerated if a write in a later block contains a copy of it', async () => {
    const log = logOf([...writes(1, 5), repeating, { first: 72, operations: 1 }]);
    const lostAt = logOf(writes(1, 4)).length;
    const whole = logOf(writes(1, 5)).length;
    // The engine skips the records that follow a gap in the same block.
    const files = [changed(log, (copy) => copy.fill(0, lostAt, whole))];
    expect(await follow({ files, synced: 40 })).toMatch(/^1\.log is damaged/);
    const early = logOf([
      { first: 1, operations: 2, bytes: 40_000 },
      { first: 3, operations: 4, repeated: 2, bytes: 40_000 },
    ]);
    expect(await follow({ files: [changed(early, (copy) => copy.fill(0, 0, BLOCK_BYTES))], synced: 6 })).toBe(6);
  });

  test('is tolerated at the end of a file if the next file contains a copy of it', async () => {
    const first = logOf(writes(1, 5));
    const cut = first.subarray(0, -20);
    expect(await follow({ files: [cut, logOf([{ ...repeating, first: 51 }])], synced: 71 })).toBe(71);
    expect(await follow({ files: [cut, logOf([{ first: 51, operations: 5 }])], synced: 55 })).toMatch(
      /^1\.log is damaged/,
    );
    expect(await follow({ files: [cut, logOf([{ ...repeating, repeated: 9 }])], synced: 71 })).toMatch(
      /^1\.log is damaged/,
    );
  });

  test('is detected by the gap in sequence numbers if no later write contains a copy of it', async () => {
    const missing = 'writes are missing before byte 0 of 2.log';
    const files = [logOf(writes(1, 4)), logOf(writes(6, 7))];
    expect(await follow({ files })).toBe(missing);
    expect(await follow({ files: files.slice(1), before: 40 })).toBe(missing.replace('2', '1'));
    expect(await follow({ files: files.slice(1), before: 50 })).toBe(70);
    expect(await follow({ files: files.slice(1), before: 60 })).toBe(70);
  });
});

describe.each([300, 70_000])('WAL verification after a failed write of %i bytes', (bytes) => {
  const log = logOf(writes(1, 4, bytes));
  const failed = logOf(writes(1, 5, bytes)).subarray(log.length);

  test('accepts a partial record followed by its retry only if the failure was recorded', async () => {
    for (const written of [1, 6, 7, 200, 4096, 32 * 1024].filter((one) => one < failed.length)) {
      const files = [Buffer.concat([log, failed.subarray(0, written), failed])];
      expect(await follow({ files, synced: 40 }), `${written} bytes`).toContain('1.log is damaged');
      expect(await follow({ files, synced: 40, last: 40 }), `${written} bytes`).toBe(40);
      expect(await follow({ files, synced: 40, last: 30 }), `${written} bytes`).toBe(40);
    }
  });

  test('still reports a bit flip in an earlier, synced record as corruption', async () => {
    const files = [changed(log, (copy) => copy.writeUInt8(copy.readUInt8(log.length - 9) ^ 1, log.length - 9))];
    expect(await follow({ files, synced: 40, last: 40 })).toContain('1.log is damaged');
  });
});

test('WAL verification accepts an empty WAL only if the MANIFEST shows that the SSTables hold every synced write', async () => {
  expect(await follow({ files: [Buffer.alloc(0)], before: 40, synced: 40 })).toBe(40);
  expect(await follow({ files: [Buffer.alloc(0)], before: 40, synced: 41 })).toContain('at the end of 1.log');
});
