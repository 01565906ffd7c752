/** Tests one mutant: runs the simulator with the mutant applied, seed by seed, until a check fails. */
import { join } from 'node:path';
import type { Plan } from '../plan/plan-types.ts';
import type { SourceEdits } from '../runner/bundle.ts';
import { runMany, simulatorProgram } from '../runner/run-many.ts';
import type { Violation } from '../runner/seed-result.ts';
import type { WorkerProgram } from '../runner/worker-process.ts';
import { applied, type Mutant, pathOf } from './mutant.ts';
import { checkCompiles, ROOT } from './mutant-copy.ts';

export interface MutantResult {
  readonly mutant: Mutant;
  /** The number of seeds run, including the one that caught the mutant. */
  readonly seeds: number;
  readonly found: Found | undefined;
}

export interface Found {
  /** Absent if a test caught the mutant. */
  readonly seed?: number;
  readonly violation: Violation;
}

/**
 * Runs `plans` until one catches the mutant. Calls `onMiss` for each seed that does not. Throws if the catching seed also
 * fails without the mutant.
 */
export async function runMutant(
  mutant: Mutant,
  plans: Iterable<Plan>,
  onMiss: (seed: number) => void,
  programOf: (edits?: SourceEdits) => Promise<WorkerProgram> = simulatorProgram,
): Promise<MutantResult> {
  let seeds = 0;
  let found: Found | undefined;
  const catching: Plan[] = [];
  await runMany({
    plans,
    workers: 1,
    program: await programOf(editsOf(mutant)),
    onResult: ({ plan, violation }) => {
      seeds += 1;
      // A timeout does not count as catching the mutant, because the machine may just be slow.
      if (violation === undefined || violation.checker === 'time limit') onMiss(plan.seed);
      else found = { seed: plan.seed, violation };
      if (found !== undefined) catching.push(plan);
      return found === undefined;
    },
  });
  const failures: string[] = [];
  await runMany({
    plans: catching,
    workers: 1,
    program: await programOf(),
    onResult: ({ plan, violation }) =>
      violation === undefined || failures.push(`seed ${plan.seed} (${violation.checker})`) > 0,
  });
  if (failures.length > 0) throw new Error(`mutant "${mutant.name}": ${failures.join()} also fails without the mutant`);
  // A mutant that uses a name which no longer exists fails like this, and must not count as caught.
  if (/\b(Reference|Type)Error\b/.test(found?.violation.message ?? '')) await checkCompiles(mutant);
  return { mutant, seeds, found };
}

export function editsOf(mutant: Mutant): SourceEdits {
  const edits = new Map<string, (text: string) => string>();
  for (const replacement of mutant.replacements) {
    const path = join(ROOT, pathOf(replacement));
    const earlier = edits.get(path);
    edits.set(path, (text) => applied(mutant, replacement, earlier?.(text) ?? text));
  }
  return edits;
}
