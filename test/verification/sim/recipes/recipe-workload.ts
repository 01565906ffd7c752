/**
 * The workloads of the recipes. In one, SDK processes add, take IDs and permits, run functions once and mirror a prefix.
 * In another, they share a registry, partitions, a queue and a feed. The third does that with too little space. The checks
 * compare what the processes saw with the log.
 */
import { drawFullStore, type FullStore } from '../plan/draw-full-store.ts';
import { isQueueGroupSeed } from '../plan/draw-queue-groups.ts';
import { isDisconnectSeed, isWorkSeed, MIRROR_SEEDS_FROM, progressWorkloadOf } from '../plan/draw-recipes.ts';
import type { Plan } from '../plan/plan-types.ts';
import { isLimiterSeed } from '../plan/draw-member-clocks.ts';
import { between, pick, pickSome } from '../workload/draw.ts';
import type { MakeWorkload, Workload, WorkloadDeps } from '../world/workload-deps.ts';
import { makeBadJobWorkload } from './bad-job-workload.ts';
import { makeDisconnectWorkload } from './disconnect-workload.ts';
import { DRAIN_MS, FULL_DEPTH_MAX, FullStoreProcess } from './full-store-process.ts';
import { GroupWorkload } from './group-workload.ts';
import { type Process, ProcessPool } from './process-pool.ts';
import { RecipeChecks } from './recipe-checks.ts';
import { makeLimiterWorkload } from './recipe-limiter-workload.ts';
import { ACTIONS, type Mix, type ProcessArgs, RecipeProcess } from './recipe-process.ts';
import { makeSurgeWorkload } from './surge-workload.ts';
import { DEPTH_MAX, WorkChecks } from './work-checks.ts';
import { drawWorkMix, WorkProcess } from './work-process.ts';

const LIVES_MS = [5_000, 15_000, 60_000] as const;

export const makeRecipeWorkload: MakeWorkload = (plan, deps) => {
  if (isDisconnectSeed(plan.seed)) return makeDisconnectWorkload(plan, deps);
  if (isQueueGroupSeed(plan.seed)) return new GroupWorkload(plan, deps);
  const progress = progressWorkloadOf(plan.seed);
  if (progress !== undefined) return (progress === 'surge' ? makeSurgeWorkload : makeBadJobWorkload)(plan, deps);
  const store = drawFullStore(plan.seed);
  if (store !== undefined) return fullStore(plan, deps, store);
  if (isLimiterSeed(plan.seed)) return makeLimiterWorkload(plan, deps);
  return (isWorkSeed(plan.seed) ? work : data)(plan, deps);
};

const data: MakeWorkload = (plan, deps) => {
  const { random } = deps;
  const mix: Mix = {
    actions: pickSome(random, ACTIONS, between(random, 3, ACTIONS.length)),
    thinkMs: pick(random, [200, 400, 800]),
    timeoutsMs: pickSome(random, [200, 1_000, 5_000, Infinity], 2),
    lifeMs: pick(random, LIVES_MS),
    rate: { limit: pick(random, [3, 10, 300]), window: pick(random, [300, 1_000, 2_000]) },
    ...(plan.seed >= MIRROR_SEEDS_FROM && { actions: ['mirror'], thinkMs: 100 }),
  };
  const pool: ProcessPool<RecipeProcess> = new ProcessPool(deps, (args) => new RecipeProcess({ ...args, checks, mix }));
  const checks = new RecipeChecks(plan, deps, pool.findings, mix.rate);
  return {
    start: () => pool.start(plan.recipeClients ?? 0, mix.lifeMs),
    quiet: () => pool.quiet(),
    /** A new process must complete every action, and all mirrors must catch up with its last write. */
    async proveLive() {
      const revision = await (await pool.last()).proveLive();
      const reachable = [...pool.running.keys()].filter((process) => pool.knowsAllMembers(process));
      await Promise.all(reachable.map((process) => process.catchUp(revision)));
      await pool.closeAll();
    },
    async judge() {
      checks.judge();
      return pool.findings.all;
    },
    get counts() {
      return pool.counts;
    },
  };
};

const work: MakeWorkload = (plan, deps) => {
  const mix = drawWorkMix(plan.seed);
  return workloadOf(plan, deps, DEPTH_MAX, (args, checks) => new WorkProcess(args, checks, mix));
};

function fullStore(plan: Plan, deps: WorkloadDeps, store: FullStore): Workload {
  const mix = {
    ...drawWorkMix(plan.seed),
    ...store,
    recipes: ['registry', 'partitions', 'feed'],
    isStoreFull: true,
  } as const;
  const workload = workloadOf(plan, deps, FULL_DEPTH_MAX, (args, checks) => new FullStoreProcess(args, checks, mix));
  return {
    ...workload,
    drainMs: DRAIN_MS,
    get counts() {
      return { ...workload.counts, ...deps.sessionRecords.counts, ...deps.space.counts };
    },
  };
}

interface SettlingProcess<One> extends Process {
  readonly isStarted: boolean;
  settle(others: readonly One[]): Promise<void>;
}

function workloadOf<One extends SettlingProcess<One>>(
  plan: Plan,
  deps: WorkloadDeps,
  depthMax: number,
  make: (args: ProcessArgs, checks: WorkChecks) => One,
): Workload {
  // A lease detects a suspend by the wall clock, so that clock must also stay within the drift that the SDK tolerates.
  const isDriftFree = plan.faults.clockRate === undefined;
  const pool: ProcessPool<One> = new ProcessPool(deps, (args) => make(args, checks), isDriftFree);
  const checks = new WorkChecks(deps, pool.findings, depthMax);
  return {
    start: () => pool.start(plan.recipeClients ?? 0, pick(deps.random, LIVES_MS)),
    quiet: () => pool.quiet(),
    /** The processes that have lived through the faults must recover. */
    async proveLive() {
      const last = await pool.last();
      const others = [...pool.running.keys()].filter((process) => process !== last);
      const survivors = others.filter((process) => process.isStarted && pool.knowsAllMembers(process));
      for (const process of others.filter((one) => !survivors.includes(one))) {
        pool.running.delete(process);
        await process.end(true);
      }
      await last.settle(survivors);
      await pool.closeAll();
    },
    async judge() {
      checks.judge();
      return pool.findings.all;
    },
    get counts() {
      return pool.counts;
    },
  };
}
