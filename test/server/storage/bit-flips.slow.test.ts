/**
 * Corrupts one random file of a data directory. The next startup must either fail with exit code 4 and name the
 * location, or load all acknowledged data.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { EngineError } from '../../../server/storage/engine/engine.ts';
import { firstSeed, runs } from '../../harness/seed.ts';
import { streamOf } from '../../../testing/virtual/draws.ts';
import { ENGINES } from './member-kit.ts';
import {
  contentsOf,
  copyOf,
  corruptRandomFile,
  type LoadedSummary,
  isRefusal,
  makeMembers,
  startOn,
} from './corrupt-member.ts';

const TRIALS = runs({ always: 20, nightly: 1000 });
/** Evaluated once, because `firstSeed` may return a different seed on each call. */
const FIRST_SEED = firstSeed();

describe.each(ENGINES)('startup on %s with a randomly corrupted file', (engine) => {
  let folder: string;

  beforeAll(async () => {
    folder = await mkdtemp(join(tmpdir(), 'quorate-damage-'));
    await makeMembers(folder, engine);
  });

  afterAll(async () => {
    await rm(folder, { recursive: true });
  });

  test.each(['killed', 'stopped'])(
    'either fails with an error or starts without data loss (the member had been %s)',
    async (end) => {
      const whole = await startOn(await copyOf(join(folder, end), folder), engine);
      expect(whole.lastIndex).toBeGreaterThan(360);
      let refused = 0;
      for (let seed = FIRST_SEED; seed < FIRST_SEED + TRIALS; seed += 1) {
        const copy = await copyOf(join(folder, end), folder);
        const what = `seed ${seed}: ${await corruptRandomFile(copy, streamOf(seed, end))}`;
        const corrupted = await contentsOf(copy);
        try {
          expectNoDataLoss(await startOn(copy, engine), whole, what);
        } catch (error: unknown) {
          if (!isRefusal(error)) throw new Error(`${what}: ${String(error)}`, { cause: error });
          expect(error.message, what).toMatch(/identity|rocksdb|classic-level/);
          // A failed startup must leave the files unchanged, so that an operator can still inspect them.
          if (error.cause instanceof EngineError) expect(await contentsOf(copy), what).toEqual(corrupted);
          refused += 1;
        }
        await rm(copy, { recursive: true });
      }
      expect(refused).toBeGreaterThan(TRIALS / 4);
    },
  );
});

function expectNoDataLoss(found: LoadedSummary, whole: LoadedSummary, what: string): void {
  const { hardState, lastIndex, log } = whole;
  expect({ ...found.hardState, commit: 0 }, what).toEqual({ ...hardState, commit: 0 });
  expect([found.lastIndex, found.log], what).toEqual([lastIndex, log]);
  // The last applied writes may not be fsynced. They are replayed from the Raft log.
  if (found.appliedIndex === whole.appliedIndex) expect(found.state, what).toBe(whole.state);
}
