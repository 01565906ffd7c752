/** A program in which a fleet runs a queue and a cron schedule through ordinary incidents. Times are virtual ms. */
import type { Random } from '../../../../server/lib/random.ts';
import { chance, pick, streamOf } from '../../../../testing/virtual/draws.ts';
import { sometimes } from '../draw.ts';
import { withoutOneItem, withoutOneKey } from '../shrink.ts';

/** The time between the replacements of two processes in a rolling deploy. */
export const REPLACEMENT_MS = 8_000;

/** Each round replaces all processes gracefully. The long jobs outlast every process of the deploy. */
export interface Deploy {
  readonly kind: 'deploy';
  readonly at: number;
  readonly rounds: number;
  readonly longJobs: number;
  readonly closeTimeout: number;
  readonly ignoresSignal: boolean;
}

/** An additional process with its own settings, which is rolled back after `ms`. */
export interface Canary {
  readonly kind: 'canary';
  readonly at: number;
  readonly ms: number;
  readonly globalConcurrency?: number | undefined;
  /** Default: the cron rule of the fleet. */
  readonly rule?: string | undefined;
  readonly isKilled: boolean;
}

/** All short jobs throw for `ms`. With `retryAfter`, they throw a `RetryAfterError`. */
export interface DependencyDown {
  readonly kind: 'dependency';
  readonly at: number;
  readonly ms: number;
  readonly retryAfter?: number | undefined;
}

/** All members are down, or cut off from all clients. */
export interface Outage {
  readonly kind: 'down' | 'path';
  readonly at: number;
  readonly ms: number;
}

export type Incident = Deploy | Canary | DependencyDown | Outage;

export interface Plan {
  readonly seed: number;
  readonly members: number;
  readonly processes: number;
  /** The fleet's options of `queue.process`. */
  readonly options: {
    readonly concurrency?: number | undefined;
    readonly globalConcurrency?: number | undefined;
    readonly attempts?: number | undefined;
  };
  /** The queue's schedules. Each is due at the multiples of `every`. */
  readonly schedules: readonly { readonly every: number; readonly group?: string | undefined }[];
  /** They can overlap. A plan has at most one of each kind. */
  readonly incidents: readonly Incident[];
}

export function drawPlan(seed: number): Plan {
  const random = streamOf(seed, 'recovery');
  const fleet = {
    seed,
    members: chance(random, 0.05) ? 3 : 1,
    processes: pick(random, [1, 2, 2, 3]),
    options: {
      concurrency: sometimes(random, 0.75, [2, 4, 8]),
      globalConcurrency: sometimes(random, 0.5, [3, 6]),
      attempts: sometimes(random, 0.25, [20]),
    },
    schedules: pick(random, [[], [{ every: 10_000 }], [{ every: 10_000 }, { every: 30_000, group: 'reports' }]]),
  };
  const first = pick(random, ['deploy', 'canary', 'dependency'] as const);
  const kinds = (['deploy', 'canary', 'dependency', pick(random, ['down', 'path'] as const)] as const).filter(
    (kind) => kind === first || chance(random, 0.3),
  );
  return { ...fleet, incidents: kinds.map((kind) => drawIncident(random, kind, placesOf(fleet))) };
}

function drawIncident(random: Random, kind: Incident['kind'], places: number): Incident {
  const at = 2_000 + random.below(pick(random, [5_000, 60_000]));
  switch (kind) {
    case 'deploy':
      return {
        kind,
        at,
        // Ten crashes make a dead letter, and 50 stops do.
        rounds: pick(random, [1, 2, 3, 12]),
        longJobs: 1 + random.below(Math.ceil(places / 2)),
        closeTimeout: pick(random, [0, 2_000, 5_000]),
        ignoresSignal: chance(random, 0.4),
      };
    case 'canary':
      return {
        kind,
        at,
        ms: pick(random, [1_000, 20_000, 90_000]),
        globalConcurrency: sometimes(random, 0.8, [1, 1, 2, 20]),
        rule: sometimes(random, 0.3, ['0 0 1 1 *', '*/30 * * * * *']),
        isKilled: chance(random, 0.4),
      };
    case 'dependency':
      // The longest one gives a schedule more than ten dead letters.
      return {
        kind,
        at,
        ms: pick(random, [5_000, 25_000, 70_000, 240_000]),
        retryAfter: sometimes(random, 0.5, [0, 1_000]),
      };
    default:
      return { kind, at, ms: pick(random, [3_000, 15_000, 70_000]) };
  }
}

/** Returns how many jobs the fleet runs at a time. */
export function placesOf({ processes, options }: Pick<Plan, 'processes' | 'options'>): number {
  return Math.min(processes * (options.concurrency ?? 1), options.globalConcurrency ?? Infinity);
}

export function durationOf({ processes }: Plan, incident: Incident): number {
  return incident.kind === 'deploy' ? incident.rounds * processes * REPLACEMENT_MS : incident.ms;
}

export function smallerPlans(plan: Plan): readonly Plan[] {
  return [
    ...(plan.members > 1 ? [{ ...plan, members: 1 }] : []),
    ...withoutOneItem(plan.incidents).map((incidents) => ({ ...plan, incidents })),
    ...withoutOneItem(plan.schedules).map((schedules) => ({ ...plan, schedules })),
    ...withoutOneKey(plan.options).map((options) => ({ ...plan, options })),
    ...(plan.processes > 1 ? [{ ...plan, processes: plan.processes - 1 }] : []),
  ];
}
