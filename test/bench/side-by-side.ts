/**
 * Compares two Quorate clusters under the same @quorate/client load. The second cluster has one more feature enabled.
 * Rounds alternate between the clusters, so that background load affects both alike.
 */
import { spreadOf } from '../e2e/figures.js';
import type { Cluster } from '../harness/cluster.js';
import type { Operation } from './contender.js';
import { aligned } from './report.js';
import { microsOf } from './sdk.js';
import { type LoadOptions, SdkLoad, type SdkResult } from './sdk-load.js';

export interface SideBySideOptions {
  readonly operations: readonly Operation[];
  readonly inFlights: readonly number[];
  /** Duration of one round. */
  readonly seconds: number;
  readonly rounds: number;
  readonly nodeArgs: readonly string[];
}

/** Long enough for V8 to optimize the request path. */
const WARM_UP_SECONDS = 4;
export const longRaftTimeouts: readonly string[] = ['--heartbeat-interval=500', '--election-timeout=5000'];

export interface Target extends Pick<LoadOptions, 'endpoint' | 'tls' | 'auth'> {
  readonly cluster: Cluster;
}

interface Round extends SdkResult {
  /** CPU time of all three members per call. */
  readonly memberMicros: number;
}

const columns: readonly { readonly title: string; readonly of: (round: Round) => number }[] = [
  { title: 'calls/s', of: ({ perSecond }) => perSecond },
  { title: 'client us', of: ({ clientMicros }) => clientMicros },
  { title: 'members us', of: ({ memberMicros }) => memberMicros },
];

/** Measures both targets and returns a table of throughput and CPU time. `names` labels the two clusters. */
export async function sideBySide(
  targets: readonly [Target, Target],
  names: string,
  { operations, inFlights, seconds, rounds }: SideBySideOptions,
): Promise<string> {
  const rows = [['operation', 'in flight', ...columns.map(({ title }) => `${title}: ${names}, ratio`)]];
  for (const inFlight of inFlights) {
    for (const operation of operations) {
      const [one = [], two = []] = await measure(targets, { operation, inFlight }, seconds, rounds);
      rows.push([operation, String(inFlight), ...columns.map(({ of }) => cellOf(one.map(of), two.map(of)))]);
    }
  }
  return aligned(rows);
}

async function measure(
  targets: readonly Target[],
  work: Pick<LoadOptions, 'operation' | 'inFlight'>,
  seconds: number,
  rounds: number,
): Promise<Round[][]> {
  const loads = [];
  for (const { cluster, ...target } of targets) {
    const load = await SdkLoad.start({ ...target, ...work, program: 'quorate' }, []);
    await load.run(WARM_UP_SECONDS);
    loads.push({ load, cluster, results: new Array<Round>() });
  }
  for (let round = 0; round < rounds; round += 1) {
    for (const { load, cluster, results } of round % 2 === 0 ? loads : [...loads].reverse()) {
      const before = await microsOf(cluster);
      const result = await load.run(seconds);
      results.push({ ...result, memberMicros: ((await microsOf(cluster)) - before) / result.calls });
    }
  }
  for (const { load } of loads) await load.end();
  return loads.map(({ results }) => results);
}

/** Stops both clusters gracefully, because a killed process writes no CPU profile. */
export async function endBoth(first: Cluster, second: Cluster): Promise<void> {
  for (const cluster of [first, second]) {
    await Promise.all(cluster.members.map((member) => member.stop()));
    await cluster.end();
  }
}

/** Formats both medians, then the median and range of the per-round ratios. */
function cellOf(first: readonly number[], second: readonly number[]): string {
  const ratio = spreadOf(second.map((value, round) => value / (first[round] ?? NaN)));
  const [one, two] = [first, second].map((values) => spreadOf(values).median.toFixed(0));
  return `${one}, ${two}, ${ratio.median.toFixed(2)} (${ratio.min.toFixed(2)}-${ratio.max.toFixed(2)})`;
}
