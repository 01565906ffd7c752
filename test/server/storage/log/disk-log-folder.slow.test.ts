/** Runs the log on real files, in a process that is killed while it appends. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { copyFile, readdir, readFile, readlink, rename, rm, truncate } from 'node:fs/promises';
import { constants } from 'node:fs';
import { createInterface } from 'node:readline';
import { expect, it } from 'vitest';
import { DiskCalls } from '../../../../server/storage/disk-calls.ts';
import { diskLogFolder } from '../../../../server/storage/log/disk-log-folder.ts';
import { needsLinux } from '../../../harness/requirements.ts';
import { temporaryFolder } from '../disk-kit.ts';
import { contentOf, entryAt, lastIndexOf, openEmpty } from './log-model.ts';

/** Appends entries and trims older ones until it is killed. It prints the index of each durable entry. */
const WRITER = `
  import { diskLogFolder } from '${import.meta.resolve('../../../../server/storage/log/disk-log-folder.ts')}';
  import { contentOf, entryAt, lastIndexOf, reopen } from '${import.meta.resolve('./log-model.ts')}';
  const folder = diskLogFolder(process.argv[1]);
  const content = await contentOf(folder);
  const { metadata, hardState } = content;
  const log = await reopen(folder);
  for (let index = lastIndexOf(content) + 1; ; index += 1) {
    const trimmed = { ...metadata, logStart: { ...metadata.logStart, index: Math.max(0, index - 20) } };
    await log.append({ entries: [entryAt(index, 1, 700)], metadata: trimmed, hardState: { ...hardState, commit: index } });
    console.log(index);
  }`;

it('a log on disk keeps every acknowledged entry through kills, and deletes its trimmed segments', async () => {
  const folder = diskLogFolder(temporaryFolder());
  await (await openEmpty(folder)).close();
  for (let kill = 1; kill <= 4; kill += 1) {
    const args = ['--input-type=module', '--eval', WRITER, folder.path];
    const writer = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'] });
    const closed = once(writer, 'close');
    const acknowledged: number[] = [];
    for await (const line of createInterface(writer.stdout))
      if (acknowledged.push(Number(line)) === 31 * kill) writer.kill('SIGKILL');
    expect(await closed).toEqual([null, 'SIGKILL']);
    const content = await contentOf(folder);
    const lastIndex = lastIndexOf(content);
    expect(lastIndex).toBeGreaterThanOrEqual(acknowledged.at(-1) ?? Infinity);
    expect(content.entries).toEqual(
      Array.from({ length: 20 }, (_, offset) => entryAt(lastIndex - 19 + offset, 1, 700)),
    );
    expect((await folder.list()).length).toBeLessThan(12);
  }
});

it('a log on disk reports an append to the monitor of stalled disks, as a synced write', async () => {
  let now = 0;
  const syncedFlags: boolean[] = [];
  const calls = new DiskCalls({ now: () => now }, (_, isSynced) => syncedFlags.push(isSynced));
  const folder = diskLogFolder(temporaryFolder(), calls);
  await folder.write('segment', Buffer.alloc(512));
  const file = await folder.openSynced('segment');
  const written = file.write(Buffer.from('record'), 0);
  now = 70_000;
  expect(calls.longestMs).toBe(70_000);
  await written;
  await file.close();
  expect([calls.longestMs, syncedFlags]).toEqual([0, [true]]);
});

it.each<[string, (path: string) => Promise<void>]>([
  ['deleted', (path) => rm(path)],
  ['moved', (path) => rename(path, `${path}.1`)],
  ['replaced by a copy', (path) => copyFile(path, `${path}.1`).then(() => rename(`${path}.1`, path))],
  ['emptied', (path) => truncate(path, 0)],
  ['extended', (path) => truncate(path, 513)],
])('an open segment counts as lost once it was %s', async (_, change) => {
  const folder = diskLogFolder(temporaryFolder());
  await folder.write('segment', Buffer.alloc(512));
  const file = await folder.openSynced('segment');
  const wasLost = file.isLost?.();
  await change(`${folder.path}/segment`);
  await file.write(Buffer.from('record'), 0);
  expect([wasLost, file.isLost?.()]).toEqual([false, true]);
  await file.close();
});

it.runIf(needsLinux())('a log on disk opens its segments with O_DSYNC, and closes all its files', async () => {
  const path = temporaryFolder();
  const openFiles = async () => {
    const found = (await readdir('/proc/self/fd')).map(async (descriptor) => {
      const target = await readlink(`/proc/self/fd/${descriptor}`).catch(() => '');
      return target.startsWith(path) ? [{ descriptor, target }] : [];
    });
    return (await Promise.all(found)).flat();
  };
  const log = await openEmpty(diskLogFolder(path));
  const active = (await openFiles()).find(({ target }) => target.endsWith('1.seg'));
  const [, flags = ''] =
    /^flags:\s+(\d+)/m.exec(await readFile(`/proc/self/fdinfo/${active?.descriptor}`, 'utf8')) ?? [];
  expect(Number.parseInt(flags, 8) & constants.O_DSYNC).toBe(constants.O_DSYNC);
  await log.close();
  expect(await openFiles()).toEqual([]);
});
