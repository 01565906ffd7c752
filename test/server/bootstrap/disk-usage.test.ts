/** Tests the conversion of `statfs` results into bytes. */
import { describe, expect, it } from 'vitest';
import { toDiskUsage } from '../../../server/bootstrap/disk-usage.ts';

const disk = { type: 0, bsize: 4_096, frsize: 4_096, blocks: 1_000, bfree: 900, bavail: 800, files: 100, ffree: 32 };
const usage = { free: 800 * 4_096, size: 1_000 * 4_096 };

describe('toDiskUsage', () => {
  it('counts a disk with fewer than 32 free inodes as full', () => {
    expect(toDiskUsage(disk)).toEqual(usage);
    expect(toDiskUsage({ ...disk, ffree: 31 })).toEqual({ ...usage, free: 0, freeFiles: 31 });
    expect(toDiskUsage({ ...disk, files: 0, ffree: 0 })).toEqual(usage);
  });

  it('counts blocks in frsize, unless that is 0', () => {
    expect(toDiskUsage({ ...disk, bsize: 1024 * 1024 })).toEqual(usage);
    expect(toDiskUsage({ ...disk, frsize: 0 })).toEqual(usage);
  });
});
