/**
 * The seed that last caught each mutant. It is only a hint for what to try first: any code change may invalidate it.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import type { MutantResult } from './run-mutant.js';

const FILE = new URL('known-seeds.json', import.meta.url);

export type KnownSeeds = Readonly<Record<string, number>>;

export function readKnownSeeds(): KnownSeeds {
  const known: KnownSeeds = JSON.parse(readFileSync(FILE, 'utf8'));
  return known;
}

export function writeKnownSeeds(results: readonly MutantResult[]): void {
  const found = results.flatMap(({ mutant, found: hit }) =>
    hit === undefined ? [] : [[mutant.name, hit.seed] as const],
  );
  const known = { ...readKnownSeeds(), ...Object.fromEntries(found) };
  writeFileSync(FILE, `${JSON.stringify(known, undefined, 2)}\n`);
}
