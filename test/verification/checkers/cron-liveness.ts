/**
 * The liveness check for cron: in a fault-free period, due, late and retried slots are claimed promptly, and jobs run.
 */
import type { FaultFreePeriod, CronInstance, CronStart } from './cron-record.js';
import { text } from './cron-checker.js';
import { type CronClaim, type CronSpec, type CronHistory, lastRunClaim, nextSlot } from './cron-history.js';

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
    const dueAt = Math.min(slotDueAt(spec, claim), againAt);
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

  function retryDueAt({ retries }: CronSpec, { kind, attempts, id, by }: CronClaim): number {
    if (kind !== 'run') return Infinity;
    const ended = ends.filter(({ claim }) => claim === id);
    const open = attempts.filter(({ slot }) => !ended.some((end) => end.slot === slot));
    const [first = attempts[0]] = open;
    if (first === undefined) return Infinity;
    // Of the attempts without an end, only the first can have started.
    if (open.length < 2 && first.attempt > retries) return Infinity;
    if (open.length > 0) {
      const diedAt = instances.find(({ name }) => name === by)?.until ?? Infinity;
      return Math.max(calm.from, diedAt) + DEAD_MS;
    }
    const [end] = ended;
    if (attempts.length > 1 || end?.state !== 'failed') return Infinity;
    return end.at + RETRY_MS * 2 ** (first.attempt - 1);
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
