/** Tests the repair of a WAL on a model of the disk, because real files cannot show what a power loss would keep. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, it, onTestFinished, vi } from 'vitest';
import * as manifests from '../../../../../server/storage/engine/files/manifest.ts';
import { WalRepair, type WalRepairDeps } from '../../../../../server/storage/engine/files/wal-repair.ts';

type Manifest = manifests.Manifest;

const WRITTEN = 7;
const BEFORE: Manifest = { tables: new Map(), firstWal: 3, lastSequence: 0, flushedSequence: 0, tornTail: undefined };
const FLUSHED: Manifest = { ...BEFORE, firstWal: 4, lastSequence: WRITTEN, flushedSequence: WRITTEN };

it('a WAL repair syncs the manifest before it acknowledges a write, if the compaction still runs', async () => {
  const manifest = { inPageCache: BEFORE, onDisk: BEFORE };
  const read = vi.spyOn(manifests, 'readManifest').mockImplementation(async () => manifest.inPageCache);
  onTestFinished(() => read.mockRestore());
  const sync = async (): Promise<void> => {
    await nextTurn();
    manifest.onDisk = manifest.inPageCache;
  };
  const onRepaired = vi.fn<() => void>();
  const deps = {
    folder: { path: 'database', walPath: () => 'database/000003.log' },
    store: { ownManifest: () => ({ path: 'database/MANIFEST-000002', sync }) },
    wal: {
      damage: { number: BEFORE.firstWal, cause: 'renamed or deleted' },
      startAt: vi.fn<() => void>(),
      check: vi.fn<() => void>(),
    },
    // The engine has appended the flush to its manifest, and has not synced that file yet.
    flush: () => {
      manifest.inPageCache = FLUSHED;
      return new Promise(() => undefined);
    },
    onRepaired,
  };

  await new WalRepair(deps as unknown as WalRepairDeps).run(Buffer.from('k'), WRITTEN);

  expect(manifest.onDisk).toBe(FLUSHED);
  expect(onRepaired).toHaveBeenCalledOnce();
});
