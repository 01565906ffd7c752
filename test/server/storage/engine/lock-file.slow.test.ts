/** An open engine keeps other processes out, whatever its own process attempts on the same directory. */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { ClassicLevelEngine } from '../../../../server/storage/engine/classic-level-engine.ts';
import { RocksdbEngine } from '../../../../server/storage/engine/rocksdb-engine.ts';
import { needsRocksdb } from '../../../harness/rocksdb.ts';

const LOCKED = { code: 'LOCKED' };
/** Both engines lock the same file in the same way, and this attempt changes no data. */
const PROBE = `new (require('classic-level').ClassicLevel)(process.argv[1], { createIfMissing: false, errorIfExists: true })
  .open().catch((error) => process.stdout.write(String(error.cause.code)))`;

const isLockedForOthers = (folder: string): boolean =>
  execFileSync(process.execPath, ['-e', PROBE, folder], { encoding: 'utf8' }) === 'LEVEL_LOCKED';

describe.each([ClassicLevelEngine, ...(needsRocksdb() ? [RocksdbEngine] : [])])('%o', (Engine) => {
  it('keeps its lock after refused opens and lock probes in its own process, also through a link', async () => {
    const root = mkdtempSync(join(tmpdir(), 'quorate-lock-'));
    const [folder, link] = [join(root, 'database'), join(root, 'link')];
    const engine = new Engine(folder);
    onTestFinished(() => engine.close().finally(() => rmSync(root, { recursive: true })));
    await engine.open();
    symlinkSync(folder, link);
    for (const path of [folder, link]) {
      await expect(new Engine(path).open()).rejects.toMatchObject(LOCKED);
      await expect(new Engine(path).refuseLocked()).rejects.toMatchObject(LOCKED);
    }
    expect(isLockedForOthers(folder)).toBe(true);
    await engine.close();
    expect(isLockedForOthers(folder)).toBe(false);
  });

  it('keeps the lock of the one open that succeeds among concurrent ones', async () => {
    const folder = mkdtempSync(join(tmpdir(), 'quorate-lock-'));
    const engines = [new Engine(folder), new Engine(folder)];
    onTestFinished(async () => {
      for (const engine of engines) await engine.close();
      rmSync(folder, { recursive: true });
    });
    const results = await Promise.allSettled(engines.map((engine) => engine.open()));
    expect(results.filter(({ status }) => status === 'rejected')).toMatchObject([{ reason: LOCKED }]);
    expect(isLockedForOthers(folder)).toBe(true);
  });
});
