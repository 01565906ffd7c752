/**
 * The simulator's full suite, with fixed seeds: the seeds that once failed, seeds that cover every fault, a determinism
 * check across processes, and a few mutants. `npm run test:nightly` tries new seeds and more mutants.
 */
import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { beforeAll, describe, expect, it } from 'vitest';
import { FAILOVER_SEEDS, FAILURES, TWO_SLOW_LEADERS_SEEDS_FROM } from './plan/draw-failover.ts';
import {
  drawScenario,
  LOCK_DRILL_CYCLE,
  LOCK_DRILL_SEEDS,
  TAKEOVER_CYCLE,
  TAKEOVER_SEEDS_FROM,
} from './plan/draw-lock-drill.ts';
import { OUTAGE_SEEDS, OUTAGE_TAKEOVERS_FROM } from './plan/draw-outages.ts';
import { CROWD_SEEDS } from './plan/draw-crowd.ts';
import { FLEET_SEEDS } from './plan/draw-fleet.ts';
import { OVERLOAD_SEEDS } from './plan/draw-overload.ts';
import { drawPlan } from './plan/draw-plan.ts';
import { FAULT_KINDS } from './plan/plan-types.ts';
import { failureText } from './runner/report-lines.ts';
import { runMany, simulatorProgram } from './runner/run-many.ts';
import { RECIPE_SEEDS } from './plan/draw-recipes.ts';
import { ACTIONS } from './recipes/recipe-process.ts';
import { WORK_COUNTERS } from './recipes/work-process.ts';
import type { SeedResult } from './runner/seed-result.ts';
import { readSeeds } from './runner/seeds-file.ts';

const ROOT = fileURLToPath(new URL('../../..', import.meta.url));
/** Seeds from here on can draw every kind of fault. */
const FIRST_SEED = 2_000_000_001;
const REPEATED_SEEDS = [0, 1, 2, 3].map((offset) => FIRST_SEED + offset);
/** With REPEATED_SEEDS, these plans enable each kind of fault several times, with every cluster size. */
const FAULTY_SEEDS = [12, 15, 23, 33, 36, 40, 44, 54, 55, 60, 61, 76, 78].map((offset) => FIRST_SEED + offset);
/** These plans have few faults and many kinds of clients, which complete enough operations to reach FLOORS. */
const BUSY_SEEDS = [
  2_000_000_809, 2_000_002_734, 2_000_010_140, 2_000_011_038, 2_000_013_329, 2_000_016_128, 2_000_023_487,
  2_000_024_107, 2_000_024_454, 100_131, 875_008_211,
];
/** If a code change takes a counter below its floor, add a seed for which `npm run sim -- --seed N` reports it. */
const COVERING_SEEDS = [...REPEATED_SEEDS, ...FAULTY_SEEDS, ...BUSY_SEEDS];
const RECIPE_RUNS = [0, 3, 7, 17, 27, 5_000_000, 5_000_001, 5_000_002].map((offset) => RECIPE_SEEDS.from + offset);
const FAILOVER_RUNS = [...FAILURES.map((_, offset) => FAILOVER_SEEDS.from + offset), TWO_SLOW_LEADERS_SEEDS_FROM];
/** Each takeover at the two steps at which the callback is running. */
const TAKEOVER_RUNS = Array.from({ length: TAKEOVER_CYCLE }, (_, offset) => TAKEOVER_SEEDS_FROM + offset).filter(
  (seed) => ['callback start', 'loss subscription'].includes(drawScenario(seed).step),
);
const LOCK_RUNS = [
  ...Array.from({ length: LOCK_DRILL_CYCLE }, (_, offset) => LOCK_DRILL_SEEDS.from + offset),
  ...TAKEOVER_RUNS,
];
/** Every operation once, with all three loads among them. */
const OVERLOAD_RUNS = Array.from({ length: 8 }, (_, index) => OVERLOAD_SEEDS.from + 9 * index);
const OUTAGE_RUNS = [OUTAGE_SEEDS.from, OUTAGE_TAKEOVERS_FROM].flatMap((from) =>
  Array.from({ length: 25 }, (_, index) => from + index),
);
const CROWD_RUNS = Array.from({ length: 20 }, (_, index) => CROWD_SEEDS.from + index);
const FLEET_RUNS = Array.from({ length: 16 }, (_, index) => FLEET_SEEDS.from + index);
const RECORDED_SEEDS = readSeeds().map(({ seed }) => seed);
/** One mutant per major component. Most seeds catch each of them. */
const MUTANT_NAMES = [
  'vote answered before it is durable',
  'read answered before apply',
  'reply forgotten one too early',
  'promotion of a dead lease',
  'assertHeld relies on a timer',
];
const MINUTE_MS = 60_000;

