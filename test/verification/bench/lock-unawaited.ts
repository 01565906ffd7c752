/** The part `unawaited` of the `lock` benchmark: one client that does not wait for its releases, on delayed links. */
import { ClientLoad, type Work } from './client-load.ts';
import { compare, type Load } from './compare.ts';
import type { Contender } from './contender.ts';
import type { DelayedNetwork } from './delayed-network.ts';
import { delayedRun, type LatencySchedule, roundTrips, variantsOf } from './lock-latency.ts';
import { BASELINE_TARGETS } from './lock.ts';

const DEFAULT: Work = { operation: 'request', clients: 1, callers: 1 };
const UNAWAITED: Work = { ...DEFAULT, operation: 'request, unawaited release' };
const SPEEDUP_TARGETS = { 'quorate / default quorate': 1.5 };

/** A contender with its client process and its load. */
interface Entry extends Contender {
  readonly client: ClientLoad;
  readonly work: Work;
}

/** Compares `waitForRelease: false` with the default and the other systems, and the default with a baseline. */
export async function compareUnawaitedReleases(
  clusters: readonly Contender[],
  schedule: LatencySchedule,
  network?: DelayedNetwork,
): Promise<void> {
  const entries: Entry[] = [];
  try {
    for (const variants of clusters.map(variantsOf)) {
      for (const contender of variants) {
        // A baseline is compared only with the default.
        const work = contender.target.program === 'quorate' && !contender.isSubject ? DEFAULT : UNAWAITED;
        const client = await ClientLoad.start(contender.target, work);
        entries.push({ ...contender, client, work });
        for (const one of [DEFAULT, work]) await client.measure(schedule.warmUpSeconds / variants.length / 2, one);
      }
    }
    const unawaited = entries.filter(({ work }) => work === UNAWAITED);
    const baselines = entries.filter(({ work }) => work === DEFAULT);
    const defaults = entries.filter(({ isSubject }) => isSubject).map((entry) => ({ ...entry, work: DEFAULT }));
    const references = defaults.map((entry) => ({ ...entry, name: `default ${entry.name}`, isSubject: false }));
    for await (const ms of roundTrips(network)) {
      await compare([...references, ...unawaited], [loadOf('unawaited release', ms)], schedule);
      if (baselines.length > 0) await compare([...defaults, ...baselines], [loadOf('awaited release', ms)], schedule);
    }
  } finally {
    for (const { client } of entries) client.kill();
  }
}

function loadOf(name: string, ms: number): Load {
  return {
    name: `${ms} ms, 1 client, ${name}`,
    programs: ['quorate', 'etcd', 'zookeeper'],
    targets: { ...SPEEDUP_TARGETS, ...BASELINE_TARGETS },
    isWarm: true,
    async start(contender) {
      const { client, work } = contender as Entry;
      return delayedRun(contender, client, work, ms);
    },
  };
}
