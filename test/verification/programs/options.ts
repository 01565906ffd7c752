/** The options that programs pass to recipes, and the releases that have them. */
import {
  HANDLES,
  isEdit,
  LOCK_RUNS,
  LONG_GRACE_MS,
  type Plan,
  type Recipe,
  RECIPES,
  type Service,
  uses,
  WITH_CALLBACK,
} from './plan.js';

interface DrawnOption {
  readonly name: string;
  readonly recipes: readonly Recipe[];
  readonly probability: number;
  readonly values: readonly unknown[];
  /** The first release with the option. */
  readonly since?: string;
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
  { name: 'ttl', recipes: ['cron'], probability: 0.4, values: [3_000, 5_000, 20_000], since: '0.7.0' },
  {
    name: 'outageGrace',
    recipes: RECIPES,
    probability: 0.6,
    values: [10_000, LONG_GRACE_MS, LONG_GRACE_MS],
    since: '0.7.0',
  },
  {
    name: 'releaseOnDisconnect',
    recipes: RECIPES.filter((recipe) => recipe !== 'cron' && recipe !== 'once'),
    probability: 0.4,
    values: [true, true, { grace: 2_000 }],
    since: '0.10.0',
    needs: 'outageGrace',
  },
  { name: 'stopTimeout', recipes: WITH_CALLBACK, probability: 0.3, values: [0, 2_000, 15_000] },
  {
    name: 'progressTimeout',
    recipes: WITH_CALLBACK,
    probability: 0.35,
    values: [3_000, 7_000, 15_000],
    since: '0.9.0',
  },
  { name: 'steal', recipes: ['request'], probability: 0.3, values: [true] },
  { name: 'timeout', recipes: [...LOCK_RUNS, ...HANDLES, 'once'], probability: 0.3, values: [2_000, 15_000] },
  { name: 'waitForRelease', recipes: LOCK_RUNS, probability: 0.4, values: [false], since: '0.8.0' },
  { name: 'lockDelay', recipes: ['request', 'mutex', 'lead', 'campaign'], probability: 0.15, values: [3_000] },
  { name: 'forceResign', recipes: ['lead'], probability: 0.3, values: [true] },
  { name: 'restart', recipes: ['lead'], probability: 0.4, values: [true], since: '0.8.0' },
  { name: 'rebalanceDelay', recipes: ['workSet'], probability: 0.3, values: [2_000, 20_000] },
  { name: 'attempts', recipes: ['queue'], probability: 1, values: [1, 3] },
  { name: 'concurrency', recipes: ['queue'], probability: 0.5, values: [3] },
  { name: 'jobTimeout', recipes: ['queue'], probability: 0.2, values: [30_000] },
  { name: 'jobTimeout', recipes: ['cron'], probability: 0.3, values: [8_000, 30_000], since: '0.8.0' },
  { name: 'retries', recipes: ['cron'], probability: 0.5, values: [1] },
  { name: 'overlap', recipes: ['cron'], probability: 0.3, values: ['queue'] },
  { name: 'missed', recipes: ['cron'], probability: 0.3, values: ['skip', { all: 2 }] },
];

/** Returns the plan without the recipes, options and methods that the release `version` lacks. */
export function forRelease(plan: Plan, version: string): Plan {
  const lacks = (since = '0'): boolean => version.localeCompare(since, 'en', { numeric: true }) < 0;
  const services = plan.services.map((service): Service => {
    const options = { ...service.options };
    for (const { name, recipes, since } of OPTIONS) if (uses(service, recipes) && lacks(since)) delete options[name];
    if (!lacks('0.7.0')) return { ...service, options };
    return {
      ...service,
      options,
      recipe: service.recipe === 'campaign' ? 'acquire' : service.recipe,
      behaviors: service.behaviors.map((one) =>
        one.step === 'whenHeld' || one.step === 'leader' ? { ...one, step: 'get' } : one,
      ),
    };
  });
  if (!lacks('0.10.0')) return { ...plan, services };
  return {
    ...plan,
    services: services.filter(({ recipe }) => recipe !== 'workSet'),
    faults: plan.faults.filter((fault) => !isEdit(fault)),
  };
}
