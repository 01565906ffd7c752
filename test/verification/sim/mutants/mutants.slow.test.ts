import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { transformSync } from 'esbuild';
import { describe, expect, it } from 'vitest';
import { FAKE_PLAN } from '../runner/fake-run.ts';
import { FAKE_SEEDS } from '../runner/fake-seeds.ts';
import { workerProgram } from '../runner/worker-process.ts';
import { type MutantResult, runMutant } from './run-mutant.ts';
import { resultLine, resultTable, resultTotals } from './report.ts';
import { LEASES, REPLICATION, SLICES_WITH_LEASES } from './focus.ts';
import { plansFor } from './mutant-plans.ts';
import { readKnownSeeds, withResult } from './known-seeds.ts';
import { applied, type FocusedMutant, pathOf } from './mutant.ts';
import { RIGHTS_MUTANTS } from '../../../integration/auth/rights-mutants.ts';
import { ROOT } from './mutant-copy.ts';
import { MUTANTS } from './mutants.ts';
import { type MutantsOptions, parseMutantsOptions } from './mutants-options.ts';

const mutantOf = (name: string, focus = REPLICATION): FocusedMutant => ({
  name,
  focus,
  hazard: 'none',
  replacements: [{ file: 'x.ts', find: 'good', replace: 'bad $& $1' }],
});

const resultOf = (name: string, seeds: number, isFound = true): MutantResult => ({
  mutant: mutantOf(name),
  seeds,
  found: isFound ? { seed: seeds, violation: { checker: 'check', message: 'wrong\nat all', atMs: 1 } } : undefined,
});

describe('the mutants (deliberate bugs for mutation testing)', () => {
  it.each([...MUTANTS, ...RIGHTS_MUTANTS])('can each be patched into the current source code: $name', (mutant) => {
    expect(mutant.replacements.length).toBeGreaterThan(0);
    const patched = new Map<string, string>();
    for (const replacement of mutant.replacements) {
      const path = pathOf(replacement);
      const text = patched.get(path) ?? readFileSync(join(ROOT, path), 'utf8');
      patched.set(path, applied(mutant, replacement, text));
      expect(patched.get(path)).not.toBe(text);
    }
    for (const code of patched.values()) expect(() => transformSync(code, { loader: 'ts' })).not.toThrow();
  });

  it.each(MUTANTS.flatMap(({ test }) => test ?? []))('name a test that exists: $title', ({ file, title }) => {
    expect(readFileSync(join(ROOT, file), 'utf8')).toContain(title);
  });

  it('have unique names and a sentence that describes their harm', () => {
    expect(new Set(MUTANTS.map(({ name }) => name)).size).toBe(MUTANTS.length);
    for (const { hazard } of MUTANTS) expect(hazard).toMatch(/^[A-Z].{20,}\.$/);
  });

  it('throw an error with their name unless the text to replace occurs exactly once', () => {
    const mutant = mutantOf('a bug');
    const [replacement] = mutant.replacements;
    if (replacement === undefined) throw new Error('nothing to replace');
    expect(applied(mutant, replacement, 'all good.')).toBe('all bad $& $1.');
    expect(() => applied(mutant, replacement, 'all fine')).toThrow('"a bug": its text occurs 0 times in server/x.ts');
    expect(() => applied(mutant, replacement, 'good good')).toThrow('"a bug": its text occurs 2 times');
  });

  it('each have a known seed or a test', () => {
    const known = readKnownSeeds();
    expect(MUTANTS.filter(({ name, test }) => (test ?? known[name]) === undefined).map(({ name }) => name)).toEqual([]);
  });

  it('include every mutant for which known-seeds.json records a simulator seed', () => {
    const names = MUTANTS.map(({ name }) => name);
    expect(Object.keys(readKnownSeeds()).filter((name) => !names.includes(name))).toEqual([]);
  });
});

