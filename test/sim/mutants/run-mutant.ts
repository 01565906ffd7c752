/** Tests one mutant: runs the simulator on a mutated copy of the sources, seed by seed, until a check fails. */
import { join } from 'node:path';
import type { Plan } from '../plan/plan-types.js';
import { runMany } from '../runner/run-many.js';
import type { Violation } from '../runner/seed-result.js';
import type { Mutant } from './mutant.js';
import { copyWith, removeCopy } from './mutant-copy.js';

export interface MutantResult {
  readonly mutant: Mutant;
  /** The number of seeds run, including the one that caught the mutant. */
  readonly seeds: number;
  readonly found: Found | undefined;
}

export interface Found {
  readonly seed: number;
  readonly violation: Violation;
}

/** Runs `plans` until one catches the mutant. Calls `onMiss` for each seed that does not. */
export async function runMutant(
  mutant: Mutant,
  plans: Iterable<Plan>,
  onMiss: (seed: number) => void,
): Promise<MutantResult> {
  const folder = await copyWith(mutant);
  let seeds = 0;
  let found: Found | undefined;
  try {
    await runMany({
      plans,
      workers: 1,
      program: { file: join(folder, 'test/sim/runner/run-many-worker.ts'), cwd: folder },
      onResult: ({ plan, violation }) => {
        seeds += 1;
        // A timeout does not count as catching the mutant, because the machine may just be slow.
        if (violation === undefined || violation.checker === 'time limit') onMiss(plan.seed);
        else found = { seed: plan.seed, violation };
        return found === undefined;
      },
    });
  } finally {
    await removeCopy(folder);
  }
  return { mutant, seeds, found };
}
