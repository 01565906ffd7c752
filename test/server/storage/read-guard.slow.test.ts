/** Reads of a store with a damaged table file fail, and are not reported as fatal corruption. */
import { randomBytes } from 'node:crypto';
import { mkdtemp, readdir, rm, truncate } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { createEngine } from '../../../server/storage/choose-engine.ts';
import { MemoryIdentityFile } from '../../../server/storage/data-dir/identity.ts';
import type { MemberStore } from '../../../server/storage/member-store.ts';
import { applied, ENGINES, entry, hard, openStore, putRevision, SYNC } from './member-kit.ts';

const REVISIONS = 2_000;

async function readSnapshot(store: MemberStore): Promise<void> {
  const reader = await store.openSnapshot();
  onTestFinished(() => reader.close());
  while ((await reader.nextChunk()) !== undefined);
}

async function readHistory(store: MemberStore): Promise<void> {
  const scan = await store.scanRevisions(REVISIONS, 2);
  onTestFinished(() => scan.close());
  while ((await scan.nextRevisions(500)).length > 0);
}

it.each(ENGINES)('reads of an emptied table file of %s fail with CORRUPT, and writes continue', async (name) => {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-'));
  onTestFinished(() => rm(folder, { recursive: true, force: true }));
  const identityFile = new MemoryIdentityFile();
  const first = await openStore(createEngine(name, folder), { identityFile });
  const { index, term } = (await first.load()).applied;
  const writes = Array.from({ length: REVISIONS }, (_, at) =>
    putRevision(at + 2, 0, `k${at}`, randomBytes(200).toString('hex')),
  );
  const state = { writes, applied: applied(index + 1, term + 1, REVISIONS + 1) };
  await first.save({ hardState: hard(term + 1), entries: [entry(index + 1, term + 1)], state }, SYNC);
  await first.close();

  // Opening the engine again moves the data into a table file, and loading the store opens that file.
  const onCorruption = vi.fn<(damage: Error) => void>();
  const findDamage = () => Promise.resolve({ description: 'a table', affectsReads: true });
  const store = await openStore(createEngine(name, folder), { identityFile, findDamage, onCorruption });
  onTestFinished(() => store.close());
  await store.load();
  for (const file of await readdir(folder)) if (/\.(sst|ldb)$/.test(file)) await truncate(join(folder, file));

  const failure = { code: 'CORRUPT' };
  await expect(store.readRevisions([{ main: REVISIONS / 2, sub: 0 }])).rejects.toMatchObject(failure);
  await expect(readHistory(store)).rejects.toMatchObject(failure);
  await expect(readSnapshot(store)).rejects.toMatchObject(failure);
  await expect(store.reclaim()).rejects.toMatchObject(failure);
  await store.save({ entries: [entry(index + 2, term + 1)] }, SYNC);
  expect(onCorruption).not.toHaveBeenCalled();
});
