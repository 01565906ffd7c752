/** Compares `client.locks` with `navigator.locks` of Node.js, and with TypeScript's `LockManager`. */
import { execFileSync, spawnSync } from 'node:child_process';
import { join, resolve } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { seededRandom } from '../../../../server/lib/random.ts';
import { firstSeed, runs } from '../../../harness/seed.ts';
import { startCluster } from '../../fixture.ts';
import { generateProgram, type Observation, runProgram } from './web-lock-programs.ts';

const root = resolve(import.meta.dirname, '../../../..');
const first = firstSeed();
const programs = Array.from({ length: runs({ always: 60, nightly: 2_000 }) }, (_, index) => {
  const random = seededRandom(first + index);
  return { index, seed: first + index, steps: generateProgram((bound) => random.below(bound)) };
});

const REFERENCE = `
  import { json } from 'node:stream/consumers';
  import { setImmediate } from 'node:timers/promises';
  import { runProgram } from ${JSON.stringify(new URL('web-lock-programs.ts', import.meta.url))};
  const results = [];
  for (const { steps } of await json(process.stdin))
    results.push(await runProgram(navigator.locks, steps, setImmediate, true));
  console.log(JSON.stringify(results));`;

describe('client.locks and navigator.locks', () => {
  let expected: Observation[][] = [];
  beforeAll(() => {
    const options = { input: JSON.stringify(programs), encoding: 'utf8', maxBuffer: 2 ** 28 } as const;
    expected = JSON.parse(execFileSync(process.execPath, ['--input-type=module', '-e', REFERENCE], options));
  });

  it.each(programs)(
    'have the same grants, results, errors and snapshots for seed $seed',
    async ({ index, seed, steps }) => {
      const cluster = await startCluster({ seed, members: seed % 4 === 0 ? 3 : 1 });
      const { locks } = await cluster.connect('client', { namespace: 'app/' });
      expect(await runProgram(locks, steps, () => cluster.advance(300))).toEqual(expected[index]);
    },
  );

  it.skipIf(programs.length < 20)('are compared in every way in which a request can end', () => {
    expect(new Set(expected.flat().flatMap(({ results }) => Object.values(results)))).toEqual(
      new Set(['done', 'unavailable', 'thrown', 'signal.reason', 'AbortError', 'NotSupportedError', 'TypeError']),
    );
  });
});

it('client.locks is assignable to the LockManager of lib.dom', () => {
  const flags = '--ignoreConfig --noEmit --strict --skipLibCheck --module nodenext --lib es2023,dom --types node';
  const args = [...flags.split(' '), 'test/testdata/web-lock-types.ts'];
  const compiled = spawnSync(join(root, 'node_modules/.bin/tsc'), args, { cwd: root, encoding: 'utf8' });
  expect(compiled).toMatchObject({ stdout: '', status: 0 });
});
