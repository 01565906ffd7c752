/** The random parameters of a run's grant clients: the number of names, hold times and action weights. */
import type { Random } from '../../../../server/lib/random.ts';
import { between, chance, pick, pickSome, type Weighted } from './draw.ts';

export const GRANT_ACTION_NAMES = ['lock', 'tryLock', 'share', 'permits', 'several', 'force', 'describe'] as const;

export type GrantActionName = (typeof GRANT_ACTION_NAMES)[number] | (typeof EXPIRING_ACTIONS)[number]['name'];

/** The further actions of a run with expiring locks. */
const EXPIRING_ACTIONS = [
  { name: 'expiringLock', weight: 30 },
  { name: 'extend', weight: 15 },
  { name: 'releaseOwned', weight: 5 },
] as const;

export interface GrantMix {
  /** The actions that are enabled in this run, with their weights. */
  readonly actions: readonly (Weighted & { readonly name: GrantActionName })[];
  /** The number of mutexes. There is always one read-write lock and one semaphore. */
  readonly locks: number;
  readonly permits: number;
  readonly priorities: readonly number[];
  readonly lockDelaysMs: readonly number[];
  /** The mean pause between two actions of a client, in ms. */
  readonly thinkMs: number;
  /** The mean time for which a grant is held, in ms. */
  readonly holdMs: number;
  readonly timeoutMs: readonly number[];
  /** The chance in percent that a waiter gives up before each wait call. */
  readonly abandonPercent: number;
  /** The percentage of holders that never release, so that the grant ends with its lease. */
  readonly forgetPercent: number;
  /** The percentage of acquire calls that block on the member until they are granted. */
  readonly blockingPercent: number;
  /** The percentage of requests that are sent twice concurrently. */
  readonly twicePercent: number;
  readonly ownerPercent: number;
  readonly observePercent: number;
}

export function drawGrantMix(random: Random, hasExpiringLocks: boolean): GrantMix {
  const actions = GRANT_ACTION_NAMES.filter((name) => name === 'lock' || chance(random, 70)).map((name) => ({
    name,
    weight: WEIGHTS[name] * between(random, 1, 4),
  }));
  return {
    actions: hasExpiringLocks ? [...actions, ...EXPIRING_ACTIONS] : actions,
    locks: pick(random, [1, 2, 3]),
    permits: between(random, 2, 4),
    priorities: pick(random, [[0], [0, 0, 1], [-1, 0, 5]]),
    lockDelaysMs: pick(random, [[0], [0, 0, 400], [0, 3000]]),
    thinkMs: pick(random, [100, 400, 1000]),
    holdMs: pick(random, [20, 300, 2000]),
    timeoutMs: pickSome(random, [300, 1000, 5000], between(random, 1, 3)),
    abandonPercent: pick(random, [5, 30]),
    forgetPercent: pick(random, [5, 30]),
    blockingPercent: pick(random, [0, 50, 100]),
    twicePercent: pick(random, [0, 10, 40]),
    ownerPercent: pick(random, [0, 40]),
    observePercent: pick(random, [0, 50, 100]),
  };
}

const WEIGHTS: Readonly<Record<(typeof GRANT_ACTION_NAMES)[number], number>> = {
  lock: 6,
  tryLock: 2,
  share: 4,
  permits: 3,
  several: 2,
  force: 1,
  describe: 1,
};
