/** Runs a scenario once per seed, each time on a new test cluster with random faults. */
import { checkInteger, invalid } from '../client/core/numbers.js';
import { checkOptions, DEFAULT_POLICY, type NamesOf, rejectAll } from '../client/core/option-names.js';
import type { Random } from '../server/lib/random.js';
import type { ExploreOptions, FaultKind, TestCluster } from './api.js';
import { checkedSpan, TIME_LIMIT_MS, VirtualCluster } from './cluster.js';
import { ScenarioError } from './errors.js';
import { between, chance, pick, streamOf } from './virtual/draws.js';

const OPTIONS: NamesOf<ExploreOptions> = { seeds: true, faults: true, timeLimit: true, members: true, startsAt: true };
const SEEDS_MAX = 1_000_000;
/** The time from one fault to the next. Faults overlap, because many last longer. */
const INTERVAL_MS = [1_000, 9_000] as const;
/** The durations of a fault: below an election timeout, around a call's timeout, and above the default TTL of a lock. */
const DURATIONS_MS = [
  [50, 1_000],
  [1_000, 10_000],
  [10_000, 20_000],
] as const;

/** Starts a fault that lasts `ms`, if it has a target. Returns the function that ends it, unless it ends by itself. */
type Fault = (cluster: VirtualCluster, random: Random, ms: number) => (() => void) | undefined;

const FAULTS: Readonly<Record<FaultKind, Fault>> = {
  pauseClient: (cluster, random) => pause(cluster, anyClient(cluster, random)),
  isolateClient(cluster, random) {
    const name = anyClient(cluster, random);
    return name === undefined ? undefined : cluster.isolate(name);
  },
  dropReply(cluster, random, ms) {
    const name = anyClient(cluster, random);
    if (name !== undefined) cluster.dropNextReply(name, { isolateFor: ms });
    return undefined;
  },
  killClient(cluster, random) {
    const name = anyClient(cluster, random, [...cluster.instances.keys()]);
    return name === undefined ? undefined : kill(cluster, name);
  },
  crashMember: (cluster, random) => kill(cluster, anyMember(cluster, random)),
  pauseMember: (cluster, random) => pause(cluster, anyMember(cluster, random)),
  // Some clients stay with the member that is cut off, and can reach only that member.
  partition: (cluster, random) =>
    cluster.partition([anyMember(cluster, random), ...liveClients(cluster).filter(() => chance(random, 0.25))]),
};

export async function runSeeds(options: ExploreOptions, scenario: (cluster: TestCluster) => unknown): Promise<void> {
  if (typeof options !== 'object' || options === null) throw invalid('the options must be an object', options);
  checkOptions(DEFAULT_POLICY, 'explore', options, OPTIONS, rejectAll);
  if (typeof scenario !== 'function') throw invalid('the scenario must be a function', scenario);
  const { seeds, faults = Object.keys(FAULTS) as FaultKind[], timeLimit = TIME_LIMIT_MS, ...clusterOptions } = options;
  checkedSpan('timeLimit', timeLimit);
  if (!Array.isArray(faults) || !faults.every((kind) => Object.hasOwn(FAULTS, kind)))
    throw invalid(`faults must be a list of ${Object.keys(FAULTS).join(', ')}`, faults);
  for (const seed of seedsOf(seeds)) {
    const cluster = await VirtualCluster.start({ ...clusterOptions, seed });
    try {
      injectFaults(cluster, faults);
      await cluster.advanceUntil((async () => scenario(cluster))(), { timeLimit });
      await cluster.close();
    } catch (error) {
      await cluster.close().catch(() => undefined);
      throw new ScenarioError(seed, cluster.events, error);
    }
  }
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

/** Injects one fault after another, until the scenario calls `recover`. */
function injectFaults(cluster: VirtualCluster, kinds: readonly FaultKind[]): void {
  const random = streamOf(cluster.seed, 'faults');
  const later = (ms: number, action: () => void): void => {
    cluster.scheduler.time.after(ms, () => {
      if (cluster.isFaulty) action();
    });
  };
  const inject = (): void => {
    const [from, to] = pick(random, DURATIONS_MS);
    const ms = between(random, from, to);
    const end = FAULTS[pick(random, kinds)](cluster, random, ms);
    if (end !== undefined) later(ms, end);
    later(between(random, ...INTERVAL_MS), inject);
  };
  cluster.isFaulty = kinds.length > 0;
  later(between(random, ...INTERVAL_MS), inject);
}

function pause(cluster: VirtualCluster, name: string | undefined): (() => void) | undefined {
  if (name === undefined) return undefined;
  cluster.pause(name);
  return () => cluster.resume(name);
}

function kill(cluster: VirtualCluster, name: string): () => void {
  cluster.kill(name);
  return () => cluster.restart(name);
}

function liveClients({ clients }: VirtualCluster, names = [...clients.keys()]): readonly string[] {
  return names.filter((name) => {
    const found = clients.get(name);
    return found?.process.isEnded === false && found.client?.state !== 'closed';
  });
}

/** Picks a client. Half of the time it picks among the lock holders, whose faults matter most. */
function anyClient(cluster: VirtualCluster, random: Random, names?: string[]): string | undefined {
  const live = liveClients(cluster, names);
  const holders = live.filter((name) => cluster.events.isHolder(name));
  if (live.length === 0) return undefined;
  return pick(random, holders.length > 0 && chance(random, 0.5) ? holders : live);
}

/** Picks a member: half of the time the leader. */
function anyMember(cluster: VirtualCluster, random: Random): string {
  return ((chance(random, 0.5) ? cluster.findLeader() : undefined) ?? pick(random, cluster.members)).name;
}
