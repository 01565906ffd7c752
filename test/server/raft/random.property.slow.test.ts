/**
 * Seeded random walks (exploration.ts). QUORATE_RUNS sets their number and QUORATE_SEED the first seed. A failure
 * prints its seed and the end of its trace.
 */
import { describe, expect, test } from 'vitest';
import { type ExplorationResult, explore } from './exploration.ts';
import { firstSeed, runs } from '../../harness/seed.ts';

const SEEDS = runs({ always: 150, nightly: 8_000 });
const FIRST_SEED = firstSeed();
/** Seeds per test, so that each test stays within the runner's timeout. */
const BATCH = 400;
/** Mean values are checked only for batches of at least this many seeds. */
const SAMPLE_MIN = 150;
const SHOWN_LINES = 80;

function exploreOrExplain(seed: number): ExplorationResult {
  try {
    return explore(seed);
  } catch (error) {
    const lines: string[] = [];
    try {
      explore(seed, (line) => lines.push(line));
    } catch {
      // The same failure again, this time with a trace.
    }
    const trace = lines.slice(-SHOWN_LINES).join('\n');
    throw new Error(`QUORATE_SEED=${seed} QUORATE_RUNS=1 repeats this. The last steps:\n${trace}`, { cause: error });
  }
}

describe('Raft under random faults', () => {
  for (let first = FIRST_SEED; first < FIRST_SEED + SEEDS; first += BATCH) {
    const count = Math.min(BATCH, FIRST_SEED + SEEDS - first);
    test(`stays safe and recovers for seeds ${first} to ${first + count - 1}`, { timeout: 120_000 }, () => {
      const results: ExplorationResult[] = [];
      for (let seed = first; seed < first + count; seed += 1) results.push(exploreOrExplain(seed));
      if (count >= SAMPLE_MIN) expectRich(results);
    });
  }

  test('produces the same trace for the same seed', () => {
    const traces = [1, 2].map(() => {
      const lines: string[] = [];
      explore(FIRST_SEED, (line) => lines.push(line));
      return lines;
    });
    expect(traces[0]?.length).toBeGreaterThan(100);
    expect(traces[0]).toEqual(traces[1]);
  });
});

/** Asserts that the walks had enough activity to be meaningful. */
function expectRich(results: readonly ExplorationResult[]): void {
  const mean = (of: (result: ExplorationResult) => number) =>
    results.reduce((sum, result) => sum + of(result), 0) / results.length;
  expect(mean((result) => result.committed)).toBeGreaterThan(10);
  expect(mean((result) => result.elections)).toBeGreaterThan(2);
  expect(mean((result) => result.crashes)).toBeGreaterThan(3);
  expect(mean((result) => result.readsAnswered)).toBeGreaterThan(3);
  expect(mean((result) => result.confChanges)).toBeGreaterThan(0.5);
  expect(mean((result) => result.snapshotsInstalled)).toBeGreaterThan(0.2);
}
