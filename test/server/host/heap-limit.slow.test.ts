import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { describe, expect, it } from 'vitest';
import { containerWarning, heapLimitOf } from '../../../server/host/heap-limit.ts';

const MIB = 1024 * 1024;

describe('containerWarning', () => {
  it.each([
    [128, 256, /limit of 256 MiB .* heap of 128 MiB .* at least 512 MiB$/],
    [189.5, 379, /at least 512 MiB$/],
    [1_024, 1_024, /at least 1214 MiB, or lower --max-old-space-size/],
  ])('names a remedy for a heap of %d MiB in a container of %d MiB', (heap, container, expected) => {
    expect(containerWarning(heap * MIB, container * MIB)).toMatch(expected);
  });

  it.each([
    [128, 318],
    [190, 380],
    [4_096, 0],
    [4_096, 2 ** 44],
  ])('accepts a heap of %d MiB with a container limit of %d MiB', (heap, container) => {
    expect(containerWarning(heap * MIB, container * MIB)).toBeUndefined();
  });
});

describe('heapLimitOf', () => {
  it.each([
    ['an option', '--max-old-space-size=128', 320, 128],
    ['the last option, in any spelling', '--max-old-space-size=512 --max_old_space_size 128', 320, 128],
    ['a percentage of the container', '--max-old-space-size=64 --max-old-space-size-percentage=50', 560, 512],
    ['a larger semi-space', '--max-semi-space-size=128', 4_096 + 384, 4_096],
    ['the default of a large machine', '', 4_096 + 192, 4_096],
    ['the default of a small container', '', 560, 512],
    ['an option that was set only for child processes', '--max-old-space-size=128', 4_096 + 192, 4_096],
  ])('computes the V8 old-space limit from %s', (_, options, totalMib, oldMib) => {
    expect(heapLimitOf({ options, totalBytes: totalMib * MIB, memoryBytes: 1_024 * MIB })).toBe(oldMib * MIB);
  });
});

it('heapLimitBytes returns the V8 heap limit of a real Node.js process', async () => {
  const program = "import { heapLimitBytes } from './server/host/heap-limit.ts'; console.log(heapLimitBytes())";
  const env = { ...process.env, NODE_OPTIONS: '--max-old-space-size=96' };
  const args = ['--input-type=module', '--eval', program];
  expect(Number.parseInt((await promisify(execFile)(process.execPath, args, { env })).stdout, 10)).toBe(96 * MIB);
});