/** FLOORS holds the minimum counter values per this many seeds. With less activity, passing would prove little. */
const FLOORS_SEEDS = 3_000;
const FLOORS = {
  elections: 8_000,
  snapshotsInstalled: 1_000,
  committed: 250_000,
  'put ok': 40_000,
  'txn ok': 100_000,
  'linearizable read ok': 50_000,
  'lease keepAlive ok': 10_000,
  'leases expired': 4_000,
  'leases revoked': 1_000,
  'ends of leases with keys': 1_500,
  'client streams broken': 1_000,
  'client cuts': 1_500,
  'client pauses': 500,
  'session writes': 60_000,
  'session writes that came again': 1_500,
  'sessions expired': 300,
  'sdk put ok': 15_000,
  'sdk session read ok': 8_000,
  'sdk put unknown': 500,
  'grants granted': 8_000,
  'grants that waited first': 1_600,
  'grant attempts that came again': 1_800,
  'grant attempts given up while waiting': 2_000,
  'grants lost with their leases': 2_500,
  'lock delays begun': 500,
  'writes under a token': 5_000,
  'writes under a token refused': 1_000,
  'grant next ok': 12_000,
  'grant attain ok': 1_200,
  'sdk grants acquired': 25_000,
  'sdk grants lost': 1_500,
  'sdk grants lost by force': 250,
  'sdk looks at a holding in jeopardy': 800,
  'sdk guarded writes': 25_000,
  'sdk grant values checked': 500,
  'sdk grants kept': 900,
  'sdk grants reused from a cached mutex': 60,
  'sdk observations': 10_000,
  'client machines asleep': 100,
  'cron runs': 12_000,
  'cron runs again': 250,
  'cron processes that died at work': 50,
} as const;

/** Runs a script and returns its output. Rejects, with that output, unless the exit code is 0. */
async function run(file: string, args: readonly string[], env: NodeJS.ProcessEnv = {}) {
  const nodeArgs = [file, ...args];
  const options = { cwd: ROOT, env: { ...process.env, CI: 'true', ...env }, timeout: 15 * MINUTE_MS };
  return promisify(execFile)(process.execPath, nodeArgs, options);
}

const results: SeedResult[] = [];

/** Runs all seeds in one worker, because each further worker spends the CPU time of several seeds on JIT compilation. */
async function runSeeds(): Promise<void> {
  await runMany({
    plans: [
      ...new Set([
        ...RECORDED_SEEDS,
        ...COVERING_SEEDS,
        ...RECIPE_RUNS,
        ...FAILOVER_RUNS,
        ...LOCK_RUNS,
        ...OVERLOAD_RUNS,
        ...FLEET_RUNS,
        ...CROWD_RUNS,
        ...OUTAGE_RUNS,
      ]),
    ].map(drawPlan),
    workers: 1,
    program: {
      ...(await simulatorProgram()),
      env: { TZ: 'America/St_Johns', LC_ALL: 'C', NODE_OPTIONS: '--max-old-space-size=2000' },
    },
    onResult: (result) => results.push(result) > 0,
  });
}

function resultOf(seed: number): SeedResult {
  const result = results.find(({ plan }) => plan.seed === seed);
  if (result === undefined) throw new Error(`seed ${seed} did not run`);
  return result;
}

/** Describes the failing seeds, with the commands that reproduce them. */
function failuresOf(seeds: readonly number[]): string {
  const failed = seeds.map(resultOf).filter(({ violation }) => violation !== undefined);
  return failed.map((result) => failureText(result, `npm run sim -- --trace --seed ${result.plan.seed}`)).join('\n');
}

