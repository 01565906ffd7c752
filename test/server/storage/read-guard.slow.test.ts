/** Reads of a store with a damaged table file fail, and are not reported as fatal corruption. */
import { randomBytes } from 'node:crypto';
import { truncateSync } from 'node:fs';
import { expect, it, onTestFinished } from 'vitest';
import type { MemberStore } from '../../../server/storage/member-store.ts';
import { filesIn, openOnDisk, temporaryFolder } from './disk-kit.ts';
import { applied, entry, hard, putRevision } from './member-kit.ts';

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

it('reads of an emptied table file fail with CORRUPT, and writes continue', async () => {
  const folder = temporaryFolder();
  const { store: first, loaded } = await openOnDisk(folder);
  const { index, term } = loaded.applied;
  const writes = Array.from({ length: REVISIONS }, (_, at) =>
    putRevision(at + 2, 0, `k${at}`, randomBytes(200).toString('hex')),
  );
  const state = { writes, applied: applied(index + 1, term + 1, REVISIONS + 1) };
  await first.save({ hardState: hard(term + 1), entries: [entry(index + 1, term + 1)], state });
  await first.close();

  const { store, failures } = await openOnDisk(folder);
  for (const table of filesIn(folder, /\.sst$/)) truncateSync(table);

  const failure = { code: 'CORRUPT' };
  await expect(store.readRevisions([{ main: REVISIONS / 2, sub: 0 }])).rejects.toMatchObject(failure);
  await expect(readHistory(store)).rejects.toMatchObject(failure);
  await expect(readSnapshot(store)).rejects.toMatchObject(failure);
  await expect(store.reclaim()).rejects.toMatchObject(failure);
  await store.save({ entries: [entry(index + 2, term + 1)] });
  expect(failures).toEqual([]);
});
