import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';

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
    peak = Math.max(peak, young.space_used_size + young.space_available_size);
    await new Promise(setImmediate);
  }
  process.stdout.write(String(peak / 2 ** 20));`;

async function peakSemiSpaceMib(options: string): Promise<number> {
  const args = ['--import', 'tsx', '--input-type=module', '--eval', PROGRAM];
  const env = { ...process.env, NODE_OPTIONS: options };
  return Number((await promisify(execFile)(process.execPath, args, { env })).stdout);
}

it('a semi-space grows to at most a sixteenth of a small heap', async () => {
  const peak = await peakSemiSpaceMib('--max-old-space-size=160');
  expect(peak).toBeGreaterThan(5);
  expect(peak).toBeLessThan(11);
});

it.each(['--max-old-space-size=2048', '--max-old-space-size=160 --max-semi-space-size=16'])(
  "a semi-space grows to V8's own limit with %s",
  async (options) => expect(await peakSemiSpaceMib(options)).toBeGreaterThan(15),
);
