/** The charts of the Overview: the last hour of the members' load, combined into a bounded number of points. */
import { isReachable, type MemberView } from '../../ctl/inspect/index.ts';
import type { ConsoleAccess, LoadPeriod } from '../../server/http/console/console-port.ts';
import type { Sample } from '../protocol.ts';

const HOUR_MS = 3_600_000;
/** The distance between two points is a multiple of this. It grows with the length of the history. */
const STEP_MS = 10_000;
const STEPS_MAX = 120;

/** The part of a member's period that lies within one step. */
type Part = LoadPeriod & { readonly share: number };

export async function sampleOf(members: readonly MemberView[], access: ConsoleAccess): Promise<Sample> {
  const histories = members.filter(isReachable).map(({ id }) => access.loadHistory(BigInt(`0x${id}`)));
  return combineLoad(await Promise.all(histories), members.length, Date.now());
}

/** Combines the histories of some of the cluster's `size` members. A member counts only while it has data. */
export function combineLoad(histories: readonly (readonly LoadPeriod[])[], size: number, now: number): Sample {
  const spanOf = ([first]: readonly LoadPeriod[]): number => (first === undefined ? 0 : first.ageMs + first.durationMs);
  const known = histories.filter(({ length }) => length > 0).sort((a, b) => spanOf(b) - spanOf(a));
  const spanMs = Math.min(HOUR_MS, spanOf(known[0] ?? []));
  const stepMs = STEP_MS * Math.max(1, Math.ceil(spanMs / STEPS_MAX / STEP_MS));
  // Steps begin at round times, so a refresh changes only the last point.
  const fromMs = Math.floor((now - spanMs) / stepMs) * stepMs;
  const count = spanMs === 0 ? 0 : Math.ceil((now - fromMs) / stepMs);
  const byMember = known.map((periods) => partsByStep(periods, now - fromMs, stepMs, count));
  const steps = Array.from({ length: count }, (_, step) =>
    byMember.map((parts) => parts[step] ?? []).filter(({ length }) => length > 0),
  );
  const series = (of: (members: readonly (readonly Part[])[]) => number): (number | null)[] =>
    steps.map(of).map((value) => (Number.isFinite(value) ? Number(value.toPrecision(3)) : null));
  const isPartial = known.length < size || known.some((periods) => spanOf(periods) < spanMs - 2 * stepMs);
  return {
    kind: 'charts',
    fromMs,
    stepMs,
    requests: series((members) =>
      members.reduce((rate, parts) => rate + (1_000 * sum(parts, 'requests')) / sum(parts, 'durationMs'), 0),
    ),
    latencyMs: series((members) => sum(members.flat(), 'requestMs') / sum(members.flat(), 'timedRequests')),
    syncMs: series((members) => highest(members.flat(), 'syncMs') || NaN),
    // Every member counts all waiters of the cluster, and one that has just restarted may still be catching up.
    lockWaiters: steps.map(([oldest = []], step) =>
      highest(step === count - 1 ? oldest.slice(-1) : oldest, 'lockWaiters'),
    ),
    isPartial: count > 0 && isPartial,
  };
}

/** Distributes periods over `count` steps, the first of which began `spanMs` ago. */
function partsByStep(periods: readonly LoadPeriod[], spanMs: number, stepMs: number, count: number): Part[][] {
  const steps = Array.from({ length: count }, (): Part[] => []);
  for (const period of periods) {
    const end = spanMs - period.ageMs;
    const start = end - period.durationMs;
    for (let step = Math.max(0, Math.floor(start / stepMs)); step * stepMs < end; step += 1) {
      const overlapMs = Math.min(end, (step + 1) * stepMs) - Math.max(start, step * stepMs);
      steps[step]?.push({ ...period, share: overlapMs / period.durationMs });
    }
  }
  return steps;
}

function sum(parts: readonly Part[], field: keyof LoadPeriod): number {
  return parts.reduce((total, part) => total + part[field] * part.share, 0);
}

function highest(parts: readonly Part[], field: keyof LoadPeriod): number {
  return parts.reduce((max, part) => Math.max(max, part[field]), 0);
}
