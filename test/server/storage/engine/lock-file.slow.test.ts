/** The lock of a store keeps other processes and threads out, whatever its own process attempts on the same directory. */
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Worker } from 'node:worker_threads';
import { describe, expect, it, onTestFinished } from 'vitest';
import { diskStore } from '../../../../server/storage/data-dir/disk-store.ts';
import { refuseLocked, STATE_FOLDER } from '../../../../server/storage/data-dir/store-folders.ts';
import { lockFolder } from '../../../../server/storage/engine/files/lock-file.ts';
import { temporaryFolder } from '../disk-kit.ts';

const LOCKED = { code: 'LOCKED' };
const MODULE = import.meta.resolve('../../../../server/storage/engine/files/lock-file.ts');

/** Returns an expression that tries the lock of a data directory, and yields a promise of "free" or the error's code. */
const probeOf = (directory: string): string => `import('${MODULE}')
  .then(({ lockFolder }) => lockFolder(${JSON.stringify(join(directory, STATE_FOLDER))}))
  .then((lock) => (lock.release(), 'free'), ({ code }) => code)`;

const probeInProcess = (directory: string): string =>
  execFileSync(process.execPath, ['-e', `${probeOf(directory)}.then(console.log)`], { encoding: 'utf8' }).trim();

async function probeInThread(directory: string): Promise<unknown> {
  const source = `${probeOf(directory)}.then((found) => require('node:worker_threads').parentPort.postMessage(found))`;
  const worker = new Worker(source, { eval: true, execArgv: [] });
  const [[found]] = await Promise.all([once(worker, 'message'), once(worker, 'exit')]);
  return found;
}

describe('the lock of a store', () => {
  it('outlasts refused opens in its own process, also through a link and in another thread, and file checks', async () => {
    const root = temporaryFolder();
    const [directory, link] = [join(root, 'data'), join(root, 'link')];
    const { engine } = diskStore(directory);
    onTestFinished(() => engine.close());
    await engine.open();
    symlinkSync(directory, link);
    for (const path of [directory, link]) {
      await expect(diskStore(path).engine.open()).rejects.toMatchObject(LOCKED);
      await expect(refuseLocked(path)).rejects.toMatchObject(LOCKED);
    }
    expect(await probeInThread(directory)).toBe('LOCKED');
    await engine.files?.findDamage();
    await engine.checkFiles(async () => undefined);
    expect(probeInProcess(directory)).toBe('LOCKED');
    await engine.close();
    expect([probeInProcess(directory), await probeInThread(directory)]).toEqual(['free', 'free']);
  });

  it('stays with the one open that succeeds among concurrent ones', async () => {
    const directory = temporaryFolder();
    const engines = [diskStore(directory).engine, diskStore(directory).engine];
    onTestFinished(async () => {
      for (const engine of engines) await engine.close();
    });
    const results = await Promise.allSettled(engines.map((engine) => engine.open()));
    expect(results.filter(({ status }) => status === 'rejected')).toMatchObject([{ reason: LOCKED }]);
    expect(probeInProcess(directory)).toBe('LOCKED');
  });

  it('works with a lock file that is not empty', async () => {
    const folder = temporaryFolder();
    writeFileSync(join(folder, 'LOCK'), 'left by another program\n');
    const lock = await lockFolder(folder);
    onTestFinished(() => lock.release());
    await expect(lockFolder(folder)).rejects.toMatchObject(LOCKED);
  });
});