describe('the simulated cluster', () => {
  beforeAll(runSeeds, 20 * MINUTE_MS);

  it('passes the seeds that once failed', () => {
    expect(RECORDED_SEEDS.length).toBeGreaterThan(0);
    expect(failuresOf(RECORDED_SEEDS)).toBe('');
  });

  it('passes seeds that cover every fault and workload', () => {
    expect(failuresOf(COVERING_SEEDS)).toBe('');
    const counters = COVERING_SEEDS.map(resultOf).map<SeedResult['counts']>((run) => ({
      ...run.faults,
      ...run.counts,
    }));
    const sumOf = (name: string): number => counters.reduce((sum, counts) => sum + (counts[name] ?? 0), 0);
    expect(FAULT_KINDS.filter((kind) => sumOf(kind) === 0)).toEqual([]);
    const share = COVERING_SEEDS.length / FLOORS_SEEDS;
    const below = Object.entries(FLOORS).filter(([name, floor]) => sumOf(name) < floor * share);
    expect(below.map(([name, floor]) => `${name}: ${sumOf(name)} of ${floor * share}`)).toEqual([]);
  });

  it('passes seeds that cover every SDK recipe (locks, elections and so on)', () => {
    expect(failuresOf(RECIPE_RUNS)).toBe('');
    const isDone = (action: string): boolean =>
      RECIPE_RUNS.some((seed) => (resultOf(seed).counts[`recipe ${action} ok`] ?? 0) > 1);
    expect(ACTIONS.filter((action) => !isDone(action))).toEqual([]);
    expect(WORK_COUNTERS.filter((name) => !RECIPE_RUNS.some((seed) => name in resultOf(seed).counts))).toEqual([]);
  });

  it('keeps the leases, writes and watches of applications going through each kind of failure', () => {
    expect(failuresOf(FAILOVER_RUNS)).toBe('');
    expect(FAILOVER_RUNS.filter((seed) => (resultOf(seed).counts['failover puts'] ?? 0) < 50)).toEqual([]);
  });

  it('keeps locks safe and in use with each fault at each step of a lock', () => {
    expect(failuresOf(LOCK_RUNS)).toBe('');
    const withFault = LOCK_RUNS.filter((seed) => resultOf(seed).counts['lock drill faults'] === 1);
    expect(withFault.length).toBeGreaterThan(0.9 * LOCK_RUNS.length);
    const counted = TAKEOVER_RUNS.flatMap((seed) => Object.keys(resultOf(seed).counts));
    expect(counted).toContain('lock drill steals during a callback');
    expect(counted).toContain('lock drill disconnect releases during a callback');
  });

  it('keeps its goodput and its locks under overload, and reports the outcome of dropped calls truthfully', () => {
    expect(failuresOf(OVERLOAD_RUNS)).toBe('');
    const counted = OVERLOAD_RUNS.flatMap((seed) => Object.entries(resultOf(seed).counts));
    for (const name of ['overload calls dropped', 'overload stalls'])
      expect(counted.some(([key, count]) => key === name && count > 0)).toBe(true);
  });

  it('keeps a popular lock safe and busy while its waiters withdraw', () => {
    expect(failuresOf(CROWD_RUNS)).toBe('');
  });

  it('keeps locks with outageGrace through outages, and replaces their dead holders', () => {
    expect(failuresOf(OUTAGE_RUNS)).toBe('');
    const counted = OUTAGE_RUNS.flatMap((seed) => Object.keys(resultOf(seed).counts));
    for (const name of ['outage locks kept beyond their TTL', 'outage holders replaced', 'outage steals'])
      expect(counted).toContain(name);
  });

  it('reconnects a fleet through a limited handshake rate, and keeps its locks', () => {
    expect(failuresOf(FLEET_RUNS)).toBe('');
    const counted = FLEET_RUNS.flatMap((seed) => Object.keys(resultOf(seed).counts));
    expect(counted).toContain('fleet drills that must keep their locks');
  });

  it('is deterministic across time zones, locales and heap sizes', {
    timeout: 15 * MINUTE_MS,
  }, async () => {
    const args = ['--hashes', '--workers', '1', '--seeds', String(REPEATED_SEEDS.length), '--from', String(FIRST_SEED)];
    const { stdout, stderr } = await run('test/verification/sim/main.ts', args, {
      TZ: 'Asia/Kathmandu',
      LC_ALL: 'tr_TR.UTF-8',
      NODE_OPTIONS: '--max-old-space-size=400',
    });
    expect(stderr).toContain(`${REPEATED_SEEDS.length} seeds, 0 violations`);
    expect(stdout).toMatch(/^(\d+ [0-9a-f]{16}\n)+$/);
    expect(stdout).toBe(REPEATED_SEEDS.map((seed) => `${seed} ${resultOf(seed).traceHash}\n`).join(''));
  });
});

describe('the simulator', () => {
  it('detects deliberate bugs that are patched into the source code (mutation testing)', {
    timeout: 15 * MINUTE_MS,
  }, async () => {
    // The further seeds are a fallback, in case a code change makes a known seed miss its mutant.
    const args = ['--seeds', '100', '--workers', '1', ...MUTANT_NAMES.flatMap((name) => ['--only', name])];
    const { stdout } = await run('test/verification/sim/mutants/main.ts', args);
    console.log(stdout);
    expect(stdout).toContain(`found ${MUTANT_NAMES.length} of ${MUTANT_NAMES.length}`);
  });
});
