import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { describe, expect, it } from 'vitest';
import { containerWarning, heapLimitOf } from '../../../server/host/heap-limit.ts';

const MIB = 1024 * 1024;

describe('containerWarning', () => {
  it.each([
    [128, 256, /limit of 256 MiB .* heap of 128 MiB .* at least 512 MiB$/],
    [249.5, 499, /at least 512 MiB$/],
    [1_024, 1_024, /at least 1274 MiB, or lower --max-old-space-size/],
  ])('names a remedy for a heap of %d MiB in a container of %d MiB', (heap, container, expected) => {
    expect(containerWarning(heap * MIB, container * MIB)).toMatch(expected);
  });

  it('does not advise --max-old-space-size if a percentage overrides that option', () => {
    const options = '--max-old-space-size=512 --max-old-space-size-percentage=90';
    expect(containerWarning(921 * MIB, 1_024 * MIB, options)).toMatch(/at least 1171 MiB$/);
  });

  it.each([
    [128, 378],
    [250, 500],
    [4_096, 0],
    [4_096, 2 ** 44],
  ])('accepts a heap of %d MiB with a container limit of %d MiB', (heap, container) => {
    expect(containerWarning(heap * MIB, container * MIB)).toBeUndefined();
  });
});

describe('heapLimitOf', () => {
  // The totals are those that Node.js 26 reports with that memory limit.
  it.each([
    ['an option', '--max-old-space-size=128', 1_024, 152, 128],
    ['the last option, in any spelling', '--max-old-space-size=512 --max_old_space_size 128', 1_024, 152, 128],
    ['a percentage of the container', '--max-old-space-size=64 --max-old-space-size-percentage=50', 1_024, 536, 512],
    ['a larger semi-space', '--max-semi-space-size=100', 16_384, 4_096 + 384, 4_096],
    ['an option that was set only for child processes', '--max-old-space-size=128', 16_384, 4_192, 4_096],
    ['the default', '', 128, 262, 256],
    ['the default', '', 512, 268, 256],
    ['the default', '', 513, 280.5, 256.5],
    ['the default', '', 1_024, 536, 512],
    ['the default', '', 1_536, 816, 768],
    ['the default', '', 2_048, 1_072, 1_024],
    ['the default', '', 8_192, 2_144, 2_048],
    ['the default', '', 16_384, 4_192, 4_096],
  ])(
    'computes the V8 old-space limit from %s (%j) with %d MiB of memory',
    (_, options, memoryMib, totalMib, oldMib) => {
      expect(heapLimitOf({ options, totalBytes: totalMib * MIB, memoryBytes: memoryMib * MIB })).toBe(oldMib * MIB);
    },
  );
});

it("heapLimitBytes returns V8's default limit, which a worker thread reports, and the limit of a worker", async () => {
  const program = `
    import { once } from 'node:events';
    import { Worker } from 'node:worker_threads';
    import { heapLimitBytes } from './server/host/heap-limit.ts';
    const inWorker = async (value, resourceLimits) => {
      const code = \`import('./server/host/heap-limit.ts').then(({ heapLimitBytes }) =>
        require('node:worker_threads').parentPort.postMessage(\${value}))\`;
      return (await once(new Worker(code, { eval: true, execArgv: [], resourceLimits }), 'message'))[0];
    };
    console.log(JSON.stringify([
      heapLimitBytes() / ${MIB},
      await inWorker("require('node:worker_threads').resourceLimits.maxOldGenerationSizeMb"),
      await inWorker('heapLimitBytes() / ${MIB}', { maxOldGenerationSizeMb: 128, maxYoungGenerationSizeMb: 300 }),
    ]));`;
  const env = { ...process.env, NODE_OPTIONS: '' };
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '--eval', program], { env });
  const [computedMib, defaultMib, workerMib] = JSON.parse(stdout) as [number, number, number];
  expect(Math.abs(computedMib - defaultMib)).toBeLessThan(1);
  expect(workerMib).toBe(128);
});

it('heapLimitBytes returns the V8 heap limit of a real Node.js process', async () => {
  const program = "import { heapLimitBytes } from './server/host/heap-limit.ts'; console.log(heapLimitBytes())";
  const env = { ...process.env, NODE_OPTIONS: '--max-old-space-size=96' };
  const args = ['--input-type=module', '--eval', program];
  expect(Number.parseInt((await promisify(execFile)(process.execPath, args, { env })).stdout, 10)).toBe(96 * MIB);
});
