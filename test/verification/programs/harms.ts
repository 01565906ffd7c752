/** Measures results that the contract allows, but that must not get worse from one release to the next. */
import { RECORDED, uses } from './plan.ts';
import { CRON_PERIOD_MS } from './recipes.ts';
import { callsFor, OwnError, type ServiceRun } from './world.ts';

/** A takeover is much later if the difference exceeds the default TTL. */
const TAKEOVER_TOLERANCE_MS = 10_000;

export interface Harm {
  readonly service: string;
  readonly name: string;
  readonly amount: number;
  /** The increase that is no regression. */
  readonly tolerance: number;
}

export function harmsOf(service: ServiceRun, calmAt: number): readonly Harm[] {
  const harm = (name: string, amount: number, tolerance = 0): Harm => ({
    service: service.name,
    name,
    amount,
    tolerance,
  });
  // A faster release reaches more of the jobs that always throw, so those do not count. Nor do jobs that a steal has canceled.
  const dead = [...service.deadLetters].filter((job) => {
    const calls = callsFor(service, job);
    return !calls.every(({ error }) => error instanceof OwnError) && !calls.some(({ isSuperseded }) => isSuperseded);
  });
  return [
    ...[...service.rejections].map((code) => harm(`rejection:${code}`, 1)),
    harm('dead-letters', dead.length),
    harm('repeated-work', uses(service, RECORDED) ? repetitions(service) : 0),
    service.recipe === 'cron'
      ? harm('lost-runs', lostRuns(service, calmAt))
      : harm('takeover-ms', longestVacancy(service, calmAt), TAKEOVER_TOLERANCE_MS),
  ];
}

function repetitions({ calls }: ServiceRun): number {
  const finished = calls.flatMap(({ hasWorked, keys, item }) => (hasWorked ? (keys ?? [String(item)]) : []));
  return finished.length - new Set(finished).size;
}

/** Counts the scheduled times before `calmAt` for which no run has started. */
function lostRuns({ calls }: ServiceRun, calmAt: number): number {
  const scheduled = Math.floor(calmAt / CRON_PERIOD_MS);
  return scheduled - new Set(calls.map(({ item }) => item).filter((item) => item < scheduled)).size;
}

/** Returns the longest time from the last work of an owner to the next callback for the same item. */
function longestVacancy({ calls }: ServiceRun, calmAt: number): number {
  return calls.reduce((longest, call, index) => {
    const previous = calls.slice(0, index).findLast(({ item }) => item === call.item);
    // A feed that has finished its batch is idle until the next input.
    if (previous === undefined || previous.startedAt > calmAt || (previous.keys && previous.isFinished)) return longest;
    const since = previous.heldAt ?? previous.startedAt;
    return Math.max(longest, Math.round(call.startedAt - since));
  }, 0);
}
