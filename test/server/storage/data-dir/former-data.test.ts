import { mkdir, mkdtemp, readdir, realpath, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { openDataDirectory } from '../../../../server/storage/data-dir/data-directory.ts';
import { deleteFormerData, setDataAside } from '../../../../server/storage/data-dir/former-data.ts';

let folder = '';
beforeEach(async () => {
  folder = await realpath(await mkdtemp(join(tmpdir(), 'quorate-former-')));
});
afterEach(() => rm(folder, { recursive: true, force: true }));

it("moving a symlinked data directory aside renames the symlink's target and keeps the symlink", async () => {
  const volume = join(folder, 'volume');
  const link = join(folder, 'link');
  await mkdir(join(volume, 'data'), { recursive: true });
  await writeFile(join(volume, 'data', 'file'), 'former');
  await symlink(join(volume, 'data'), link);

  expect(await setDataAside(link)).toBe(join(volume, 'data.removed'));
  expect(await readdir(join(volume, 'data.removed'))).toEqual(['file']);
  await openDataDirectory(link);
  expect(await readdir(join(volume, 'data'))).toEqual([]);

  await deleteFormerData(link);
  expect(await readdir(volume)).toEqual(['data']);
  expect((await readdir(folder)).toSorted()).toEqual(['link', 'volume']);
});
