/** Tests that reading the files of a running engine yields a consistent point-in-time view. */
import { randomBytes } from 'node:crypto';
import { mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import type { Random } from '../../../../../server/lib/random.ts';
import { everyKey } from '../../../../../server/storage/codec/keys.ts';
import { createEngine } from '../../../../../server/storage/choose-engine.ts';
import type { Engine, EngineOp } from '../../../../../server/storage/engine/engine.ts';
import { EngineFolder } from '../../../../../server/storage/engine/files/engine-folder.ts';
import { openLiveFiles } from '../../../../../server/storage/engine/files/live-files.ts';
import type { TableMerge } from '../../../../../server/storage/engine/files/table-merge.ts';
import { chance, pick, streamOf } from '../../../../../testing/virtual/draws.ts';
import { ENGINES, failureOf, NO_SYNC } from '../../member-kit.ts';
import { runs } from '../../../../harness/seed.ts';

const MOMENTS = runs({ always: 12, nightly: 40 });
const KEYS = 50;
/** Each write stores its own number under this key. */
const COUNT = Buffer.from('count');

type Contents = ReadonlyMap<string, string>;

function drawWrite(random: Random, number: number): EngineOp[] {
  const operations = Array.from({ length: random.below(10) }, (): EngineOp => {
    const key = Buffer.from(`key ${random.below(KEYS)}`);
    if (chance(random, 0.3)) return { type: 'del', key };
    // Some values are longer than a WAL block.
    return { type: 'put', key, value: Buffer.alloc(pick(random, [1, 100, 1_000, 40_000]), `${number} `) };
  });
  return [...operations, { type: 'put', key: COUNT, value: Buffer.from(String(number)) }];
}

function after(before: Contents, operations: readonly EngineOp[]): Contents {
  const now = new Map(before);
  for (const operation of operations) {
    if (operation.type === 'put') now.set(operation.key.toString(), operation.value.toString());
    else now.delete(operation.key.toString());
  }
  return now;
}

/** Reads all pairs, and inspects each page of results as late as the buffer reuse allows. */
async function contentsOf(reader: TableMerge, atATime = 7): Promise<Contents> {
  const contents = new Map<string, string>();
  for (let pairs = await reader.next(atATime); pairs.length > 0;) {
    const next = await reader.next(atATime);
    for (const [key, value] of pairs) contents.set(key.toString(), value.toString());
    pairs = next;
  }
  return contents;
}

describe.each(ENGINES)('reading the files of a running %s', (name) => {
  let location: string;
  let engine: Engine;

  beforeEach(async () => {
    location = await mkdtemp(join(tmpdir(), 'quorate-live-files-'));
    engine = createEngine(name, location);
    await engine.open();
  });
  afterEach(async () => {
    await engine.close();
    await rm(location, { recursive: true });
  });

  const open = (readers: number): Promise<readonly TableMerge[]> =>
    openLiveFiles({ path: location, range: everyKey, readers, loadedValue: (stored) => stored });

  test('gives two readers the same up-to-date snapshot during writes and compaction', async () => {
    const random = streamOf(1, name);
    const states: Contents[] = [new Map()];
    let written = 0;
    let isOver = false;
    const writing = async (): Promise<void> => {
      while (!isOver) {
        const operations = drawWrite(random, states.length);
        states.push(after(states.at(-1) ?? new Map(), operations));
        await engine.write(operations, { sync: chance(random, 0.2) });
        written = states.length - 1;
      }
    };
    const busy = writing();
    try {
      for (let moment = 0; moment < MOMENTS; moment += 1) {
        const before = written;
        const compacted = engine.compactRange(everyKey);
        const readers = await open(2);
        const [found, again] = await Promise.all(readers.map((reader) => contentsOf(reader)));
        const at = Number(found?.get(COUNT.toString()) ?? 0);
        expect(at).toBeGreaterThanOrEqual(before);
        expect(found).toEqual(states[at]);
        expect(again).toEqual(found);
        await compacted;
      }
    } finally {
      isOver = true;
      await busy;
    }
  });

  test('finds data in a table file if its WAL was just deleted', async () => {
    await engine.write([{ type: 'put', key: COUNT, value: Buffer.from('1') }], NO_SYNC);
    const folder = new EngineFolder(location);
    const [log] = (await folder.names()).logs.keys();
    const names = vi.spyOn(EngineFolder.prototype, 'names');
    names.mockImplementationOnce(async () => {
      await engine.compactRange(everyKey);
      await expect.poll(async () => (await folder.names()).logs.has(log ?? 0)).toBe(false);
      return folder.names();
    });
    const [reader] = await open(1);
    names.mockRestore();
    expect(reader && (await contentsOf(reader))).toEqual(new Map([[COUNT.toString(), '1']]));
  });

  test('keeps one page of results valid while the next is read, despite buffer reuse', async () => {
    const keys = Array.from({ length: 400 }, (_, number) => Buffer.from(`key ${1_000 + number}`));
    const valueOf = (key: Buffer): Buffer => Buffer.concat([key, randomBytes(20_000)]);
    for (const key of keys) await engine.write([{ type: 'put', key, value: valueOf(key) }], NO_SYNC);
    await engine.compactRange(everyKey);
    const [reader] = await open(1);
    const contents = reader === undefined ? new Map<string, string>() : await contentsOf(reader, 30);
    expect([...contents.keys()]).toEqual(keys.map(String));
    for (const [key, value] of contents) expect(value.slice(0, key.length)).toBe(key);
  });

  test('fails with CORRUPTION for a corrupt WAL', async () => {
    const random = streamOf(1, name);
    for (let number = 1; number < 100; number += 1) await engine.write(drawWrite(random, number), NO_SYNC);
    const log = (await readdir(location)).find((file) => file.endsWith('.log')) ?? 'none';
    const bytes = await readFile(join(location, log));
    const at = Math.floor(bytes.length / 2);
    bytes.writeUInt8(bytes.readUInt8(at) ^ 1, at);
    await writeFile(join(location, log), bytes);
    expect(await failureOf(open(1))).toMatchObject({ code: 'CORRUPTION' });
  });
});
