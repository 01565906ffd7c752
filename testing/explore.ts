/** Runs a scenario once per seed, each time on a new test cluster with random faults, and shrinks the first failure. */
import { checkInteger, invalid } from '../client/core/numbers.ts';
import { checkOptions, type NamesOf } from '../client/core/option-names.ts';
import type { ExploreOptions, ExploreReport, TestCluster } from './api.ts';
import { checkedSpan, TIME_LIMIT_MS } from './cluster.ts';
import { ScenarioError, TestClusterError } from './errors.ts';
import { Coverage } from './exploration/coverage.ts';
import {
  DEPLOY_KINDS,
  FAULT_KINDS,
  fromPublic,
  type Kind,
  OUTAGE_KINDS,
  type PlannedFault,
  toPublic,
} from './exploration/faults.ts';
import type { FaultPlan } from './exploration/injector.ts';
import { hasOutage, outagePlan } from './exploration/outage-plan.ts';
import { type EventScope, randomPlan } from './exploration/random-plan.ts';
import { checkReplay, formatFault, missedFaults, replayPlan, verifiedReplayPlan } from './exploration/replay.ts';
import { ReportBuilder, UNCONTROLLED } from './exploration/report.ts';
import { type Run, runScenario, type Setup } from './exploration/run.ts';
import { shrink } from './exploration/shrink.ts';
import { stepPlan } from './exploration/step-plan.ts';

const OPTIONS: NamesOf<ExploreOptions> = {
  seeds: true,
  virtualGlobals: true,
  faults: true,
  deploys: true,
  outages: true,
  gracePeriod: true,
  callFailures: true,
  eventFaults: true,
  stepFaults: true,
  replay: true,
  shrink: true,
  timeLimit: true,
  members: true,
  startsAt: true,
};
const SEEDS_MAX = 1_000_000;
/** A failure message lists at most this many faults, if its seed alone repeats them. */
const SHOWN_FAULTS_MAX = 10;

export async function runSeeds(
  options: ExploreOptions,
  scenario: (cluster: TestCluster) => unknown,
): Promise<ExploreReport> {
  checkArguments(options, scenario);
  const {
    seeds,
    faults: listed = FAULT_KINDS,
    eventFaults = true,
    replay: given,
    shrink: shrinks = true,
    ...rest
  } = options;
  const { timeLimit = TIME_LIMIT_MS, stepFaults = eventFaults, deploys, outages, callFailures, ...cluster } = rest;
  const faults: readonly Kind[] = [
    ...listed,
    ...(deploys ? DEPLOY_KINDS : []),
    ...(callFailures ? (['failCall'] as const) : []),
  ];
  const replay = given?.map(fromPublic);
  const givenPlan = replay && verifiedReplayPlan(replay);
  const setup: Setup = { scenario, cluster, timeLimit };
  const builder = new ReportBuilder();
  const runSeed = (seed: number, coverage: Coverage): Promise<Run> => {
    if (givenPlan !== undefined) return runScenario(setup, seed, givenPlan);
    return runRandom(setup, seed, builder, (scope) => {
      const eventScope = eventFaults ? scope : 'none';
      if (outages && hasOutage(seed, faults)) return outagePlan(faults, eventScope);
      if (!stepFaults || scope === 'none') return randomPlan(faults, eventScope);
      return stepPlan({ kinds: faults, eventScope, stepScope: scope, coverage });
    });
  };
  const covered = new Coverage();
  const list = seedsOf(seeds);
  let first: { readonly seed: number; readonly run: Run } | undefined;
  for (const seed of list) {
    const dependsOnEarlierSeeds = !covered.isEmpty;
    const run = await runSeed(seed, covered);
    first ??= { seed, run };
    if (run.failure !== undefined) {
      const how = { shrinks: shrinks && replay === undefined, needsReplay: dependsOnEarlierSeeds };
      throw await explain(setup, seed, run, first.run, how);
    }
    builder.add(run);
    const missed = missedFaults(replay ?? [], run.hits);
    if (missed.length > 0) builder.addMissed(seed, missed);
  }
  // Without virtual globals, a scenario is not expected to be deterministic.
  if (first !== undefined && list.length > 1 && options.virtualGlobals === true)
    builder.addRepetition(first.seed, first.run, await runSeed(first.seed, new Coverage()));
  const kinds = outages ? [...faults, ...OUTAGE_KINDS] : faults;
  const report = replay === undefined ? builder.finish(kinds, stepFaults ? covered : undefined) : builder.finish([]);
  for (const warning of report.warnings) process.emitWarning(`explore: ${warning}`, 'QuorateWarning');
  return report;
}

