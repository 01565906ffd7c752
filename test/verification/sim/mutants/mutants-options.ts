/** Parses and validates the command line of `npm run sim:mutants`. */
import { availableParallelism } from 'node:os';
import { parseArgs } from 'node:util';
import { SEED_MAX } from '../runner/main-options.ts';
import { UsageError } from '../runner/usage-error.ts';
import type { FocusedMutant } from './mutant.ts';

export interface MutantsOptions {
  readonly mutants: readonly FocusedMutant[];
  /** The lowest seed to search. The focus of a mutant may raise it. */
  readonly from: number;
  /** The number of seeds to try, after the known seed, before a mutant counts as surviving. */
  readonly seeds: number;
  /** The number of mutants tested in parallel, each in its own process. */
  readonly workers: number;
  /** Whether to test only mutants that have a test, or a seed in known-seeds.json. */
  readonly known: boolean;
  /** Whether to test only mutants that have no test, and no seed in known-seeds.json. */
  readonly missing: boolean;
  /** Whether to type-check every mutant first. */
  readonly types: boolean;
  /** Whether to update known-seeds.json after each mutant. */
  readonly record: boolean;
}

export const MUTANTS_USAGE = `npm run sim:mutants -- [flags]

  --only TEXT    test only mutants whose name contains TEXT; may be repeated
  --known        test only mutants that have a test, or a seed in known-seeds.json
  --missing      test only mutants that have no test, and no seed in known-seeds.json
  --seeds N      seeds to try per mutant after its known seed (default: 2000)
  --from N       lowest seed to search (default: the first with the mutant's feature)
  --workers N    mutants to test in parallel (default: one per core)
  --record       after each mutant, save its seed, or delete a seed that missed it
  --types        type-check each mutant first
  --help         print this help
`;

const SEEDS_DEFAULT = 2000;
const WORKERS_MAX = 64;

/** Parses `args` and selects mutants from `all`. Throws a UsageError that lists every problem. */
export function parseMutantsOptions(args: readonly string[], all: readonly FocusedMutant[]): MutantsOptions | 'help' {
  const values = valuesOf(args);
  if (values.help) return 'help';
  const problems: string[] = [];
  const integer = (flag: 'seeds' | 'from' | 'workers', least: number, most: number, other: number): number => {
    const text = values[flag];
    if (text === undefined) return other;
    const value = /^\d{1,10}$/.test(text) ? Number(text) : Number.NaN;
    if (value >= least && value <= most) return value;
    problems.push(`--${flag}: "${text}" is not an integer from ${least} to ${most}`);
    return other;
  };
  const wanted = values.only ?? [];
  for (const text of wanted) {
    if (!all.some(({ name }) => name.includes(text))) problems.push(`--only: no name contains "${text}"`);
  }
  const options: MutantsOptions = {
    mutants: all.filter(({ name }) => wanted.length === 0 || wanted.some((text) => name.includes(text))),
    from: integer('from', 0, SEED_MAX, 1),
    seeds: integer('seeds', 0, SEED_MAX, SEEDS_DEFAULT),
    workers: integer('workers', 1, WORKERS_MAX, Math.min(availableParallelism(), WORKERS_MAX)),
    known: values.known,
    missing: values.missing,
    types: values.types,
    record: values.record,
  };
  if (options.known && options.missing) problems.push('--known and --missing: use only one of them');
  if (options.from + options.seeds - 1 > SEED_MAX) problems.push(`--seeds: the last seed would be beyond ${SEED_MAX}`);
  if (problems.length > 0) throw new UsageError(problems.join('\n'));
  return options;
}

function valuesOf(args: readonly string[]) {
  try {
    return parseArgs({
      args: [...args],
      options: {
        only: { type: 'string', multiple: true },
        seeds: { type: 'string' },
        from: { type: 'string' },
        workers: { type: 'string' },
        known: { type: 'boolean', default: false },
        missing: { type: 'boolean', default: false },
        types: { type: 'boolean', default: false },
        record: { type: 'boolean', default: false },
        help: { type: 'boolean', default: false },
      },
    }).values;
  } catch (error) {
    throw new UsageError(error instanceof Error ? error.message : String(error));
  }
}
