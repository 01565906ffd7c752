/** Tests the conversion of `statfs` results into bytes. */
import { mkdtempSync, readFileSync, rmSync, statfsSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { toDiskUsage } from '../../../server/bootstrap/disk-usage.js';
import { needsLinux } from '../../harness/requirements.js';

const MIB = 1024 * 1024;
const disk = { type: 0, bsize: 4_096, blocks: 1_000, bfree: 900, bavail: 800, files: 100, ffree: 32 };
const largeBlocks = { ...disk, bsize: MIB };
const usageIn = (blockBytes: number) => ({ free: 800 * blockBytes, size: 1_000 * blockBytes });

function temporaryFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-disk-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  return folder;
}

/** Returns a new folder, which becomes the whole PATH. With `script`, the folder has a `stat` command with that code. */
function folderWithStat(script?: string): string {
  const folder = temporaryFolder();
  if (script !== undefined) writeFileSync(join(folder, 'stat'), `#!/bin/sh\n${script}`, { mode: 0o755 });
  vi.stubEnv('PATH', folder);
  onTestFinished(() => void vi.unstubAllEnvs());
  return folder;
}

describe('toDiskUsage', () => {
  it('counts a disk with fewer than 32 free inodes as full', async () => {
    expect(await toDiskUsage('/data', disk)).toEqual(usageIn(4_096));
    expect(await toDiskUsage('/data', { ...disk, ffree: 31 })).toEqual({ ...usageIn(4_096), free: 0, freeFiles: 31 });
    expect(await toDiskUsage('/data', { ...disk, files: 0, ffree: 0 })).toEqual(usageIn(4_096));
  });

  it('counts blocks in frsize, unless that is 0', async () => {
    expect(await toDiskUsage('/data', { ...largeBlocks, frsize: 4_096 })).toEqual(usageIn(4_096));
    expect(await toDiskUsage('/data', { ...disk, frsize: 0 })).toEqual(usageIn(4_096));
  });
});

describe.runIf(needsLinux())('toDiskUsage with a large bsize, on a Node.js release without frsize', () => {
  it("reads the block size with the system's stat command", async () => {
    const folder = temporaryFolder();
    expect(await toDiskUsage(folder, largeBlocks)).toEqual(usageIn(statfsSync(folder).bsize));
  });

  it('runs the command once, and keeps a block size that is really large', async () => {
    const folder = folderWithStat(`echo run >> "$0.log"; echo ${MIB}`);
    expect(await toDiskUsage(folder, largeBlocks)).toEqual(usageIn(MIB));
    expect(await toDiskUsage(folder, largeBlocks)).toEqual(usageIn(MIB));
    expect(readFileSync(join(folder, 'stat.log'), 'utf8')).toBe('run\n');
  });

  it.each([undefined, 'exit 1', 'echo 0', 'echo "?"'])('uses bsize if the code of stat is %s', async (script) => {
    expect(await toDiskUsage(folderWithStat(script), largeBlocks)).toEqual(usageIn(MIB));
  });
});
