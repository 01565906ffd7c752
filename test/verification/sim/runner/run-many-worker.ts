/** Entry point of the worker processes that run-many.ts starts. */
import { runPlan } from './run-seed.js';
import { serveRuns } from './run-many-serve.js';

serveRuns((plan) => runPlan(plan));
