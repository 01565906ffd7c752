/** Tests the corruption checks on files that LevelDB and RocksDB wrote. */
import { execFileSync } from 'node:child_process';
import { cp, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { everyKey } from '../../../../../server/storage/codec/keys.ts';
import { createEngine } from '../../../../../server/storage/choose-engine.ts';
import type { Engine, EngineOp } from '../../../../../server/storage/engine/engine.ts';
import { storedCrcOf } from '../../../../../server/storage/engine/files/crc32c.ts';
import { readFailure } from '../../../../../server/storage/engine/files/corruption.ts';
import { WalSequence } from '../../../../../server/storage/engine/files/wal-sequence.ts';
import { readSyncMark } from '../../../../../server/storage/engine/files/sync-mark.ts';
import { drain } from '../engine.contract.ts';
import { pick, streamOf } from '../../../../../testing/virtual/draws.ts';
import { ENGINES, failureOf, SYNC } from '../../member-kit.ts';
import { needsLinux } from '../../../../harness/requirements.ts';

test('a failed read of a database file is reported as corruption for EIO, but not for EACCES', () => {
  const failure = (code: string): Error => Object.assign(new Error(code), { code });
  const expected = { code: 'CORRUPTION', message: '/data/1.log is damaged: the disk cannot read it (EIO)' };
  expect(readFailure('/data/1.log', failure('EIO'))).toMatchObject(expected);
  expect(readFailure('/data/1.log', failure('EACCES'))).toMatchObject({ message: 'EACCES' });
});

/** Simulates a full disk by limiting the file size of this process. */
function limitFiles(bytes: number | 'unlimited'): void {
  execFileSync('prlimit', ['--pid', String(process.pid), `--fsize=${bytes}:`]);
}

const BLOCK_BYTES = 32 * 1024;

/** A fragment of a manifest record (type 1: whole, 2: first, 4: last) that sets the previous log number to 0, `fields` times. */
function fragment(type: number, fields: number): Buffer {
  const bytes = Buffer.concat([Buffer.alloc(7), Buffer.alloc(2 * fields, Buffer.of(9, 0))]);
  bytes.writeUInt16LE(2 * fields, 4);
  bytes[6] = type;
  bytes.writeInt32LE(storedCrcOf(bytes, 6, bytes.length));
  return bytes;
}

describe.each(ENGINES)('the database files of %s', (name) => {
  let folder: string;
  let location: string;

  beforeEach(async () => {
    folder = await mkdtemp(join(tmpdir(), 'quorate-engine-files-'));
    location = join(folder, 'database');
  });

  afterEach(async () => {
    await rm(folder, { recursive: true });
  });

  const put = (key: string, bytes = 10): EngineOp => ({
    type: 'put',
    key: Buffer.from(key),
    value: Buffer.alloc(bytes, key),
  });

  async function withEngine(work: (engine: Engine) => Promise<void>, path = location): Promise<void> {
    const engine = createEngine(name, path);
    await engine.open();
    try {
      await work(engine);
    } finally {
      await engine.close();
    }
  }

  /** Writes two table files and a WAL. */
  async function fill(): Promise<void> {
    for (const boot of ['a', 'b', 'c']) {
      await withEngine(async (engine) => {
        for (let key = 0; key < 20; key += 1) await engine.write([put(`${boot}${key}`, 500)], SYNC);
      });
    }
  }

  const keys = async (): Promise<number> => {
    let found = 0;
    await withEngine(async (engine) => {
      found = (await drain(engine.iterate(everyKey), 100)).length;
    });
    return found;
  };

  const file = async (pattern: RegExp): Promise<string> => {
    const names = (await readdir(location)).filter((candidate) => pattern.test(candidate)).sort();
    return join(location, names.at(-1) ?? 'none');
  };

  const refusal = async (): Promise<string> => {
    const failure = await failureOf(createEngine(name, location).open());
    expect(failure).toMatchObject({ code: 'CORRUPTION' });
    return failure.message;
  };

  test('the file that records the last fsynced sequence number matches the WAL after random writes and reopens', async () => {
    const random = streamOf(1, name);
    const logs: string[] = [];
    for (let boot = 0; boot < 4; boot += 1) {
      await withEngine(async (engine) => {
        for (let write = 0; write < 40; write += 1) {
          const key = `key ${random.below(30)}`;
          const ops = Array.from({ length: 1 + random.below(5) }, () =>
            pick(random, [put(key, random.below(3000)), { type: 'del', key: Buffer.from(key) } as const]),
          );
          await Promise.all([
            engine.write(ops, { sync: random.below(2) === 0 }),
            engine.write([put('same turn')], SYNC),
          ]);
        }
        if (boot === 2) await engine.compactRange(everyKey);
        await engine.write([put('last')], SYNC);
      });
      const chain = new WalSequence(Number.MAX_SAFE_INTEGER);
      logs.push(await file(/\.log$/));
      await chain.follow(await file(/\.log$/));
      expect(await readSyncMark(location)).toEqual({ operation: chain.end, isLast: false });
    }
    expect(new Set(logs).size).toBe(4);
  });

  test('no write is lost when the WAL rolls over to a new file', async () => {
    const MIB = 1024 * 1024;
    await withEngine(async (engine) => {
      for (let key = 0; key < 70; key += 1) await engine.write([put(`large ${key}`, MIB)], SYNC);
      await engine.write([put('last')], SYNC);
    });
    expect(await keys()).toBe(71);
  });

  test.runIf(needsLinux())('writes before a disk-full error survive a reopen', async () => {
    for (const bytes of [300, 100_000, 3_000_000]) {
      const path = join(folder, `${bytes}`);
      let written = 0;
      await withEngine(async (engine) => {
        await engine.write([put('first')], SYNC);
        limitFiles(8192);
        try {
          for (;;) {
            await engine.write([put(`key ${written}`, bytes)], SYNC);
            written += 1;
          }
        } catch (error: unknown) {
          expect(error).toMatchObject({ message: expect.stringContaining('File too large') });
        } finally {
          // On close, RocksDB writes its failed buffer again, and now that succeeds.
          limitFiles('unlimited');
        }
      }, path);
      await withEngine(async (engine) => {
        const found = await drain(engine.iterate(everyKey), 100);
        expect(found.length, `${bytes} bytes`).toBeGreaterThanOrEqual(1 + written);
        await engine.write([put('later')], SYNC);
      }, path);
      expect(await readSyncMark(path)).toMatchObject({ isLast: false });
      await withEngine(async (engine) => expect(await engine.get(Buffer.from('later'))).toBeDefined(), path);
    }
  });

  test('the file that records the last fsynced sequence number is ignored if it is missing or corrupt', async () => {
    await fill();
    await writeFile(join(location, 'synced'), '0000000000009999 00000000\n');
    expect(await keys()).toBe(60);
    await rm(join(location, 'synced'));
    expect(await keys()).toBe(60);
  });

  test('a truncated or missing WAL is reported as corruption', async () => {
    await fill();
    const log = await file(/\.log$/);
    const bytes = await readFile(log);
    await writeFile(log, bytes.subarray(0, bytes.length / 2));
    expect(await refusal()).toContain(log);
    await writeFile(log, '');
    expect(await refusal()).toContain(`writes are missing at the end of ${log}, which has 0 bytes`);
    await rm(log);
    expect(await refusal()).toContain('the log files (*.log) are missing');
  });

  test('a missing, truncated or modified table file is reported by name', async () => {
    await fill();
    const table = await file(/\.(ldb|sst)$/);
    const bytes = await readFile(table);
    for (let at = 0; at < bytes.length; at += 97) {
      const corrupted = Buffer.from(bytes);
      corrupted.writeUInt8(bytes.readUInt8(at) ^ 0x10, at);
      await writeFile(table, corrupted);
      expect(await refusal(), `byte ${at}`).toContain(`${table} is damaged: it cannot be read from byte`);
    }
    await writeFile(table, bytes.subarray(0, -1));
    expect(await refusal()).toContain(`it has ${bytes.length - 1} bytes, and ${bytes.length} were written`);
    await rm(table);
    expect(await refusal()).toMatch(/the table file \d+ is missing/);
  });

  test('checkFiles detects table corruption at run time, and ignores tables deleted by compaction', async () => {
    await fill();
    const checked = (engine: Engine, meanwhile = async (): Promise<void> => undefined): Promise<void> =>
      engine.checkFiles(meanwhile);
    await withEngine(async (engine) => {
      let isCompacted = false;
      await checked(engine, async () => {
        if (!isCompacted) await engine.compactRange(everyKey);
        isCompacted = true;
      });
      await checked(engine);
      const table = await file(/\.(ldb|sst)$/);
      const bytes = await readFile(table);
      const corrupted = Buffer.from(bytes);
      corrupted.writeUInt8(bytes.readUInt8(100) ^ 1, 100);
      await writeFile(table, corrupted);
      expect(await failureOf(checked(engine))).toMatchObject({
        code: 'CORRUPTION',
        message: expect.stringContaining(table),
      });
      await writeFile(table, bytes);
      await checked(engine);
      await rm(table);
      await checked(engine);
      expect(await engine.findDamage?.()).toEqual({
        description: expect.stringMatching(/the table file \d+ is missing/),
        affectsReads: true,
      });
      await writeFile(table, bytes);
    });
  });

  test('a missing or bit-flipped MANIFEST or CURRENT file is reported as corruption', async () => {
    await fill();
    for (const path of [join(location, 'CURRENT'), await file(/^MANIFEST/)]) {
      const bytes = await readFile(path);
      for (let at = 0; at < bytes.length; at += 1) {
        const corrupted = Buffer.from(bytes);
        corrupted.writeUInt8(bytes.readUInt8(at) ^ (1 << (at % 8)), at);
        await writeFile(path, corrupted);
        expect(await refusal(), `byte ${at} of ${path}`).toContain(location);
      }
      await rm(path);
      expect(await refusal()).toContain(`${path} is missing`);
      await writeFile(path, bytes);
    }
    expect(await keys()).toBe(60);
  });

  /** Appends an edit that changes nothing and starts 1,001 bytes before a block boundary. */
  async function manifestAcrossBlocks(): Promise<{ path: string; bytes: Buffer }> {
    await fill();
    const path = await file(/^MANIFEST/);
    const written = await readFile(path);
    const parity = written.length % 2 === 0 ? [] : [fragment(1, 1)];
    const start = Buffer.concat([written, ...parity]);
    const padding = fragment(1, (BLOCK_BYTES - 1_001 - start.length - 7) / 2);
    return { path, bytes: Buffer.concat([start, padding, fragment(2, 497), fragment(4, 600)]) };
  }

  test.each([
    ['all of it', -1_001, 1_207],
    ['its first fragment', -1_001, 0],
    ['its last fragment', 0, 1_207],
    ['the sectors at the boundary', -512, 512],
  ])('the database opens without its last MANIFEST record if a power failure zeroed %s', async (_, from, to) => {
    const { path, bytes } = await manifestAcrossBlocks();
    await writeFile(path, bytes.fill(0, BLOCK_BYTES + from, BLOCK_BYTES + to));
    expect(await keys()).toBe(60);
  });

  test('a zeroed MANIFEST record is reported as corruption if another record follows it', async () => {
    const { path, bytes } = await manifestAcrossBlocks();
    bytes.fill(0, BLOCK_BYTES - 512, BLOCK_BYTES + 512);
    for (const next of [fragment(1, 1), fragment(2, 1)]) {
      await writeFile(path, Buffer.concat([bytes, next]));
      expect(await refusal()).toContain(`${path} is damaged: it cannot be read from byte ${BLOCK_BYTES - 1_001} on`);
    }
  });

  test('a zeroed MANIFEST record of a completed compaction is reported as corruption, and the file is not truncated', async () => {
    await fill();
    let [path, zeroed] = ['', Buffer.alloc(0)];
    await withEngine(async (engine) => {
      path = await file(/^MANIFEST/);
      zeroed = Buffer.concat([await readFile(path), Buffer.alloc(2 * BLOCK_BYTES)]);
      await engine.write([put('a0'), put('c9')], SYNC);
      await engine.compactRange(everyKey);
    });
    await writeFile(path, zeroed);
    await refusal();
    expect((await readFile(path)).length).toBe(zeroed.length);
  });

  test.each([
    [-1_024, 0],
    [0, 1_024],
    [-512, 512],
  ])(
    'the database opens without its unsynced last WAL record if that is torn (zeros at %i to %i from a block boundary)',
    async (from, to) => {
      let synced: Buffer = Buffer.alloc(0);
      await withEngine(async (engine) => {
        await engine.write([put('synced')], SYNC);
        synced = await readFile(join(location, 'synced'));
        await engine.write([put('torn', 70_000)], SYNC);
      });
      await writeFile(join(location, 'synced'), synced);
      const log = await file(/\.log$/);
      await writeFile(log, (await readFile(log)).fill(0, BLOCK_BYTES + from, BLOCK_BYTES + to));
      expect(await keys()).toBe(1);
    },
  );

  test('a large write batch is processed in parts, so that it does not block the event loop', async () => {
    let turn = 0;
    const lastReadIn: number[] = [];
    const operations = Array.from({ length: 6_000 }, (_, place) => ({
      type: 'put' as const,
      key: Buffer.from(`key ${place}`),
      get value(): Buffer {
        lastReadIn[place] = turn;
        return Buffer.from('value');
      },
    }));
    let ticker = setImmediate(function tick() {
      turn += 1;
      ticker = setImmediate(tick);
    });
    await withEngine((engine) => engine.write(operations, SYNC)).finally(() => clearImmediate(ticker));
    expect(new Set(lastReadIn).size).toBe(3);
  });

  test('a directory in use fails with LOCKED, not CORRUPTION, even if a file is missing', async () => {
    await withEngine(async (engine) => {
      await engine.write([put('held')], SYNC);
      await rm(await file(/\.log$/));
      expect(await failureOf(createEngine(name, location).open())).toMatchObject({ code: 'LOCKED' });
    });
  });

  test('the leftovers of a crash during the first open are not corruption', async () => {
    await withEngine(async () => undefined);
    const manifest = await file(/^MANIFEST/);
    const copy = join(folder, 'copy');
    await cp(manifest, join(copy, manifest.slice(location.length)));
    await withEngine(async (engine) => engine.write([put('first')], SYNC), copy);
  });
});
