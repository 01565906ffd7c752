/** The random parameters of a run's SDK grant processes. */
import type { Random } from '../../../../server/lib/random.ts';
import { between, chance, pick, pickSome, type Weighted } from './draw.ts';

export const SDK_GRANT_ACTION_NAMES = ['lock', 'tryLock', 'run', 'share', 'permits', 'several', 'force'] as const;

export type SdkGrantActionName = (typeof SDK_GRANT_ACTION_NAMES)[number];

export interface SdkGrantMix {
  /** The actions that are enabled in this run, with their weights. */
  readonly actions: readonly (Weighted & { readonly name: SdkGrantActionName })[];
  /** The number of concurrent workers per process, not counting candidates and observers. */
  readonly workers: number;
  /** The number of election candidates per process, each with its own `Election` object. */
  readonly candidates: number;
  readonly observers: number;
  readonly locks: number;
  readonly permits: number;
  /** The mean pause between two actions of a worker, in ms. */
  readonly thinkMs: number;
  /** The mean pause between two steps of a holder's work, in ms. */
  readonly holdMs: number;
  readonly ttlsMs: readonly number[];
  /** The acquire timeouts to choose from. */
  readonly timeoutsMs: readonly number[];
  /** The percentage of acquire calls that are aborted through their signal. */
  readonly canceledPercent: number;
  readonly ownLeasePercent: number;
  /** The percentage of holders that keep working after their grant is lost. */
  readonly stubbornPercent: number;
  readonly stopTimeoutsMs: readonly number[];
  readonly priorities: readonly number[];
  readonly lockDelaysMs: readonly number[];
  /** The mean lifetime of a process in ms. With Infinity, it lives until the end of the run. */
  readonly lifeMs: number;
  /** The percentage of processes that crash instead of closing their client. */
  readonly deathPercent: number;
  /** The mutexes' `keepFor` option in ms. 0 disables lock caching. */
  readonly keepForMs: number;
}

/** `keeping` is a separate random stream, so that lock caching does not change the other draws of a seed. */
export function drawSdkGrantMix(random: Random, keeping: Random): SdkGrantMix {
  return {
    actions: SDK_GRANT_ACTION_NAMES.filter((name) => name === 'lock' || chance(random, 70)).map((name) => ({
      name,
      weight: WEIGHTS[name] * between(random, 1, 4),
    })),
    workers: between(random, 1, 3),
    candidates: pick(random, [0, 1, 1, 2]),
    observers: pick(random, [0, 1]),
    locks: pick(random, [1, 2, 3]),
    permits: between(random, 2, 4),
    thinkMs: pick(random, [300, 1000, 2000]),
    holdMs: pick(random, [50, 400, 1500]),
    ttlsMs: pickSome(random, [1000, 2000, 4000, 10_000], between(random, 1, 2)),
    timeoutsMs: pickSome(random, [400, 3000, 15_000, Infinity], between(random, 1, 3)),
    canceledPercent: pick(random, [0, 15]),
    ownLeasePercent: pick(random, [0, 25]),
    stubbornPercent: pick(random, [0, 50]),
    stopTimeoutsMs: pick(random, [[5000], [300, 5000]]),
    priorities: pick(random, [[0], [0, 0, 1], [-1, 0, 5]]),
    lockDelaysMs: pick(random, [[0], [0, 0, 400], [0, 3000]]),
    lifeMs: pick(random, [Infinity, Infinity, 10_000, 30_000]),
    deathPercent: pick(random, [0, 50, 100]),
    keepForMs: pick(keeping, [0, 0, 800, 3_600_000]),
  };
}

const WEIGHTS: Readonly<Record<SdkGrantActionName, number>> = {
  lock: 6,
  tryLock: 3,
  run: 5,
  share: 4,
  permits: 3,
  several: 2,
  force: 2,
};
