/**
 * Runs one simulation: the fault phase, the quiet phase and the final history checks. The same plan gives the same run
 * on every machine. A violation is returned in the result, not thrown.
 */
import { loadParser } from '../../../../client/recipes/cron/rule-parser.ts';
import { FailoverDrill } from '../failover/drill.ts';
import { CrowdDrill } from '../crowd/drill.ts';
import { FleetDrill } from '../fleet/drill.ts';
import { LockDrill } from '../locks/drill.ts';
import { OutageDrill } from '../outages/drill.ts';
import { OverloadDrill } from '../overload/drill.ts';
import { BackupDrill } from '../restore/backup-drill.ts';
import { RestoreDrill } from '../restore/drill.ts';
import { isBackupSeed, isRestoreSeed } from '../plan/draw-restore.ts';
import { isOutageSeed } from '../plan/draw-outages.ts';
import { isOverloadSeed } from '../plan/draw-overload.ts';
import { isLockDrillSeed } from '../plan/draw-lock-drill.ts';
import { hasExpiringLocks } from '../plan/draw-expiring-locks.ts';
import { isFailoverSeed } from '../plan/draw-failover.ts';
import { isCrowdSeed } from '../plan/draw-crowd.ts';
import { isFleetSeed } from '../plan/draw-fleet.ts';
import { isFullStoreSeed } from '../plan/draw-full-store.ts';
import { drawPlan } from '../plan/draw-plan.ts';
import { streamOf } from '../../../../testing/virtual/draws.ts';
import { drive } from '../../../../testing/virtual/event-loop.ts';
import { Faults } from '../world/faults.ts';
import { startLateWrites } from '../world/late-writes.ts';
import type { Plan } from '../plan/plan-types.ts';
import { hasRefusals } from '../plan/draw-refusals.ts';
import { Refusals } from '../world/refusals.ts';
import { QuietPhase } from '../world/quiet-phase.ts';
import type { RunOptions, SeedResult } from './seed-result.ts';
import { UserChanges } from '../world/user-changes.ts';
import { describeError, World, type WorldOptions } from '../world/world.ts';
import { makeRecipeWorkload } from '../recipes/recipe-workload.ts';
import { makeWorkload } from '../workload/workload.ts';
import type { MakeWorkload, Workload } from '../world/workload-deps.ts';

export interface SimulationOptions extends WorldOptions {
  /** Replaces the standard workload, for tests of the simulator itself. */
  readonly makeWorkload?: MakeWorkload;
}

export function runSeed(seed: number, options?: RunOptions): Promise<SeedResult> {
  return runPlan(drawPlan(seed), options);
}

export async function runPlan(plan: Plan, options: RunOptions & SimulationOptions = {}): Promise<SeedResult> {
  // Load the cron parser up front: a dynamic import takes real time, which virtual time does not wait for.
  if (plan.cronClients > 0) await loadParser();
  const world = new World(plan, options);
  const drill = drillWithOwnMembers(world);
  if (drill !== undefined) {
    await runToEnd(world, () => drill.run());
    return resultOf(world, drill);
  }
  const workload = (options.makeWorkload ?? workloadFor(world))(plan, {
    random: streamOf(plan.seed, 'workload'),
    clock: { now: () => world.time.nowMs, setTimer: (callback, ms) => world.time.after(ms, callback) },
    targets: () => world.targets,
    history: () => world.checks.reference.history,
    trace: (line) => world.trace.line(line),
    leaseRecords: world.checks.leases,
    sessionRecords: world.checks.sessions,
    grantRecords: world.checks.grants,
    held: world.checks.held,
    cron: world.checks.cron,
    rights: {
      get now() {
        return world.checks.rights.now;
      },
      since: (from, caller, request) => world.checks.rights.since(from, caller, request),
      get counts() {
        return world.checks.rights.counts;
      },
      loginOf: (user) => world.checks.reference.auth.user(user)?.login,
    },
    space: world.checks.space,
    sdk: world.clients,
    answers: world.checks.answers,
  });
  await runToEnd(world, () => simulate(world, workload));
  return resultOf(world, workload);
}

async function runToEnd(world: World, run: () => Promise<void>): Promise<void> {
  const unhandled = (error: unknown): void => world.report('unhandled-rejection', describeError(error));
  process.on('unhandledRejection', unhandled);
  try {
    let isOver = false;
    run().then(
      () => {
        isOver = true;
      },
      (error: unknown) => world.report('exception', describeError(error)),
    );
    await drive(() => !isOver && world.step());
    // Node.js reports unhandled rejections only when the real event loop runs.
    await new Promise((resolve) => setImmediate(resolve));
  } finally {
    process.off('unhandledRejection', unhandled);
  }
}

function drillWithOwnMembers(world: World): OutageDrill | RestoreDrill | BackupDrill | undefined {
  if (isOutageSeed(world.plan.seed)) return new OutageDrill(world);
  if (isBackupSeed(world.plan.seed)) return new BackupDrill(world);
  return isRestoreSeed(world.plan.seed) ? new RestoreDrill(world) : undefined;
}

function workloadFor(world: World): MakeWorkload {
  if (isFailoverSeed(world.plan.seed)) return (_, deps) => new FailoverDrill(world, deps);
  if (isLockDrillSeed(world.plan.seed)) return (_, deps) => new LockDrill(world, deps);
  if (isOverloadSeed(world.plan.seed)) return (_, deps) => new OverloadDrill(world, deps);
  if (isCrowdSeed(world.plan.seed)) return (_, deps) => new CrowdDrill(world, deps);
  if (isFleetSeed(world.plan.seed)) return (_, deps) => new FleetDrill(world, deps);
  return world.plan.recipeClients === undefined ? makeWorkload : makeRecipeWorkload;
}

async function simulate(world: World, workload: Workload): Promise<void> {
  const { plan } = world;
  const faults = new Faults(world);
  for (let spare = 1; spare <= plan.spares; spare += 1) world.addHost(BigInt(plan.voters + spare));
  for (const host of world.hosts.values()) world.start(host);
  if (hasRefusals(plan)) await new Refusals(world).start(workload);
  if (workload.run !== undefined) await workload.run();
  faults.start();
  new UserChanges(world).start();
  if (isFullStoreSeed(plan.seed)) startLateWrites(world);
  if (!hasRefusals(plan)) workload.start();
  await world.sleep(plan.faultyMs);
  await new QuietPhase(world).run(faults, workload);
}

function resultOf(world: World, workload: Pick<Workload, 'counts'>): SeedResult {
  const { plan, trace, time, events, faults, violation, checks, counts } = world;
  return {
    plan,
    traceHash: trace.hash,
    virtualMs: time.nowMs,
    events,
    faults: faults.all(),
    counts: {
      ...counts,
      elections: checks.elections,
      committed: checks.committed.index,
      checkedSteps: checks.steps,
      ...world.space.checks?.counts,
      ...(hasExpiringLocks(plan.seed) && checks.durations?.counts),
      ...workload.counts,
    },
    violation,
  };
}
