/** Tests the bbolt writer. test/compatibility/conformance/backup.long.test.ts restores whole backups with a real etcd. */
import { expect, it } from 'vitest';
import { boltFileOf, type Slices } from '../../../../server/storage/etcd-snapshot/bolt-file.ts';
import { revisionElement, settingElement } from '../../../../server/storage/etcd-snapshot/etcd-records.ts';
import { number64 } from '../../../../server/storage/etcd-snapshot/etcd-records.ts';

async function fileOf(slices: () => Slices): Promise<Buffer> {
  const spare: Buffer[] = [];
  const { bytes, pieces } = await boltFileOf(slices(), slices(), spare);
  const all: Buffer[] = [];
  for await (const piece of pieces) {
    all.push(Buffer.from(piece));
    // Stale bytes in a reused buffer must not leak into the file.
    spare.push(piece.fill(0xff));
  }
  const file = Buffer.concat(all);
  expect(file.length).toBe(bytes + 32);
  return file;
}

it('the bbolt writer produces the same bytes as etcd for one key', async () => {
  const kv = { key: 'a', value: 'b', createRevision: 2, modRevision: 2, version: 1, lease: 0n };
  const file = await fileOf(async function* () {
    yield ['key', [revisionElement({ revision: { main: 2, sub: 0 }, tombstone: false, kv })]];
    yield ['meta', [settingElement('consistent_index', number64(5))]];
  });
  expect(file.length).toBe(20_512);
  expect(file.subarray(-32).toString('hex')).toBe('eb5a8a90a22c4f9c632c49b4b31bb8ec01706f87545773ad69a108561b129df6');
});

it.each([300, 700, 3_000, 10_000, 40_000, 300_000])(
  'the bbolt writer wastes little space with values of %i bytes',
  async (bytes) => {
    const elements = Array.from({ length: 500 }, (_, number) => ({
      key: number64(number),
      value: Buffer.alloc(bytes),
    }));
    const file = await fileOf(async function* () {
      yield ['key', elements];
    });
    expect(file.length).toBeLessThan(500 * (bytes + 24) * 1.08 + 5 * 4_096);
  },
);

interface Page {
  readonly depth: number;
  readonly firstKey: string;
}

/** Walks the subtree of a page, and checks the invariants that etcd needs to modify the file. */
function walk(file: Buffer, id: number, seen: Map<string, number>): Page {
  const at = id * 4_096;
  expect(Number(file.readBigUInt64LE(at))).toBe(id);
  const [kind, count] = [file.readUInt16LE(at + 8), file.readUInt16LE(at + 10)];
  const keys: string[] = [];
  const depths = new Set<number>();
  for (let element = at + 16; element < at + 16 + count * 16; element += 16) {
    const field = (offset: number): number => file.readUInt32LE(element + offset);
    if (kind === 2) {
      const [start, bytes] = [element + field(4), field(8)];
      keys.push(file.toString('latin1', start, start + bytes));
      seen.set(keys.at(-1) ?? '', field(12));
      continue;
    }
    const start = element + field(0);
    keys.push(file.toString('latin1', start, start + field(4)));
    const child = walk(file, field(8), seen);
    expect(child.firstKey).toBe(keys.at(-1));
    depths.add(child.depth);
  }
  expect(keys).toEqual(keys.toSorted());
  if (kind === 2) return { depth: 1, firstKey: keys[0] ?? '' };
  expect(count).toBeGreaterThan(1);
  expect(depths.size).toBe(1);
  return { depth: 1 + Math.max(...depths), firstKey: keys[0] ?? '' };
}

it.each([0, 1, 119, 120, 121, 122, 239, 240, 241, 15_000])(
  'the bbolt writer builds a valid B+tree for a bucket of %i pages',
  async (pages) => {
    // One element fills a page; some take several.
    const elements = Array.from({ length: pages }, (_, number) => ({
      key: number64(number),
      value: Buffer.alloc(number % 50 === 7 ? 9_000 : 4_000, number),
    }));
    const file = await fileOf(async function* () {
      yield ['key', elements.slice(0, 100)];
      yield ['key', elements.slice(100)];
      yield ['meta', []];
    });
    const seen = new Map<string, number>();
    const buckets = 2 * 4_096;
    const value = buckets + 16 + file.readUInt32LE(buckets + 20) + file.readUInt32LE(buckets + 24);
    walk(file, Number(file.readBigUInt64LE(value)), seen);
    expect([...seen.values()]).toEqual(elements.map((element) => element.value.length));
  },
);
