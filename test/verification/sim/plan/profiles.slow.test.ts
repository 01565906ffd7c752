import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { parseMainOptions } from '../runner/main-options.ts';
import { drawPlan } from './draw-plan.ts';
import { PROFILES, seedsOf } from './profiles.ts';

const SIM = join(import.meta.dirname, '..');
const profileOf = (seed: number) => PROFILES.filter(({ from, to }) => seed >= from && seed < to);

describe('the profiles of the simulator', () => {
  it('include every range of seeds that selects a feature', () => {
    const sources = readdirSync(SIM, { recursive: true, encoding: 'utf8' })
      .filter((file) => /(?<!\.test)\.ts$/.test(file))
      .map((file) => readFileSync(join(SIM, file), 'utf8'));
    // A constant named `*FROM_SEED` enables its feature for all higher seeds, and so needs no profile of its own.
    const ranges = sources.flatMap((text) => text.match(/const \w*SEEDS(_FROM)? = [^;]*;/g) ?? []);
    const bounds = ranges.flatMap((range) => range.match(/\d+(_\d{3}){2,}/g) ?? []);
    expect(bounds.length).toBeGreaterThan(30);
    const known = PROFILES.flatMap(({ from, to }) => [from, to]);
    expect(bounds.filter((bound) => !known.includes(Number(bound.replaceAll('_', ''))))).toEqual([]);
  });

  it('are each described in the README', () => {
    const readme = readFileSync(join(SIM, 'README.md'), 'utf8');
    expect(PROFILES.filter(({ name }) => !readme.includes(`\`${name}\``))).toEqual([]);
  });

  it('get their shares of 100 distinct seeds, and one each of the first seeds', () => {
    const seeds = [...seedsOf(PROFILES, 100, 2 ** 32 - 1)];
    expect(new Set(seeds).size).toBe(100);
    const drawn = seeds.flatMap(profileOf);
    expect(drawn.slice(0, PROFILES.length)).toEqual(PROFILES);
    expect(PROFILES.map((one) => drawn.filter((other) => other === one).length)).toEqual(
      PROFILES.map(({ share }) => share),
    );
  });
});

describe('npm run sim', () => {
  function seedsFor(...args: string[]): readonly number[] {
    const options = parseMainOptions(args, {});
    if (options.action !== 'run' || options.source.kind !== 'profiles') throw new Error('no profiles');
    const { profiles, count, offset } = options.source;
    return [...seedsOf(profiles, count, offset)];
  }

  it('tests locks, schedules, users and mixed releases with --seeds alone', () => {
    const plans = seedsFor('--seeds', '100').map(drawPlan);
    for (const clients of ['grantClients', 'sdkGrantClients', 'cronClients', 'users'] as const)
      expect(plans.filter((plan) => plan[clients] > 0).length, clients).toBeGreaterThan(1);
    expect(plans.some(({ faults }) => faults.releaseChange !== undefined)).toBe(true);
  });

  it('runs consecutive seeds of one profile from --offset', () => {
    expect(seedsFor('--profile', 'overload', '--seeds', '2', '--offset', '7')).toEqual([4_292_000_007, 4_292_000_008]);
  });

  it.each([
    [['--profile', 'lock'], '--profile: "lock" is not one of request-pauses, '],
    [['--profile', 'work', '--from', '1'], '--from and --profile: use only one of them'],
    [['--offset', '1', '--seed', '1'], '--seed and --offset: use only one of them'],
  ])('rejects %j', (args, problem) => {
    expect(() => parseMainOptions(args, {})).toThrow(problem);
  });
});
