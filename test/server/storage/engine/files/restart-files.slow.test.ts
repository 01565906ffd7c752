import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { EngineFolder } from '../../../../../server/storage/engine/files/engine-folder.ts';
import { HeldStore } from '../../../../../server/storage/engine/files/held-store.ts';
import { LiveWal } from '../../../../../server/storage/engine/files/live-wal.ts';
import type { Manifest } from '../../../../../server/storage/engine/files/manifest.ts';
import { RestartFiles } from '../../../../../server/storage/engine/files/restart-files.ts';
import { SyncMark } from '../../../../../server/storage/engine/files/sync-mark.ts';

const EMPTY: Manifest = { tables: new Map(), firstWal: 3, lastSequence: 1, flushedSequence: 0, tornTail: undefined };
const WITH_TABLE: Manifest = {
  ...EMPTY,
  tables: new Map([[5, { size: 1, firstKey: Buffer.of(1), lastKey: Buffer.of(1) }]]),
};

it('RestartFiles.canCompact ignores a missing table only if a compaction has removed it from the manifest', async () => {
  const folder = new EngineFolder(mkdtempSync(join(tmpdir(), 'quorate-restart-files-')));
  onTestFinished(() => rmSync(folder.path, { recursive: true }));
  const files = new RestartFiles(folder, new LiveWal(folder, new HeldStore(folder, new SyncMark(folder.path))));
  const canCompact = (...manifests: Manifest[]) => files.canCompact(async () => manifests.shift());
  expect(await canCompact(WITH_TABLE, EMPTY)).toBe(true);
  expect(await canCompact(WITH_TABLE, WITH_TABLE)).toBe(false);
});
