/** The entry point of bundled.ts. Everything that shares classes with the simulator must be in the same bundle. */
export { QuorateError } from '../../../server/lib/quorate-error.js';
export { runPlan, runSeed } from './runner/run-seed.js';
export * as faultyMembers from './workload/faulty-members.js';
export * as faultyWatches from './workload/faulty-watches.js';
export { judgedRun, missingCounters } from './workload/judged-run.js';
export { SimDisk } from './world/sim-disk.js';
