/** Entry point of the worker processes that run-many.ts starts. */
import { runPlan } from './run-seed.ts';
import { serveRuns } from './run-many-serve.ts';

serveRuns((plan) => runPlan(plan));
