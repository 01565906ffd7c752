/** The options that programs pass to recipes. */
import { HANDLES, LOCK_RUNS, LONG_GRACE_MS, type Recipe, RECIPES, WITH_CALLBACK } from './plan.ts';

interface DrawnOption {
  readonly name: string;
  readonly recipes: readonly Recipe[];
  readonly probability: number;
  readonly values: readonly unknown[];
  /** The option is drawn only together with this earlier one. */
  readonly needs?: string;
}

/** Each option has its own random stream, so a new row changes no other draw of a seed. */
export const OPTIONS: readonly DrawnOption[] = [
  {
    name: 'ttl',
    recipes: RECIPES.filter((recipe) => recipe !== 'cron'),
    probability: 0.4,
    values: [3_000, 5_000, 20_000],
  },
  { name: 'ttl', recipes: ['cron'], probability: 0.4, values: [3_000, 5_000, 20_000] },
  { name: 'outageGrace', recipes: RECIPES, probability: 0.6, values: [10_000, LONG_GRACE_MS, LONG_GRACE_MS] },
  {
    name: 'releaseOnDisconnect',
    recipes: RECIPES.filter((recipe) => recipe !== 'cron' && recipe !== 'once'),
    probability: 0.4,
    values: [true, true, { grace: 2_000 }],
    needs: 'outageGrace',
  },
  { name: 'stopTimeout', recipes: WITH_CALLBACK, probability: 0.3, values: [0, 2_000, 15_000] },
  { name: 'progressTimeout', recipes: WITH_CALLBACK, probability: 0.35, values: [3_000, 7_000, 15_000] },
  { name: 'steal', recipes: ['request'], probability: 0.3, values: [true] },
  { name: 'timeout', recipes: [...LOCK_RUNS, ...HANDLES, 'once'], probability: 0.3, values: [2_000, 15_000] },
  { name: 'waitForRelease', recipes: LOCK_RUNS, probability: 0.4, values: [false] },
  { name: 'lockDelay', recipes: ['request', 'mutex', 'lead', 'campaign'], probability: 0.15, values: [3_000] },
  { name: 'forceResign', recipes: ['lead'], probability: 0.3, values: [true] },
  { name: 'restart', recipes: ['lead'], probability: 0.4, values: [true] },
  { name: 'rebalanceDelay', recipes: ['workSet'], probability: 0.3, values: [2_000, 20_000] },
  { name: 'attempts', recipes: ['queue'], probability: 1, values: [1, 3] },
  { name: 'concurrency', recipes: ['queue'], probability: 0.5, values: [3] },
  { name: 'globalConcurrency', recipes: ['queue'], probability: 0.35, values: [1, 2, 2, 3] },
  { name: 'skipDeadLetters', recipes: ['queue'], probability: 0.4, values: [true] },
  { name: 'jobTimeout', recipes: ['queue'], probability: 0.2, values: [30_000] },
  { name: 'jobTimeout', recipes: ['cron'], probability: 0.3, values: [8_000, 30_000] },
  { name: 'retries', recipes: ['cron'], probability: 0.5, values: [1] },
  { name: 'overlap', recipes: ['cron'], probability: 0.3, values: ['queue'] },
  { name: 'missed', recipes: ['cron'], probability: 0.3, values: ['skip', { all: 2 }] },
];
