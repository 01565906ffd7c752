/** Runs a scenario once, on a new cluster with the faults of a plan. */
import { isQuorateError } from '../../client/core/quorate-error.ts';
import type { CaughtError, TestCluster, TestClusterOptions } from '../api.ts';
import type { FirstJob } from '../caught-errors.ts';
import { isFromInstance } from '../client-process.ts';
import { VirtualCluster } from '../cluster.ts';
import { TestClusterError } from '../errors.ts';
import type { Timeline } from '../timeline.ts';
import type { PlannedFault } from './faults.ts';
import { type FaultPlan, Injector } from './injector.ts';

export interface Setup {
  readonly scenario: (cluster: TestCluster) => unknown;
  readonly cluster: TestClusterOptions;
  readonly timeLimit: number;
}

export interface Run {
  /** Undefined if the run passed. */
  readonly failure: { readonly error: unknown } | undefined;
  /** The code of an error that a fault can cause in any call, if the scenario function itself rejected with it. */
  readonly unhandledCode: string | undefined;
  readonly faults: readonly PlannedFault[];
  readonly hits: readonly PlannedFault[];
  /** The point of each fault at a step. */
  readonly points: ReadonlyMap<PlannedFault, string>;
  readonly lockHandovers: number;
  readonly isTested: boolean;
  readonly hasGrants: boolean;
  readonly hasOutlastedOutage: boolean;
  readonly hasInstances: boolean;
  /** The warnings about the instances, by their sort. */
  readonly warnings: ReadonlyMap<string, string>;
  readonly caughtErrors: readonly CaughtError[];
  readonly firstJobs: ReadonlyMap<string, FirstJob>;
  readonly timeline: Timeline;
  readonly virtualMs: number;
  /** The number of the clients' requests, replies and grants. */
  readonly eventCount: number;
}

export async function runScenario(setup: Setup, seed: number, plan: FaultPlan): Promise<Run> {
  const cluster = await VirtualCluster.start({ ...setup.cluster, seed });
  const injector = new Injector(cluster, plan);
  cluster.callbacks.onAssertion = (error) => cluster.fail(error);
  let failure: Run['failure'];
  let unhandledCode: string | undefined;
  const scenario = async (): Promise<void> => {
    try {
      await setup.scenario(cluster);
    } catch (error) {
      const isNoLeader = error instanceof TestClusterError && error.code === 'NO_LEADER';
      const isOwn = !cluster.scheduler.isEnded && !isFromInstance(error);
      if (isOwn && (isNoLeader || isQuorateError(error))) unhandledCode = error.code;
      throw error;
    }
  };
  try {
    await cluster.advanceUntil(scenario(), { timeLimit: setup.timeLimit });
    await cluster.close();
  } catch (error) {
    failure = { error };
    await cluster.close().catch(() => undefined);
  }
  injector.finish();
  const { started: faults, hits, points, lockHandovers, isTested, hasGrants, hasOutlastedOutage } = injector;
  const { instances, warnings, events: timeline, now: virtualMs } = cluster;
  const hasInstances = instances.size > 0;
  return {
    failure,
    unhandledCode,
    faults,
    hits,
    points,
    lockHandovers,
    isTested,
    hasGrants,
    hasOutlastedOutage,
    hasInstances,
    warnings: warnings.texts,
    caughtErrors: cluster.callbacks.errors.list,
    firstJobs: cluster.callbacks.firstJobs,
    timeline,
    virtualMs,
    eventCount: injector.eventCount,
  };
}
