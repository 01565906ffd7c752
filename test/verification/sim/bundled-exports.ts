/** The entry point of bundled.ts. Everything that shares classes with the simulator must be in the same bundle. */
export { QuorateError } from '../../../server/lib/quorate-error.ts';
export { runPlan, runSeed } from './runner/run-seed.ts';
export * as faultyMembers from './workload/faulty-members.ts';
export * as faultyWatches from './workload/faulty-watches.ts';
export { judgedRun, missingCounters } from './workload/judged-run.ts';
export { SimDisk } from './world/sim-disk.ts';
