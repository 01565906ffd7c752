/** The simulator for tests that run it in their own process, where Vitest's module transform would slow it down. */
import type * as Exports from './bundled-exports.ts';
import { importBundled } from './runner/bundle.ts';

export const { faultyMembers, faultyWatches, judgedRun, missingCounters, QuorateError, runPlan, runSeed, SimDisk } =
  await importBundled<typeof Exports>(new URL('bundled-exports.ts', import.meta.url));