function checkArguments(options: ExploreOptions, scenario: unknown): void {
  if (typeof options !== 'object' || options === null) throw invalid('the options must be an object', options);
  checkOptions('explore', options, OPTIONS);
  if (typeof scenario !== 'function') throw invalid('the scenario must be a function', scenario);
  const { faults = [], timeLimit = TIME_LIMIT_MS, replay } = options;
  checkedSpan('timeLimit', timeLimit);
  if (!Array.isArray(faults) || !faults.every((kind) => FAULT_KINDS.includes(kind)))
    throw invalid(`faults must be a list of ${FAULT_KINDS.join(', ')}`, faults);
  if (replay !== undefined) checkReplay(replay);
  if (options.deploys === true && options.virtualGlobals !== true)
    throw invalid('deploys needs virtualGlobals, through which an instance receives SIGTERM', options.virtualGlobals);
}

function seedsOf(seeds: ExploreOptions['seeds']): readonly number[] {
  if (!Array.isArray(seeds)) {
    checkInteger('seeds', seeds, 1, SEEDS_MAX);
    return Array.from({ length: Number(seeds) }, (_, place) => place + 1);
  }
  checkInteger('the number of seeds', seeds.length, 1, SEEDS_MAX);
  for (const seed of seeds) checkInteger('a seed', seed, 0);
  return seeds;
}

/**
 * Runs a seed with random faults. Scenarios prepare their data with calls that handle no errors, and a fault that times
 * out such a call has found no bug. The seed then runs again, with faults at the events and steps of fewer clients.
 */
async function runRandom(
  setup: Setup,
  seed: number,
  builder: ReportBuilder,
  planFor: (scope: EventScope) => FaultPlan,
): Promise<Run> {
  const runWith = (scope: EventScope): Promise<Run> => runScenario(setup, seed, planFor(scope));
  let run = await runWith('all');
  for (const scope of ['instances', 'none'] as const) {
    const { unhandledCode, faults } = run;
    if (unhandledCode === undefined || faults.every(({ at, step }) => typeof at === 'number' && step === undefined))
      break;
    run = await runWith(scope);
    // Unless instances still got faults at their events, the code under test has lost them.
    if (scope === 'none' || !run.hasInstances) builder.addUnhandled(seed, unhandledCode);
  }
  return run;
}

async function explain(
  setup: Setup,
  seed: number,
  failed: Run,
  first: Run,
  { shrinks, needsReplay }: { readonly shrinks: boolean; readonly needsReplay: boolean },
): Promise<ScenarioError> {
  const error = failed.failure?.error;
  // A stall takes real time in every run.
  const isShrunk =
    shrinks && failed.faults.length > 0 && !(error instanceof TestClusterError && error.code === 'STALLED');
  const smallest = isShrunk ? await shrink(failed, (faults) => runScenario(setup, seed, replayPlan(faults))) : failed;
  const run = smallest ?? failed;
  // Untracked I/O of an earlier seed can leave a shared connection stuck.
  const warnings = new Map([...first.warnings, ...run.warnings]);
  const advice = [
    ...[...warnings.values()].map((warning) => `Warning: ${warning}.`),
    ...(smallest === undefined ? [NOT_REPEATED] : []),
    howToRepeat(seed, run.faults, failed.faults.length, needsReplay),
  ];
  const preface = run.faults.length === 0 ? WITHOUT_FAULTS : '';
  return new ScenarioError({
    seed,
    ...run,
    faults: run.faults.map(toPublic),
    preface,
    cause: run.failure?.error,
    advice: advice.join('\n\n'),
  });
}

const WITHOUT_FAULTS =
  'The scenario fails without any fault. If the code is correct, a real clock is a likely cause: virtual time does not ' +
  'advance the clock of a dependency, such as for the expiry of a Redis key or now() in SQL.\n\n';
const NOT_REPEATED = `The failure did not occur again with the same faults, so it depends on ${UNCONTROLLED}.`;

/** `needsReplay` is true if the faults of the seed depended on the earlier seeds. */
function howToRepeat(
  seed: number,
  faults: readonly PlannedFault[],
  originalCount: number,
  needsReplay: boolean,
): string {
  const original = `pass { seeds: [${seed}]${needsReplay ? ', replay: []' : ''} } to explore.`;
  if (originalCount === 0 || (faults.length > SHOWN_FAULTS_MAX && !needsReplay))
    return `To repeat this run, ${original}`;
  if (faults.length === 0)
    return (
      `To repeat the run${needsReplay ? '' : ' with faults'}, ${original} ` +
      `If that passes, the scenario depends on ${UNCONTROLLED}.`
    );
  const count = faults.length < originalCount ? `Shrunk from ${originalCount} faults to ${faults.length}. ` : '';
  const list = faults.map((fault) => `    ${formatFault(fault)},\n`).join('');
  return `${count}To repeat this run, add these options to explore:\n\n  seeds: [${seed}],\n  replay: [\n${list}  ],`;
}
