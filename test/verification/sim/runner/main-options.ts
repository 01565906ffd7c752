/** Parses and validates the command line of `npm run sim`. */
import { availableParallelism } from 'node:os';
import { parseArgs } from 'node:util';
import { type Profile, PROFILES } from '../plan/profiles.ts';
import { UsageError } from './usage-error.ts';

export type MainOptions =
  | { readonly action: 'help' }
  | ({ readonly action: 'run' } & RunManyOptions)
  /** Prints the trace of one run. */
  | { readonly action: 'trace'; readonly source: PlanSource }
  | { readonly action: 'minimize'; readonly source: PlanSource };

export interface RunManyOptions {
  readonly source: SeedSource | PlanSource;
  readonly workers: number;
  /** Whether to append failing seeds to seeds.txt. */
  readonly record: boolean;
  /** Whether stdout gets only `seed hash` lines. */
  readonly hashes: boolean;
  readonly stopAtFirst: boolean;
  /** No new seed starts after this many minutes of real time. */
  readonly minutes: number;
}

export type SeedSource =
  | {
      readonly kind: 'profiles';
      readonly profiles: readonly Profile[];
      readonly count: number;
      readonly offset: number;
    }
  | { readonly kind: 'range'; readonly from: number; readonly count: number }
  /** All seeds in seeds.txt. */
  | { readonly kind: 'recorded' };

export type PlanSource =
  | { readonly kind: 'seed'; readonly seed: number }
  /** A JSON file with a plan. '-' means stdin. */
  | { readonly kind: 'plan'; readonly file: string };

/** Seeds are unsigned 32-bit integers. */
export const SEED_MAX = 2 ** 32 - 1;
const SEEDS_DEFAULT = 100;
const WORKERS_MAX = 64;
/** One week. */
const MINUTES_MAX = 10_080;

const NAMES = PROFILES.map(({ name }) => name).join(', ');

export const USAGE = `npm run sim -- [flags]

  --seeds N      number of seeds to run, drawn from all profiles (default: ${SEEDS_DEFAULT})
  --profile NAME draw only from this profile; can be repeated
  --offset N     skip this many seeds of each profile, to get new seeds (default: 0)
  --from N       run consecutive seeds from this one, instead of drawing from profiles
  --seed N       run only this seed
  --plan FILE    run a plan from a JSON file; - reads stdin
  --recorded     run the seeds in seeds.txt
  --workers N    worker processes (default: one per core)
  --minutes N    start no new seed after N minutes
  --first        stop at the first violation
  --hashes       print only "seed hash" lines, sorted by seed
  --no-record    do not add failing seeds to seeds.txt (implied if CI is set)
  --trace        with --seed or --plan: print every event of the run
  --minimize     with --seed or --plan: find a smaller plan that fails the same check
  --help         print this help

Profiles: ${NAMES}
`;

const OPTIONS = {
  seeds: { type: 'string' },
  profile: { type: 'string', multiple: true },
  offset: { type: 'string' },
  from: { type: 'string' },
  seed: { type: 'string' },
  plan: { type: 'string' },
  recorded: { type: 'boolean', default: false },
  workers: { type: 'string' },
  minutes: { type: 'string' },
  first: { type: 'boolean', default: false },
  hashes: { type: 'boolean', default: false },
  'no-record': { type: 'boolean', default: false },
  trace: { type: 'boolean', default: false },
  minimize: { type: 'boolean', default: false },
  help: { type: 'boolean', default: false },
} as const;

/** Parses `args`, which excludes the program name. Throws a UsageError that lists every problem. */
export function parseMainOptions(
  args: readonly string[],
  environment: Readonly<Record<string, string | undefined>>,
): MainOptions {
  const values = valuesOf(args);
  if (values.help) return { action: 'help' };
  const problems: string[] = [];
  const integer = (
    flag: 'seeds' | 'offset' | 'from' | 'seed' | 'workers' | 'minutes',
    least: number,
    most: number,
    other: number,
  ): number => {
    const text = values[flag];
    if (text === undefined) return other;
    const value = /^\d{1,10}$/.test(text) ? Number(text) : Number.NaN;
    if (value >= least && value <= most) return value;
    problems.push(`--${flag}: "${text}" is not an integer from ${least} to ${most}`);
    return other;
  };
  const from = integer('from', 0, SEED_MAX, 1);
  const offset = integer('offset', 0, SEED_MAX, 0);
  const count = integer('seeds', 1, SEED_MAX, SEEDS_DEFAULT);
  const seed = integer('seed', 0, SEED_MAX, 0);
  const workers = integer('workers', 1, WORKERS_MAX, Math.min(availableParallelism(), WORKERS_MAX));
  const minutes = integer('minutes', 1, MINUTES_MAX, Infinity);
  if (from + count - 1 > SEED_MAX) problems.push(`--seeds: the last seed would be beyond ${SEED_MAX}`);

  const profiles = PROFILES.filter(({ name }) => values.profile?.includes(name) ?? true);
  for (const name of values.profile ?? [])
    if (!profiles.some((profile) => profile.name === name))
      problems.push(`--profile: "${name}" is not one of ${NAMES}`);

  const drawing = (['profile', 'offset'] as const).filter((flag) => values[flag] !== undefined).slice(0, 1);
  const range = drawing.length === 0 && !given(values.from) && given(values.seeds) ? ['seeds'] : drawing;
  const sources = [...(['seed', 'plan', 'recorded', 'from'] as const).filter((flag) => given(values[flag])), ...range];
  if (sources.length > 1) problems.push(`${list(sources)}: use only one of them`);
  const one: PlanSource | undefined =
    values.seed !== undefined
      ? { kind: 'seed', seed }
      : values.plan !== undefined
        ? { kind: 'plan', file: values.plan }
        : undefined;
  const actions = (['trace', 'minimize'] as const).filter((flag) => values[flag]);
  if (actions.length > 1) problems.push(`${list(actions)}: use only one of them`);
  const [action] = actions;
  if (action !== undefined && one === undefined) problems.push(`--${action}: requires --seed or --plan`);
  if (action !== undefined && values.hashes) problems.push(`--hashes: cannot be combined with --${action}`);

  if (problems.length > 0) throw new UsageError(problems.join('\n'));
  if (action !== undefined && one !== undefined) return { action, source: one };
  const seeds: SeedSource = given(values.from)
    ? { kind: 'range', from, count }
    : { kind: 'profiles', profiles, count, offset };
  return {
    action: 'run',
    source: one ?? (values.recorded ? { kind: 'recorded' } : seeds),
    workers,
    record: !values['no-record'] && !given(environment['CI']),
    hashes: values.hashes,
    stopAtFirst: values.first,
    minutes,
  };
}

function valuesOf(args: readonly string[]) {
  try {
    return parseArgs({ args: [...args], options: OPTIONS }).values;
  } catch (error) {
    throw new UsageError(error instanceof Error ? error.message : String(error));
  }
}

function given(value: string | boolean | undefined): boolean {
  return value !== undefined && value !== false && value !== '';
}

function list(flags: readonly string[]): string {
  return flags.map((flag) => `--${flag}`).join(' and ');
}
