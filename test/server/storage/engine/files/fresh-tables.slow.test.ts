/** Tests that reading the table files of a newly opened engine returns exactly the written data. */
import { mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { everyKey } from '../../../../../server/storage/codec/keys.ts';
import { createEngine } from '../../../../../server/storage/choose-engine.ts';
import type { Engine, EngineOp, KeyRange } from '../../../../../server/storage/engine/engine.ts';
import { FileWindow } from '../../../../../server/storage/engine/files/file-window.ts';
import { readIndex } from '../../../../../server/storage/engine/files/table-block.ts';
import { readFooter } from '../../../../../server/storage/engine/files/table-footer.ts';
import { drain } from '../engine.contract.ts';
import { chance, pick, streamOf } from '../../../../../testing/virtual/draws.ts';
import { ENGINES, failureOf, NO_SYNC } from '../../member-kit.ts';
import type { Random } from '../../../../../server/lib/random.ts';

/** A range that starts at the last key of `drawBulk`, which is also the last key of a table. */
const FROM_LAST_KEY = { ...everyKey, gte: Buffer.from([0x7a, 199]) };
const BOOTS = 6;
const RANGES = 8;

/** Returns a random key. Many keys share a prefix, and some are prefixes of others. */
function drawKey(random: Random): Buffer {
  const length = pick(random, [1, 2, 3, 17, 18, 300]);
  return Buffer.from(Array.from({ length }, (_, place) => (place < length - 2 ? 0x61 : 0x61 + random.below(12))));
}

/** Returns a random value with varying compressibility. Few are large, or the engine would do the reading. */
function drawValue(random: Random): Buffer {
  if (chance(random, 0.95)) return Buffer.alloc(random.below(100), pick(random, ['', 'a', 'value', 'long value ']));
  const bytes = Buffer.from(Array.from({ length: pick(random, [0, 1, 50, 70, 300, 5_000]) }, () => random.below(256)));
  const parts = Array.from({ length: 1 + random.below(20) }, () => bytes.subarray(random.below(bytes.length + 1)));
  return Buffer.concat([bytes, ...parts]);
}

/** Returns enough data that the tables are read directly, which a small database does not trigger. */
function drawBulk(random: Random): readonly EngineOp[] {
  return Array.from({ length: 200 }, (_, place) => {
    const value = Buffer.from(Array.from({ length: 500 }, () => random.below(256)));
    return { type: 'put', key: Buffer.from([0x7a, place]), value };
  });
}

/** Strings are much faster to compare than buffers. */
function textOf(bytes: Buffer): string {
  return bytes.toString('latin1');
}

describe.each(ENGINES)('the JavaScript SSTable reader for a just-opened %s database', (name) => {
  let location: string;
  let engine: Engine;

  const open = async (): Promise<void> => {
    engine = createEngine(name, location);
    await engine.open();
  };
  beforeEach(async () => {
    location = await mkdtemp(join(tmpdir(), 'quorate-fresh-tables-'));
    await open();
  });
  afterEach(async () => {
    await engine.close();
    await rm(location, { recursive: true });
  });

  test('returns the written data for any range, across several reopens', async () => {
    const random = streamOf(1, name);
    const expected = new Map<string, string>();
    const keys = Array.from({ length: 400 }, () => drawKey(random));
    const drawOperation = (): EngineOp => {
      const key = pick(random, keys);
      return chance(random, 0.3) ? { type: 'del', key } : { type: 'put', key, value: drawValue(random) };
    };
    const write = async (
      operations: readonly EngineOp[] = Array.from({ length: 100 }, drawOperation),
    ): Promise<void> => {
      for (const operation of operations) {
        if (operation.type === 'put') expected.set(textOf(operation.key), textOf(operation.value));
        else expected.delete(textOf(operation.key));
      }
      await engine.write(operations, NO_SYNC);
    };
    await write(drawBulk(random));
    for (let boot = 0; boot < BOOTS; boot += 1) {
      // An open iterator makes the engine keep older versions of a key in its tables.
      await write();
      const reader = engine.iterate(everyKey);
      await write();
      if (chance(random, 0.5)) await engine.compactRange(everyKey);
      await reader.close();
      await engine.close();
      await open();
      for (let count = 0; count < RANGES; count += 1) {
        const [gte, lt] = [pick(random, keys), pick(random, keys)].sort((a, b) => a.compare(b)) as [Buffer, Buffer];
        const range: KeyRange = [everyKey, FROM_LAST_KEY][count] ?? { gte, lt };
        const found = await drain(engine.iterate(range), 1 + random.below(200));
        const inside = [...expected]
          .filter(([key]) => key >= textOf(range.gte) && key < textOf(range.lt))
          .sort(([a], [b]) => (a < b ? -1 : 1));
        expect(found.map(([key, value]) => [textOf(key), textOf(value)])).toEqual(inside);
      }
    }
  });

  test('shows a later write to new iterators, but not to iterators created before the write', async () => {
    const key = Buffer.from('k');
    await engine.write([{ type: 'put', key, value: Buffer.from('old') }], NO_SYNC);
    await engine.close();
    await open();
    const before = engine.iterate(everyKey);
    await engine.write([{ type: 'put', key, value: Buffer.from('new') }], NO_SYNC);
    expect(await drain(before, 10)).toEqual([[key, Buffer.from('old')]]);
    expect(await drain(engine.iterate(everyKey), 10)).toEqual([[key, Buffer.from('new')]]);
  });

  test('fails with CORRUPTION for a table that was modified after open', async () => {
    await engine.write(drawBulk(streamOf(1, name)), NO_SYNC);
    await engine.close();
    await open();
    const table = (await readdir(location)).find((file) => /\.(sst|ldb)$/.test(file)) ?? 'none';
    const bytes = await readFile(join(location, table));
    // Corrupt a block after the first entries, which are read through the engine.
    const middle = bytes.length >> 1;
    const block = await FileWindow.over(join(location, table), async (file) => {
      const footer = await readFooter(file);
      const index = typeof footer === 'number' ? undefined : await readIndex(file, footer);
      return [...(index ?? [])].findLast(({ handle }) => handle.at <= middle)?.handle;
    });
    bytes.writeUInt8(bytes.readUInt8(middle) ^ 1, middle);
    await writeFile(join(location, table), bytes);
    expect(await failureOf(drain(engine.iterate(everyKey), 10))).toMatchObject({
      code: 'CORRUPTION',
      message: `${join(location, table)} is damaged: it cannot be read from byte ${block?.at} on`,
    });
  });
});
