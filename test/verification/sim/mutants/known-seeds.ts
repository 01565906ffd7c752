/**
 * The seed that last caught each mutant. It is only a hint for what to try first: any code change may invalidate it.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import type { MutantResult } from './run-mutant.ts';

const FILE = new URL('known-seeds.json', import.meta.url);

export type KnownSeeds = Readonly<Record<string, number>>;

export function readKnownSeeds(): KnownSeeds {
  const known: KnownSeeds = JSON.parse(readFileSync(FILE, 'utf8'));
  return known;
}

/** Returns `known` with the seed that caught the mutant, or without a seed for the mutant if it survived. */
export function withResult(known: KnownSeeds, { mutant: { name }, found }: MutantResult): KnownSeeds {
  if (found?.seed !== undefined) return { ...known, [name]: found.seed };
  return Object.fromEntries(Object.entries(known).filter(([other]) => other !== name));
}

export function recordResult(result: MutantResult): void {
  writeFileSync(FILE, `${JSON.stringify(withResult(readKnownSeeds(), result), undefined, 2)}\n`);
}
