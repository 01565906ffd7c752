/** Tests that the cleaner deletes a range, and compacts it only if enough was deleted. */
import { expect, test } from 'vitest';
import { everyKey } from '../../../../server/storage/codec/keys.ts';
import { GuardedEngine } from '../../../../server/storage/engine/guarded-engine.ts';
import { MemoryBinding } from '../../../../server/storage/engine/memory-engine.ts';
import { RangeCleaner } from '../../../../server/storage/engine/range-cleaner.ts';
import { drain } from './engine.contract.ts';

class CountingBinding extends MemoryBinding {
  compactions = 0;

  override async compactRange(): Promise<void> {
    this.compactions += 1;
  }
}

test.each([
  { what: 'a few small values', keys: 10, bytes: 10, compactions: 0 },
  { what: 'many keys', keys: 10_000, bytes: 1, compactions: 1 },
  { what: 'large values', keys: 16, bytes: 1024 * 1024, compactions: 1 },
])(
  'deleting a key range compacts the storage engine only if the range is large: $compactions compactions for $what',
  async ({ keys, bytes, compactions }) => {
    const binding = new CountingBinding();
    const engine = new GuardedEngine(binding);
    await engine.open();
    const value = Buffer.alloc(bytes);
    for (let key = 0; key < keys; key += 1) await engine.write([{ type: 'put', key: Buffer.from(`l${key}`), value }]);
    await new RangeCleaner(engine).clean(everyKey);
    expect(await drain(engine.iterate(everyKey), 100)).toEqual([]);
    expect(binding.compactions).toBe(compactions);
    await engine.close();
  },
);
