/** Runs the restart check on a real data directory, one check at a time. */
import * as fs from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { silentLogger } from '../../../server/lib/logger.ts';
import { identityFileIn } from '../../../server/storage/data-dir/data-directory.ts';
import { storePathsIn } from '../../../server/storage/data-dir/disk-store.ts';
import { foundingIdentity, writeIdentity } from '../../../server/storage/data-dir/identity.ts';
import { KeptIdentityFile } from '../../../server/storage/data-dir/kept-identity.ts';
import { RestartCheck } from '../../../server/storage/restart-check.ts';
import { fileIn, openOnDisk, segmentsIn, temporaryFolder } from './disk-kit.ts';

const identityOf = (memberId: bigint) => foundingIdentity({ clusterId: 1n, memberId }, new Map(), undefined);

async function start({ isRelative = false } = {}) {
  const root = temporaryFolder();
  const paths = {
    configured: join(root, 'link'),
    isRelative,
    resolved: join(root, 'data'),
    store: storePathsIn(join(root, 'data')),
  };
  const { store, engineFiles, write } = await openOnDisk(paths.resolved);
  await write();
  fs.symlinkSync(paths.resolved, paths.configured);
  const identityFile = new KeptIdentityFile(identityFileIn(paths.resolved));
  await writeIdentity(identityFile, identityOf(1n));
  const lines: string[] = [];
  const logger = {
    ...silentLogger,
    warn: (text: string) => lines.push(`warn: ${text}`),
    error: (text: string) => lines.push(`error: ${text}`),
  };
  let due = (): void => undefined;
  let onScheduled = (): void => undefined;
  const setTimer = (callback: () => void) => {
    due = callback;
    onScheduled();
    return { cancel: () => undefined };
  };
  const check = new RestartCheck({
    store,
    engineFiles,
    identityFile,
    paths,
    clock: { now: () => 0, setTimer },
    logger,
  });
  await check.keepIdentity();
  check.start();
  onTestFinished(() => check.stop());
  const run = async (checks: number) => {
    for (let count = 0; count < checks; count += 1) {
      await new Promise<void>((resolve) => {
        onScheduled = resolve;
        due();
      });
    }
    return { problem: check.problem, warnings: check.warnings, lines };
  };
  const fileOf = (pattern: RegExp): string => fileIn(paths.resolved, pattern);
  return { store, paths, run, fileOf, identityPath: join(paths.resolved, 'identity.json') };
}

const HEALTHY = { problem: undefined, warnings: [], lines: [] };

describe('RestartCheck', () => {
  it('reports damage from the second check on, until it is undone', async () => {
    const { run, fileOf } = await start();
    expect(await run(2)).toEqual(HEALTHY);
    const manifest = fileOf(/MANIFEST/);
    fs.renameSync(manifest, `${manifest}.moved`);
    expect(await run(1)).toEqual(HEALTHY);
    expect(await run(2)).toMatchObject({
      problem: expect.stringContaining(`${manifest} is missing`),
      lines: [expect.stringMatching(/^error: this member could not restart/)],
    });
    fs.renameSync(`${manifest}.moved`, manifest);
    expect((await run(1)).problem).toBeUndefined();
  });

  it('repairs an emptied segment at the first check, and reports no problem', async () => {
    const { store, run, paths } = await start();
    for (const segment of segmentsIn(paths.resolved)) fs.truncateSync(segment);
    await run(1);
    expect(await store.findDamage()).toBeUndefined();
    expect(await run(2)).toEqual(HEALTHY);
  });

  it('rewrites CURRENT and OPTIONS if both are deleted', async () => {
    const { run, fileOf } = await start();
    const files = [fileOf(/CURRENT$/), fileOf(/OPTIONS-\d+$/)];
    for (const file of files) fs.rmSync(file);
    const rewritten = expect.stringContaining('is rewritten');
    expect(await run(3)).toEqual({ ...HEALTHY, lines: [rewritten, rewritten] });
    expect(files.map((file) => fs.existsSync(file))).toEqual([true, true]);
  });

  it('rewrites a deleted identity.json', async () => {
    const { run, identityPath } = await start();
    const own = fs.readFileSync(identityPath, 'utf8');
    fs.rmSync(identityPath);
    expect(await run(2)).toMatchObject({ problem: undefined, lines: [expect.stringContaining('is rewritten')] });
    expect(fs.readFileSync(identityPath, 'utf8')).toBe(own);
  });

  it("reports another member's identity.json, and leaves it unchanged", async () => {
    const { paths, run, identityPath } = await start();
    await writeIdentity(identityFileIn(paths.resolved), identityOf(2n));
    const foreign = fs.readFileSync(identityPath, 'utf8');
    expect((await run(3)).problem).toBe(`${identityPath} was overwritten`);
    expect(fs.readFileSync(identityPath, 'utf8')).toBe(foreign);
  });

  it('accepts a directory that was moved and replaced by a link to it', async () => {
    const { paths, run } = await start();
    for (const path of [join(paths.resolved, 'state-db'), join(paths.resolved, 'raft-log'), paths.resolved]) {
      fs.renameSync(path, `${path}.moved`);
      fs.symlinkSync(`${path}.moved`, path);
    }
    expect(await run(2)).toEqual(HEALTHY);
  });

  it('reports an absolute path that leads nowhere as a problem', async () => {
    const { paths, run } = await start();
    fs.unlinkSync(paths.configured);
    expect((await run(2)).problem).toBe(`${paths.configured} no longer leads to the data in ${paths.resolved}`);
  });

  it('only warns of a relative path that leads nowhere', async () => {
    const { paths, run } = await start({ isRelative: true });
    fs.unlinkSync(paths.configured);
    expect(await run(3)).toEqual({
      problem: undefined,
      warnings: [expect.stringContaining('no longer leads to the data')],
      lines: [expect.stringMatching(/^warn: .*relative --data-dir/)],
    });
  });

  it('logs a deleted LOCK as an error, which does not prevent a restart', async () => {
    const { run, fileOf } = await start();
    fs.rmSync(fileOf(/state-db.LOCK$/));
    expect(await run(3)).toEqual({
      problem: undefined,
      warnings: [expect.stringContaining('LOCK was deleted')],
      lines: [expect.stringMatching(/^error: .*LOCK was deleted/)],
    });
  });
});
