import { expect, it, vi } from 'vitest';
import type { EngineOp } from '../../../server/storage/engine/engine.ts';
import { CrashDisk } from './crash-disk.ts';
import { compactInParts } from '../../../server/storage/reclaim.ts';

it('compactInParts splits an engine compaction into key ranges of equal data size, even with unevenly spread keys', async () => {
  const engine = new CrashDisk().newEngine();
  await engine.open();
  // As after a restore: old revisions at the beginning, new ones far away.
  const numbers = [
    ...Array.from({ length: 3_000 }, (_, at) => at),
    ...Array.from({ length: 9_000 }, (_, at) => 1e14 + at),
  ];
  const keyOf = (number: number): Buffer => Buffer.from(String(number).padStart(16, '0'));
  await engine.write(numbers.map((number): EngineOp => ({ type: 'put', key: keyOf(number), value: Buffer.alloc(84) })));
  const range = { gte: keyOf(0), lt: keyOf(9e15) };
  const compacted = vi.spyOn(engine, 'compactRange');
  await compactInParts(engine, range, 200_000);
  const parts = compacted.mock.calls.map(([part]) => part);
  expect(parts.map(({ gte }) => gte)).toEqual([range.gte, ...parts.slice(0, -1).map(({ lt }) => lt)]);
  expect(parts.at(-1)?.lt).toEqual(range.lt);
  const counts = parts.map(
    ({ gte, lt }) => numbers.filter((n) => keyOf(n).compare(gte) >= 0 && keyOf(n).compare(lt) < 0).length,
  );
  expect(counts).toEqual([2_000, 2_000, 2_000, 2_000, 2_000, 2_000, 0]);
});
