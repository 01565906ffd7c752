/** The random parameters of a run's SDK key-value clients: action weights, concurrency and timeouts. */
import type { Random } from '../../../../server/lib/random.ts';
import { between, chance, pick, pickSome, type Weighted } from './draw.ts';

export const SDK_ACTION_NAMES = ['put', 'read', 'erase', 'transfer', 'append'] as const;

export type SdkActionName = (typeof SDK_ACTION_NAMES)[number];

export interface SdkMix {
  readonly actions: readonly (Weighted & { readonly name: SdkActionName })[];
  /** The number of concurrent workers per client. */
  readonly workers: number;
  /** The mean pause between two actions of a worker, in ms. */
  readonly thinkMs: number;
  readonly timeoutMs: readonly number[];
  /** The percentage of calls that are aborted through their signal shortly after they start. */
  readonly canceledPercent: number;
  readonly hotKeys: number;
  /** The mean lifetime of a client in ms. With Infinity, it lives until the end of the run. */
  readonly lifeMs: number;
  /** The percentage of clients that crash instead of closing. */
  readonly deathPercent: number;
  /** Whether one client sends more puts at once than a session's reply window holds. */
  readonly hasFlood: boolean;
}

/** Floods are limited to small clusters, because they take long to simulate in large ones. */
const FLOODED_VOTERS_MAX = 3;

export function drawSdkMix(random: Random, voters: number): SdkMix {
  return {
    actions: SDK_ACTION_NAMES.map((name) => ({ name, weight: WEIGHTS[name] * between(random, 0, 3) + 1 })),
    workers: pick(random, [1, 2, 4]),
    thinkMs: pick(random, [300, 800, 2000]),
    timeoutMs: pickSome(random, [150, 1000, 5000, 20_000], between(random, 1, 3)),
    canceledPercent: pick(random, [0, 0, 10]),
    hotKeys: between(random, 1, 3),
    lifeMs: pick(random, [Infinity, Infinity, 10_000, 30_000]),
    deathPercent: pick(random, [0, 50, 100]),
    hasFlood: chance(random, 4) && voters <= FLOODED_VOTERS_MAX,
  };
}

const WEIGHTS: Readonly<Record<SdkActionName, number>> = { put: 6, read: 5, erase: 3, transfer: 3, append: 2 };