describe('the search for a simulator seed that catches a mutant (a deliberate bug)', () => {
  const mutant = mutantOf('a', LEASES);
  const search = { all: [], known: {}, from: 1, seeds: 8 };

  it('tries the seed that last caught it, then seeds that caught similar mutants, then new seeds', () => {
    const all = [mutant, ...['b', 'c', 'd'].map((name) => mutantOf(name, LEASES)), mutantOf('e')];
    const known = { a: 5, b: 6, c: 7, d: 7, e: 8 };
    const seeds = [...plansFor(mutant, { all, known, from: 1000, seeds: 3 })].map(({ seed }) => seed);
    expect(seeds.slice(0, 3)).toEqual([5, 7, 6]);
    expect(seeds.slice(3).map((seed) => seed >= 1000)).toEqual([true]);
    expect([...plansFor(mutant, { all, known, from: 1, seeds: 0 })].map(({ seed }) => seed)).toEqual([5]);
  });

  it('runs only simulations whose workload exercises the mutated feature', () => {
    const plans = [...plansFor(mutant, search)];
    expect(plans.filter(({ leaseClients }) => leaseClients > 0)).toHaveLength(8);
    expect(plans.filter((plan) => plan.watchClients + plan.sessionClients === 0).length).toBeGreaterThanOrEqual(6);
  });

  it.each([...new Set(MUTANTS.map(({ focus }) => focus))])(
    'finds seeds that exercise the features that a mutant affects (feature set %#)',
    { tags: 'expensive' },
    (focus) => {
      expect(new Set([...plansFor(mutantOf('a', focus), search)].map(({ seed }) => seed)).size).toBe(8);
    },
  );

  it('stops if no remaining seed exercises the mutated feature', { tags: 'expensive' }, () => {
    expect([...plansFor(mutantOf('a', SLICES_WITH_LEASES), { ...search, from: 4_250_000_000 })]).toEqual([]);
  });

  it('does not count a seed that also fails without the mutant', async () => {
    const fake = await workerProgram(new URL('../runner/fake-worker.ts', import.meta.url));
    const plans = [{ ...FAKE_PLAN, seed: FAKE_SEEDS.violates }];
    const running = runMutant(mutant, plans, String, async () => fake);
    await expect(running).rejects.toThrow(/seed 1001 .* also fails without the mutant/);
  });

  it('keeps the seed that caught a mutant, and forgets a seed that missed it', () => {
    expect(withResult({ a: 1, b: 2 }, resultOf('a', 7))).toEqual({ a: 7, b: 2 });
    expect(withResult({ a: 1, b: 2 }, resultOf('a', 7, false))).toEqual({ b: 2 });
  });
});

describe('the mutation testing report', () => {
  const results = [resultOf('a', 7), resultOf('b', 2000, false), resultOf('long name', 30)];

  it('has a table and totals', () => {
    expect(resultTable(results).split('\n')).toEqual([
      '| mutant    | seeds        | found by |',
      '| --------- | ------------ | -------- |',
      '| a         | 7            | check    |',
      '| b         | none of 2000 |          |',
      '| long name | 30           | check    |',
    ]);
    expect(resultTotals(results)).toBe('found 2 of 3, median 30 seeds');
    expect(resultTotals([resultOf('b', 2000, false)])).toBe('found 0 of 1, median unknown seeds');
    expect(resultTotals([resultOf('a', 1), resultOf('b', 3), resultOf('c', 5), resultOf('d', 9)])).toBe(
      'found 4 of 4, median 3 seeds',
    );
  });

  it('has one line per mutant', () => {
    expect(results.map(resultLine)).toEqual([
      'found by seed 7: a: check: wrong',
      'NOT FOUND in 2000 seeds: b',
      'found by seed 30: long name: check: wrong',
    ]);
  });
});

describe('the command line of the mutation testing tool (sim:mutants)', () => {
  const all = [mutantOf('vote early'), mutantOf('read early'), mutantOf('read late')];
  const parse = (...args: string[]): MutantsOptions => {
    const options = parseMutantsOptions(args, all);
    if (options === 'help') throw new Error('only helps');
    return options;
  };

  it('parses every flag', () => {
    expect(parse()).toMatchObject({ mutants: all, from: 1, seeds: 2000, known: false, record: false });
    expect(parse('--only', 'read', '--seeds', '5', '--from', '3', '--workers', '1', '--known')).toEqual({
      mutants: all.slice(1),
      from: 3,
      seeds: 5,
      workers: 1,
      known: true,
      missing: false,
      types: false,
      record: false,
    });
    expect(parse('--missing', '--types', '--record')).toMatchObject({ missing: true, types: true, record: true });
    expect(parse('--only', 'vote', '--only', 'late').mutants.map(({ name }) => name)).toEqual([
      'vote early',
      'read late',
    ]);
  });

  it('prints help even if other flags are invalid', () => {
    expect(parseMutantsOptions(['--help', '--seeds', 'x'], all)).toBe('help');
  });

  it.each([
    [['--only', 'write'], '--only: no name contains "write"'],
    [['--seeds', 'x'], '--seeds: "x" is not an integer from 0 to'],
    [['--workers', 'two'], '--workers: "two"'],
    [['--known', '--missing'], '--known and --missing: use only one of them'],
    [['--nothing'], "Unknown option '--nothing'"],
  ])('rejects the invalid arguments %j', (args, problem) => {
    expect(() => parse(...args)).toThrow(problem);
  });
});
