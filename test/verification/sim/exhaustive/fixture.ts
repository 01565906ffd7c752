/** Runs searches that are small enough for a test. */
import type { Bounds } from './bounds.ts';
import { SOUND } from './builds.ts';
import { Search, type SearchResult } from './search.ts';

export const STATES_MAX = 200_000;

/** Bounds that allow no events. Each test raises the bounds that it needs. */
export const STILL: Bounds = {
  voters: 3,
  spares: 0,
  opening: 'empty',
  elections: 'preVote',
  campaigns: 0,
  proposals: 0,
  crashes: 0,
  duplicates: 0,
  confChanges: [],
};

export function searched(
  bounds: Partial<Bounds>,
  build = SOUND,
  statesMax = STATES_MAX,
): { readonly search: Search; readonly result: SearchResult } {
  const search = new Search({ bounds: { ...STILL, ...bounds }, build, statesMax });
  return { search, result: search.run() };
}
