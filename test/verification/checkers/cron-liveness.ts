/**
 * The liveness check for cron: in a fault-free period, due, late and retried slots are claimed promptly, and jobs run.
 */
import type { FaultFreePeriod, CronInstance, CronStart } from './cron-record.ts';
import { text } from './cron-checker.ts';
import { type CronClaim, type CronSpec, type CronHistory, lastRunClaim, nextSlot } from './cron-history.ts';

/** How long the run of a dead instance can block other runs: its lease's lifetime on the slowest clock. */
const DEAD_MS = 14_500;
const RETRY_MS = 1_000;

export function checkCronLiveness(
  history: CronHistory,
  starts: readonly CronStart[],
  instances: readonly CronInstance[],
  calm: FaultFreePeriod,
): readonly string[] {
  const { schedule, specs, claims, ends } = history;
  const idle: string[] = [];
  const moments = [
    calm.from,
    ...[...specs, ...claims].map(({ at }) => at).filter((at) => isWithin(calm, at)),
    calm.until,
  ];
  moments.sort((a, b) => a - b);
  for (const [place, from] of moments.entries()) {
    const until = moments[place + 1] ?? from;
    const spec = specs.findLast(({ at }) => at <= from)?.spec;
    const claim = claims.findLast(({ at }) => at <= from);
    if (spec === undefined || claim === undefined) continue;
    const ran = lastRunClaim(history, claim);
    const againAt = ran.claim === undefined ? Infinity : Math.max(ran.since, retryDueAt(spec, ran.claim));
    const dueAt = Math.max(Math.min(slotDueAt(spec, claim), againAt), caughtUpAt(spec, from));
    const waitedMs = until - Math.max(from, dueAt);
    if (waitedMs <= calm.takenUpMs) continue;
    idle.push(`${schedule}: due at ${text(dueAt)}, but no instance had claimed it by ${text(until)}`);
  }
  const spec = specs.at(-1)?.spec;
  const free = calm.from + DEAD_MS;
  if (spec !== undefined && delayed(spec, nextSlot(spec, free)) + calm.takenUpMs < calm.until) {
    if (!starts.some(({ at }) => isWithin(calm, at))) idle.push(`${schedule}: no run since ${text(calm.from)}`);
  }
  return idle;

  /** Returns until when the catch-ups that were claimed by `time` delay further claims. */
  function caughtUpAt({ missed, overlap }: CronSpec, time: number): number {
    if (typeof missed !== 'object' || overlap === 'allow') return 0;
    const catchUps = claims.filter(({ at, attempts }) => at <= time && attempts.length > 1);
    const endTimes = catchUps.map(({ id, attempts, by }) => {
      const last = ends.filter(({ claim }) => claim === id)[attempts.length - 1];
      return last?.at ?? expiredAt(by);
    });
    return Math.max(0, ...endTimes);
  }

  function expiredAt(instance: string | undefined): number {
    return Math.max(calm.from, instances.find(({ name }) => name === instance)?.until ?? Infinity) + DEAD_MS;
  }

  function retryDueAt({ retries }: CronSpec, { kind, attempts, id, by }: CronClaim): number {
    if (kind !== 'run') return Infinity;
    const ended = ends.filter(({ claim }) => claim === id);
    const open = attempts.filter(({ slot }) => !ended.some((end) => end.slot === slot));
    const [first] = open;
    // Of the attempts without an end, only the first can have started.
    if (first !== undefined) return open.length < 2 && first.attempt > retries ? Infinity : expiredAt(by);
    const returnedAt = ended.find(({ state }) => state === 'returned')?.at;
    const end = ended.findLast(({ state }) => state !== 'returned');
    if (end?.state !== 'failed' || end.attempt > retries) return returnedAt ?? Infinity;
    return Math.max(returnedAt ?? 0, end.at + RETRY_MS * 2 ** (end.attempt - 1));
  }
}

function slotDueAt(spec: CronSpec, { newest }: CronClaim): number {
  return delayed(spec, nextSlot(spec, newest));
}

function delayed(spec: CronSpec, slot: number): number {
  return slot + Math.min(spec.spread, nextSlot(spec, slot) - slot);
}

function isWithin({ from, until }: FaultFreePeriod, at: number): boolean {
  return at >= from && at <= until;
}
