/** The random parameters of a run's cron schedules and cron processes. */
import type { CronOptions } from '../../../../client/recipes/cron/spec.ts';
import type { Random } from '../../../../server/lib/random.ts';
import { between, chance, pick } from './draw.ts';

/** The settings of a schedule in one release of the simulated application. */
export interface CronRelease {
  readonly options: CronOptions;
  /** The longest job duration. Most jobs are much shorter. */
  readonly jobMsMax: number;
  readonly failedPercent: number;
}

export interface CronSchedule {
  readonly name: string;
  /** A process uses the release that is deployed when it starts. */
  readonly releases: readonly [CronRelease, CronRelease];
}

export interface CronMix {
  readonly schedules: readonly CronSchedule[];
  /** Processes that start after this time use the second release. Infinity means no deployment. */
  readonly deployAtMs: number;
  /** The mean lifetime of a process in ms. With Infinity, it lives until the end of the run. */
  readonly lifeMs: number;
  /** The percentage of processes that crash instead of closing their client. */
  readonly deathPercent: number;
  /** The percentage of crashes that are timed to a slot, or to the start or end of a job. */
  readonly atWorkPercent: number;
  /** The longest time until an ended process is replaced, in ms. */
  readonly awayMsMax: number;
  /** The percentage of processes with a badly wrong wall clock. */
  readonly wrongClockPercent: number;
  /** The duration of the final fault-free phase, in ms. */
  readonly calmMs: number;
}

const RULES = ['*', '*', '*', '*/2', '*/5', '*/10', '*/20', '3,17,40'] as const;
const ZONES = ['UTC', 'Europe/Berlin', 'Asia/Kolkata'] as const;

export function drawCronMix(random: Random, faultyMs: number): CronMix {
  const versions = pick(random, [
    [0, 0],
    [0, 0],
    [1, 2],
    [2, 2],
  ] as const);
  const schedules = Array.from({ length: between(random, 1, 3) }, (_, place): CronSchedule => {
    const first = drawRelease(random, versions[0]);
    return { name: `job${place}`, releases: [first, drawNext(random, first, versions[1])] };
  });
  return {
    schedules,
    deployAtMs: pick(random, [Infinity, faultyMs / 2]),
    lifeMs: pick(random, [Infinity, 8_000, 20_000]),
    deathPercent: pick(random, [0, 50, 100]),
    atWorkPercent: pick(random, [0, 70, 100]),
    awayMsMax: pick(random, [100, 3_000, 25_000]),
    wrongClockPercent: pick(random, [0, 30, 70]),
    calmMs: pick(random, [10_000, 10_000, 20_000, 36_000]),
  };
}

function drawRelease(random: Random, version: number): CronRelease {
  return {
    options: {
      rule: `${pick(random, RULES)} * * * * *`,
      timezone: pick(random, ZONES),
      startWithin: pick(random, [Infinity, Infinity, Infinity, 10_000, 15_000]),
      missed: pick(random, ['once', 'once', 'once', 'skip', { all: 3 }]),
      overlap: pick(random, ['forbid', 'forbid', 'queue', 'allow']),
      retries: pick(random, [0, 0, 1, 3]),
      spread: pick(random, [0, 0, 0, 400, 5_000]),
      keep: pick(random, [3, 50]),
      version,
    },
    jobMsMax: pick(random, [20, 400, 1_500, 8_000, 30_000]),
    failedPercent: pick(random, [0, 0, 20, 60]),
  };
}

/** Draws the second release. Half of the time, only the rule and the version differ from the first. */
function drawNext(random: Random, first: CronRelease, version: number): CronRelease {
  const next = drawRelease(random, version);
  if (chance(random, 50)) return next;
  const { rule } = next.options;
  return { ...first, options: { ...first.options, rule, version } };
}
