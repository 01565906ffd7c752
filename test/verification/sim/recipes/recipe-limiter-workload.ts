/** SDK processes share one rate limiter, in half of the runs while one member's wall clock is wrong. */
import { pick } from '../workload/draw.ts';
import type { MakeWorkload } from '../world/workload-deps.ts';
import { ProcessPool } from './process-pool.ts';
import { RecipeChecks } from './recipe-checks.ts';
import { type Mix, RecipeProcess } from './recipe-process.ts';

export const makeLimiterWorkload: MakeWorkload = (plan, deps) => {
  const { random } = deps;
  const mix: Mix = {
    actions: ['permit'],
    thinkMs: pick(random, [100, 400]),
    timeoutsMs: [1_000, 5_000],
    lifeMs: pick(random, [5_000, 60_000]),
    rate: { limit: pick(random, [3, 10, 300]), window: pick(random, [700, 1_000]) },
  };
  const pool: ProcessPool<RecipeProcess> = new ProcessPool(deps, (args) => new RecipeProcess({ ...args, checks, mix }));
  const checks = new RecipeChecks(plan, deps, pool.findings, mix.rate);
  return {
    start() {
      checks.clocks.start();
      pool.start(plan.recipeClients ?? 0, mix.lifeMs);
    },
    quiet: () => pool.quiet(),
    /** A new process and those that have lived through the faults must all get a permit. */
    async proveLive() {
      await pool.last();
      const reachable = [...pool.running.keys()].filter((process) => pool.knowsAllMembers(process));
      await Promise.all(reachable.map((process) => process.awaitPermit()));
      await pool.closeAll();
    },
    async judge() {
      checks.clocks.stop();
      return pool.findings.all;
    },
    get counts() {
      return pool.counts;
    },
  };
};
