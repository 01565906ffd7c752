/**
 * Corrupts one random file of a data directory. The next startup must either fail with exit code 4 and name the
 * location, or load all acknowledged data.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { firstSeed, runs } from '../../harness/seed.ts';
import { streamOf } from '../../../testing/virtual/draws.ts';
import { copyOf, corruptRandomFile, type LoadedSummary, isRefusal, makeMembers, startOn } from './corrupt-member.ts';
import { contentsOf } from './disk-kit.ts';

const TRIALS = runs({ always: 15, nightly: 200 });
/** Evaluated once, because `firstSeed` may return a different seed on each call. */
const FIRST_SEED = firstSeed();

describe('startup with a randomly corrupted file', () => {
  let folder: string;

  beforeAll(async () => {
    folder = await mkdtemp(join(tmpdir(), 'quorate-damage-'));
    await makeMembers(folder);
  });

  afterAll(async () => {
    await rm(folder, { recursive: true });
  });

  test.each(['killed', 'stopped'])(
    'either fails with an error or starts without data loss (the member had been %s)',
    { tags: 'expensive' },
    async (end) => {
      const whole = await startOn(await copyOf(join(folder, end), folder));
      expect(whole.lastIndex).toBeGreaterThan(360);
      let refused = 0;
      for (let seed = FIRST_SEED; seed < FIRST_SEED + TRIALS; seed += 1) {
        const copy = await copyOf(join(folder, end), folder);
        const what = `seed ${seed}: ${await corruptRandomFile(copy, streamOf(seed, end))}`;
        const corrupted = contentsOf(copy);
        try {
          expectNoDataLoss(await startOn(copy), whole, what);
        } catch (error: unknown) {
          if (!isRefusal(error)) throw new Error(`${what}: ${String(error)}`, { cause: error });
          expect(error.message, what).toMatch(/identity|raft-log|state-db|its database is empty|the state is at index/);
          // A failed startup must leave the files unchanged, so that an operator can still inspect them. The exception is
          // a corrupt block of a table, which is found after the boot was counted. The tables must still be unchanged.
          if (what.endsWith('.sst')) expect(tablesOf(contentsOf(copy)), what).toEqual(tablesOf(corrupted));
          else expect(contentsOf(copy), what).toEqual(corrupted);
          refused += 1;
        }
        await rm(copy, { recursive: true });
      }
      expect(refused).toBeGreaterThan(TRIALS / 4);
    },
  );
});

function tablesOf(contents: Readonly<Record<string, string>>): readonly string[] {
  return Object.entries(contents).flatMap(([path, hash]) => (path.endsWith('.sst') ? [hash] : []));
}

function expectNoDataLoss(found: LoadedSummary, whole: LoadedSummary, what: string): void {
  // A lost sync mark can lower the commit index, which the first election restores.
  const comparable = (summary: LoadedSummary) => ({ ...summary, hardState: { ...summary.hardState, commit: 0 } });
  // The engine may lose its last flush if the log still has those entries.
  const replayed =
    found.appliedIndex < whole.appliedIndex ? { appliedIndex: whole.appliedIndex, state: whole.state } : {};
  expect({ ...comparable(found), ...replayed }, what).toEqual(comparable(whole));
}
