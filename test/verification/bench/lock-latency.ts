/** The parts `delayed` and `loopback` of the `lock` benchmark: four loads, with and without a delay on every link. */
import { ClientLoad, type Work } from './client-load.ts';
import { compare, type Load, type Run, type Schedule } from './compare.ts';
import type { Contender } from './contender.ts';
import type { DelayedNetwork } from './delayed-network.ts';
import { invalidResult } from './lineup.ts';
import { BASELINE_TARGETS } from './lock.ts';

export interface LatencySchedule extends Schedule {
  /** Duration of the warm-up of each client and its cluster. */
  readonly warmUpSeconds: number;
}

interface Shape {
  readonly name: string;
  readonly work: Work;
  /** The lowest expected ratio to ZooKeeper, by round-trip time in ms. */
  readonly leastRatios: Readonly<Record<number, number>>;
}

const ROUND_TRIPS_MS = [2, 20];
/** An acquire and a release each travel from the client to the leader, and from the leader to a follower. */
const ROUND_TRIPS_PER_WRITE = 2;
const ALL_CLIENTS: Work = { operation: 'queued lock', clients: 8, callers: 1 };
const SHAPES: readonly Shape[] = [
  { name: '1 client, 1 lock', work: { ...ALL_CLIENTS, clients: 1 }, leastRatios: { 2: 1 } },
  { name: '8 clients, 1 lock', work: { ...ALL_CLIENTS, sharedName: 'shared' }, leastRatios: { 2: 1 } },
  { name: '8 clients, 8 locks', work: ALL_CLIENTS, leastRatios: { 2: 1 } },
  {
    name: 'read-modify-write',
    work: { ...ALL_CLIENTS, operation: 'increment, fastest read', sharedName: 'counter' },
    leastRatios: { 2: 1.2, 20: 1.7 },
  },
];

/** Compares the clusters at each delay of `network`, which must carry all their links, or on plain loopback. */
export async function compareLockLatency(
  clusters: readonly Contender[],
  schedule: LatencySchedule,
  network?: DelayedNetwork,
): Promise<void> {
  // One client process runs all loads of a contender: a delayed load has too few calls to warm up a new process.
  const clients = new Map<Contender, ClientLoad>();
  try {
    for (const contender of clusters.flatMap(variantsOf))
      clients.set(contender, await ClientLoad.start(contender.target, ALL_CLIENTS));
    await warmUp([...clients.values()], schedule.warmUpSeconds);
    for await (const ms of roundTrips(network)) {
      const loads = SHAPES.map((shape) => loadOf(shape, ms, clients));
      await compare([...clients.keys()], loads, schedule);
    }
  } finally {
    for (const client of clients.values()) client.kill();
  }
}

/** Sets each round-trip time in turn, and yields it in ms. */
export async function* roundTrips(network: DelayedNetwork | undefined): AsyncGenerator<number> {
  for (const ms of network === undefined ? [0] : ROUND_TRIPS_MS) {
    const measuredMs = await network?.setRoundTrip(ms);
    if (measuredMs !== undefined) console.log(`\nround trip: ${ms} ms added, ${measuredMs.toFixed(2)} ms measured`);
    yield ms;
  }
}

/** ZooKeeper's locks are client code, so one ensemble competes with both the standard and the tuned recipe. */
export function variantsOf(cluster: Contender): readonly Contender[] {
  if (cluster.target.program !== 'zookeeper') return [cluster];
  return [cluster, { ...cluster, name: 'tuned zookeeper', target: { ...cluster.target, usesTunedRecipe: true } }];
}

/**
 * Alternates between the loads, so that the compiled code covers all of them. The clients take turns too, because V8
 * discards compiled code and shrinks the heap of a process that idles.
 */
async function warmUp(clients: readonly ClientLoad[], seconds: number): Promise<void> {
  for (let second = 0; second < seconds; second += 1) {
    for (const client of clients) for (const { work } of SHAPES) await client.measure(1 / SHAPES.length, work);
  }
}

function loadOf({ name, work, leastRatios }: Shape, ms: number, clients: ReadonlyMap<Contender, ClientLoad>): Load {
  const least = leastRatios[ms];
  return {
    name: `${ms === 0 ? 'loopback' : `${ms} ms`}, ${name}`,
    programs: ['quorate', 'etcd', 'zookeeper'],
    targets: {
      ...BASELINE_TARGETS,
      ...(least !== undefined && { 'quorate / zookeeper': least, 'quorate / tuned zookeeper': least }),
    },
    isWarm: true,
    async start(contender): Promise<Run> {
      const client = clients.get(contender);
      if (client === undefined) throw new Error(`${contender.name} has no client`);
      return delayedRun(contender, client, work, ms);
    },
  };
}

/** Returns a run that rejects if `work` is faster than a round-trip time of `ms` allows. */
export function delayedRun({ name }: Contender, client: ClientLoad, work: Work, ms: number): Run {
  const awaitedWrites = work.operation === 'request, unawaited release' ? 1 : 2;
  return {
    async measure(seconds) {
      const measured = await client.measure(seconds, work);
      if (measured.p50Ms < awaitedWrites * ROUND_TRIPS_PER_WRITE * ms)
        throw invalidResult(name, 'a link bypasses the delay');
      return measured;
    },
    end: () => Promise.resolve(),
  };
}
