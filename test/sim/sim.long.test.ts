/**
 * The simulator's CI suite, with fixed seeds: the seeds that once failed, a range of seeds, a determinism check across
 * processes, and a few mutants. `npm run explore` tries new seeds and more mutants.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { afterAll, describe, expect, it } from 'vitest';
import { FAULT_KINDS } from './plan/plan-types.js';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));
/** Seeds from here on can draw every kind of fault. */
const FIRST_SEED = 2_000_000_001;
const SEEDS = 80;
const REPEATED_SEEDS = 4;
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
  'sdk grants kept': 900,
  'sdk grants reused from a cached mutex': 60,
  'sdk observations': 10_000,
  'client machines asleep': 100,
  'cron runs': 12_000,
  'cron runs again': 250,
  'cron processes that died at work': 50,
} as const;

const running = new Set<ChildProcess>();

afterAll(() => {
  for (const child of running) child.kill('SIGKILL');
});

interface Output {
  readonly code: number | null;
  readonly stdout: string;
  readonly ms: number;
}

/** Runs a script and captures its stdout. Its stderr, which shows progress, is passed through. */
async function run(file: string, args: readonly string[], env: NodeJS.ProcessEnv = {}): Promise<Output> {
  const startedAt = performance.now();
  const child = spawn(process.execPath, ['--conditions=quorate-source', '--import', 'tsx', file, ...args], {
    cwd: ROOT,
    env: { ...process.env, CI: 'true', ...env },
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  running.add(child);
  let stdout = '';
  child.stdout.on('data', (chunk: Buffer) => {
    stdout += chunk.toString();
  });
  const code = await new Promise<number | null>((resolve) => child.once('close', resolve));
  running.delete(child);
  return { code, stdout, ms: performance.now() - startedAt };
}

const simulate = (...args: string[]): Promise<Output> => run('test/sim/main.ts', args);

/** Parses the fault and counter tables in the simulator's output into sums by name. */
function sumsOf(stdout: string): ReadonlyMap<string, number> {
  const rows = stdout.matchAll(/^(\S.*?) {2,}(\d+) +\d+$/gm);
  return new Map([...rows].map(([, name = '', sum]) => [name, Number(sum)]));
}

/** Extracts the failing seeds and their reproduction commands from the simulator's output. */
function failuresIn(stdout: string): string {
  return (stdout.match(/^seed \d+ FAILED .*(?:\n {2}again: .*)?$/gm) ?? []).join('\n');
}

describe('the simulated cluster', () => {
  it('passes every seed that ever failed', { timeout: 5 * MINUTE_MS }, async () => {
    const { code, stdout } = await simulate('--recorded');
    expect(failuresIn(stdout)).toBe('');
    expect(stdout).toContain(' 0 violations');
    expect(code).toBe(0);
  });

  it('passes a range of seeds that covers every fault and workload', { timeout: 15 * MINUTE_MS }, async () => {
    const { code, stdout, ms } = await simulate('--seeds', String(SEEDS), '--from', String(FIRST_SEED));
    console.log(`${stdout}in ${Math.round(ms / 1000)} s`);
    expect(failuresIn(stdout)).toBe('');
    expect(stdout).toContain(`${SEEDS} seeds, 0 violations`);
    expect(code).toBe(0);
    const sums = sumsOf(stdout);
    expect(FAULT_KINDS.filter((kind) => sums.get(kind) === undefined || sums.get(kind) === 0)).toEqual([]);
    const share = SEEDS / FLOORS_SEEDS;
    const below = Object.entries(FLOORS).filter(([name, floor]) => (sums.get(name) ?? 0) < floor * share);
    expect(below.map(([name, floor]) => `${name}: ${sums.get(name)} of ${floor * share}`)).toEqual([]);
  });

  it('is deterministic across time zones, locales and heap sizes', { timeout: 10 * MINUTE_MS }, async () => {
    const args = ['--hashes', '--seeds', String(REPEATED_SEEDS), '--from', String(FIRST_SEED)];
    const one = await run('test/sim/main.ts', args, {
      TZ: 'Asia/Kathmandu',
      LC_ALL: 'tr_TR.UTF-8',
      NODE_OPTIONS: '--max-old-space-size=400',
    });
    const other = await run('test/sim/main.ts', [...args, '--workers', '1'], {
      TZ: 'America/St_Johns',
      LC_ALL: 'C',
      NODE_OPTIONS: '--max-old-space-size=2000',
    });
    expect(one.stdout.trim().split('\n')).toHaveLength(REPEATED_SEEDS);
    expect(one.stdout).toMatch(/^(\d+ [0-9a-f]{16}\n)+$/);
    expect(one.stdout).toBe(other.stdout);
  });

  it('catches mutants', { timeout: 15 * MINUTE_MS }, async () => {
    const { code, stdout } = await run('test/sim/mutants/main.ts', [
      '--known',
      // Fallback seeds, in case a code change makes a known seed miss its mutant. They include SDK grant clients.
      ...['--from', '100001', '--seeds', '100'],
      ...MUTANT_NAMES.flatMap((name) => ['--only', name]),
    ]);
    console.log(stdout);
    expect(stdout).not.toContain('none of');
    expect(code).toBe(0);
  });
});
