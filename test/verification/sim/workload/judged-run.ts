/**
 * Runs a small simulated cluster and returns the workload's violations. A test can wrap the members in faulty
 * implementations, to prove that the checkers detect the faults.
 */
import { runs } from '../../../harness/seed.ts';
import { runPlan } from '../runner/run-seed.ts';
import type { Plan } from '../plan/plan-types.ts';
import type { Member } from '../../../../server/member/member.ts';
import type { Finding, MakeWorkload, Target } from '../world/workload-deps.ts';
import { faultyWatches, type WatchFault } from './faulty-watches.ts';
import { makeWorkload } from './workload.ts';

/** Wraps a member's key-value API, so that clients call the wrapper instead. */
export type MemberWrapper = (kv: Member, id: bigint) => Member;

export interface JudgedRun {
  readonly seed: number;
  readonly faults?: Plan['faults'];
  /** The duration of the fault phase. Default: 5 s. */
  readonly faultyMs?: number;
  readonly wrap?: MemberWrapper;
  readonly watchFault?: WatchFault;
  readonly leaseClients?: number;
  readonly sessionClients?: number;
  readonly sdkGrantClients?: number;
  readonly cronClients?: number;
}

export interface Judgement {
  readonly findings: readonly Finding[];
  readonly counts: Readonly<Record<string, number>>;
}

export async function judgedRun({
  seed,
  faults = {},
  faultyMs = 5000,
  wrap,
  watchFault,
  leaseClients = 0,
  sessionClients = 0,
  sdkGrantClients = 0,
  cronClients = 0,
}: JudgedRun): Promise<Judgement> {
  let findings: readonly Finding[] | undefined;
  const isValid = wrap === undefined && watchFault === undefined;
  const through = isValid ? (target: Target): Target => target : cachedWrappers(wrap, watchFault);
  const makeWrapped: MakeWorkload = (plan, deps) => {
    const workload = makeWorkload(plan, { ...deps, targets: () => deps.targets().map(through) });
    return {
      start: () => workload.start(),
      quiet: () => workload.quiet(),
      proveLive: (targets) => workload.proveLive(targets.map(through)),
      judge: async (target) => {
        findings = await workload.judge(through(target));
        return findings;
      },
      get counts() {
        return workload.counts;
      },
    };
  };
  const { violation, counts } = await runPlan(
    { ...planOf(seed, faults, faultyMs), leaseClients, sessionClients, sdkGrantClients, cronClients },
    { makeWorkload: makeWrapped },
  );
  if (findings === undefined) throw new Error(`never judged: ${violation?.checker}: ${violation?.message}`);
  return { findings, counts };
}

const CLEAN_SEEDS_MIN = runs({ always: 2, nightly: 12 });
const CLEAN_SEEDS_MAX = Math.max(12, CLEAN_SEEDS_MIN);

/**
 * Runs seeds from 1 on until each of the counters `names` has been above zero, and returns the names of those that never
 * were. Throws on the first violation.
 */
export async function missingCounters(names: readonly string[], options: Omit<JudgedRun, 'seed'>): Promise<string[]> {
  let missing = [...names];
  for (let seed = 1; seed <= (missing.length === 0 ? CLEAN_SEEDS_MIN : CLEAN_SEEDS_MAX); seed += 1) {
    const { findings, counts } = await judgedRun({ ...options, seed });
    const [found] = findings;
    if (found !== undefined) throw new Error(`seed ${seed}: ${found.checker}: ${found.message}`);
    missing = missing.filter((name) => (counts[name] ?? 0) === 0);
  }
  return missing;
}

/** Creates one wrapper per member incarnation, because clients recognize an incarnation by object identity. */
function cachedWrappers(
  wrap: MemberWrapper = (kv) => kv,
  lie: WatchFault = () => (response) => [response],
): (target: Target) => Target {
  const wrappers = new Map<Member, Target>();
  return (target) => {
    const { id, kv, watches } = target;
    const known = wrappers.get(kv) ?? { ...target, kv: wrap(kv, id), watches: faultyWatches(watches, lie) };
    wrappers.set(kv, known);
    return known;
  };
}

function planOf(seed: number, faults: Plan['faults'], faultyMs: number): Plan {
  return {
    seed,
    voters: 3,
    spares: 0,
    clients: 4,
    watchClients: 2,
    leaseClients: 0,
    grantClients: 0,
    sessionClients: 0,
    sdkGrantClients: 0,
    cronClients: 0,
    users: 0,
    faultyMs,
    heartbeatMs: 100,
    electionMs: 1000,
    faults,
    snapshotCount: 50,
    snapshotCatchUpEntries: 10,
    applyPageEntriesMax: 64,
    appendBytesMax: 64 * 1024,
    inflightMessagesMax: 64,
  };
}
