import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { describe, expect, it } from 'vitest';
import { withCluster } from '../../harness/cluster.ts';
import { needsNightly } from '../../harness/requirements.ts';

/** Allocates objects that survive a collection, which makes V8 grow the young generation, and prints its peak size. */
const PROGRAM = `
  import { getHeapSpaceStatistics } from 'node:v8';
  import { heapLimitBytes } from './server/host/heap-limit.ts';
  import { limitYoungGeneration } from './server/host/young-generation.ts';
  limitYoungGeneration(heapLimitBytes());
  const kept = [];
  let peak = 0;
  for (let round = 0; round < 3_000; round += 1) {
    kept[round % 500] = Array.from({ length: 1_000 }, (_, index) => ({ round, index }));
    const young = getHeapSpaceStatistics().find(({ space_name }) => space_name === 'new_space');
    // V8 sometimes adds single pages to a full semi-space until its next collection. Those pages are not growth.
    const isFull = young.space_available_size < 2 ** 19;
    if (!isFull) peak = Math.max(peak, young.space_used_size + young.space_available_size);
    await new Promise(setImmediate);
  }
  process.stdout.write(String(peak / 2 ** 20));`;

async function peakSemiSpaceMib(options: string): Promise<number> {
  const args = ['--input-type=module', '--eval', PROGRAM];
  const env = { ...process.env, NODE_OPTIONS: options };
  return Number((await promisify(execFile)(process.execPath, args, { env })).stdout);
}

it('a semi-space grows to at most a sixteenth of a small heap', { tags: 'expensive' }, async () => {
  const peakMib = await peakSemiSpaceMib('--max-old-space-size=160');
  expect(peakMib).toBeGreaterThan(0);
  expect(peakMib).toBeLessThan(11);
});

it('a member stops the growth of its semi-space at the limit, and allows it again after the semi-space has shrunk', {
  tags: 'expensive',
}, () => {
  const nodeArgs = [
    '--max-old-space-size=160',
    '--expose-gc',
    '--require',
    `${import.meta.dirname}/scripted-semi-space.cjs`,
  ];
  return withCluster({ program: 'quorate', size: 1, nodeArgs }, async ({ members }) => {
    await expect
      .poll(() => members[0]?.logTail(100).match(/factor=.*/g))
      .toEqual(['factor=1 at 8 MiB', 'factor=2 at 4 MiB']);
  });
});

it.each([
  [[], true],
  [['--max-semi-space-size=16'], false],
  [['--min_semi_space_size=8'], false],
])("with the operator's flags %j, the growth of the semi-space is limited: %s", async (flags, isLimited) => {
  const program = `
    import { limitYoungGeneration } from './server/host/young-generation.ts';
    (await import('node:module')).syncBuiltinESMExports();
    limitYoungGeneration(160 * 2 ** 20);
    new PerformanceObserver(() => clearInterval(timer)).observe({ entryTypes: ['gc'] });
    const timer = setInterval(gc, 10);`;
  const preload = ['--expose-gc', '--require', `${import.meta.dirname}/scripted-semi-space.cjs`];
  const args = ['--max-old-space-size=160', ...flags, ...preload, '--input-type=module', '--eval', program];
  const { stderr } = await promisify(execFile)(process.execPath, args);
  expect(stderr.includes('factor=1')).toBe(isLimited);
});

// V8 decides on growth by heuristics that depend on timing.
describe.runIf(needsNightly())('a semi-space', () => {
  it.each([
    [5, '--max-old-space-size=160'],
    [15, '--max-old-space-size=2048'],
    [15, '--max-old-space-size=160 --max-semi-space-size=16'],
  ])('grows beyond %i MiB with %s', async (mib, options) =>
    expect(await peakSemiSpaceMib(options)).toBeGreaterThan(mib),
  );
});
