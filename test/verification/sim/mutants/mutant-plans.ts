/** Chooses the seeds to try on a mutant, the most promising first. Drawing a plan costs almost nothing, unlike a run. */
import { drawPlan } from '../plan/draw-plan.ts';
import type { Plan } from '../plan/plan-types.ts';
import { SEED_MAX } from '../runner/main-options.ts';
import { type Focus, OPTIONAL_CLIENTS } from './focus.ts';
import type { KnownSeeds } from './known-seeds.ts';
import type { FocusedMutant } from './mutant.ts';

export interface SeedSearch {
  /** All mutants, whose known seeds may catch this mutant too. */
  readonly all: readonly FocusedMutant[];
  readonly known: KnownSeeds;
  /** The lowest new seed. */
  readonly from: number;
  /** The number of plans after that of the known seed. */
  readonly seeds: number;
}

/** How many seeds of other mutants are tried before new seeds. */
const BORROWED_SEEDS_MAX = 2;
/** One new plan in this many is any plan with the feature, for bugs that need two features, one voter or few faults. */
const UNRESTRICTED_EVERY = 4;
const TARGETED_FAULT_KINDS_MIN = 8;
/** A narrow focus tolerates this many clients of other features, because too few of its plans have none. */
const NARROW_OTHER_CLIENTS_MAX = 3;
/** The search ends after this many consecutive seeds without the feature. */
const SKIPPED_SEEDS_MAX = 50_000;

export function* plansFor(mutant: FocusedMutant, search: SeedSearch): Generator<Plan> {
  const own = search.known[mutant.name];
  if (own !== undefined) yield drawPlan(own);
  const borrowed = borrowedSeeds(mutant, search).slice(0, search.seeds);
  yield* borrowed.map(drawPlan);
  const { focus } = mutant;
  let left = search.seeds - borrowed.length;
  let skipped = 0;
  let drawn = 0;
  for (let seed = Math.max(search.from, focus.from); left > 0 && seed <= SEED_MAX; seed += 1) {
    const plan = drawPlan(seed);
    const isUnrestricted = (drawn + 1) % UNRESTRICTED_EVERY === 0;
    const isNew = seed !== own && !borrowed.includes(seed);
    if (isNew && (isUnrestricted || isTargeted(plan, focus)) && hasFeature(plan, focus)) {
      yield plan;
      left -= 1;
      drawn += 1;
      skipped = 0;
    } else skipped += 1;
    if (skipped === SKIPPED_SEEDS_MAX) return;
  }
}

/** Returns the seeds that caught the most mutants of the same focus. */
function borrowedSeeds({ name, focus }: FocusedMutant, { all, known }: SeedSearch): readonly number[] {
  const catches = new Map<number, number>();
  for (const other of all) {
    const seed = known[other.name];
    if (other.focus !== focus || seed === undefined || seed === known[name]) continue;
    catches.set(seed, (catches.get(seed) ?? 0) + 1);
  }
  const best = [...catches].sort(([, a], [, b]) => b - a).slice(0, BORROWED_SEEDS_MAX);
  return best.map(([seed]) => seed);
}

function hasFeature(plan: Plan, { clients, needs }: Focus): boolean {
  return (clients === undefined || plan[clients] > 0) && (needs?.(plan) ?? true);
}

/** Whether the run spends little time on other features. Unless the focus is narrow, it also needs many faults. */
function isTargeted(plan: Plan, { clients, isNarrow = false }: Focus): boolean {
  if (isNarrow) {
    const others = OPTIONAL_CLIENTS.reduce((sum, kind) => sum + (kind === clients ? 0 : plan[kind]), 0);
    return others <= NARROW_OTHER_CLIENTS_MAX;
  }
  return (
    plan.voters > 1 &&
    Object.keys(plan.faults).length >= TARGETED_FAULT_KINDS_MIN &&
    OPTIONAL_CLIENTS.every((kind) => (kind === clients ? plan[kind] > 1 : plan[kind] === 0))
  );
}
