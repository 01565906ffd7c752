/** Shrinks a failed run: drops faults, in halves and then in smaller groups, as long as the same failure occurs. */
import type { FaultEvent } from '../api.ts';
import { signatureOf } from '../application-frame.ts';
import type { Kind, PlannedFault } from './faults.ts';
import type { ReplayedFault } from './replay.ts';
import type { Run } from './run.ts';

/** Shrinking stops after this many runs, or once they add up to this much virtual time. */
const RUNS_MAX = 200;
const VIRTUAL_MS_MAX = 3_600_000;
/** How many of the last faults are tried alone. */
const SINGLES_MAX = 16;
/** How many faults are also tried alone at their client's first events, and at how many of those. */
const MOVED_MAX = 6;
const EARLY_EVENTS = 6;
/** At how many of the first visits of its point a fault at a step is tried alone. */
const EARLY_VISITS = 3;
/** A takeover can take longer without the other faults, so a pause is also tried with this much more time. */
const LONGER_MS = 20_000;
const CLIENT_KINDS: ReadonlySet<Kind> = new Set(['pauseClient', 'isolateClient', 'dropReply', 'killClient']);

/** Returns the failed run with the fewest faults that it finds, or undefined if the failure does not repeat. */
export async function shrink(
  failed: Run,
  replay: (faults: readonly ReplayedFault[]) => Promise<Run>,
): Promise<Run | undefined> {
  const signature = signatureOf(failed.failure?.error);
  const tried = new Set<string>();
  let virtualMs = 0;
  const attempt = async (faults: readonly PlannedFault[]): Promise<Run | undefined> => {
    const key = JSON.stringify(faults);
    if (tried.has(key) || tried.size >= RUNS_MAX || virtualMs >= VIRTUAL_MS_MAX) return undefined;
    tried.add(key);
    const run = await replay(faults);
    virtualMs += run.virtualMs;
    return run.failure !== undefined && signatureOf(run.failure.error) === signature ? run : undefined;
  };
  const dropAny = async (larger: Run): Promise<Run | undefined> => {
    for (const fewer of reductions(larger)) {
      const run = await attempt(fewer);
      if (run !== undefined) return run;
    }
    return undefined;
  };
  let smallest = await attempt(failed.faults);
  for (let next = smallest; next !== undefined; next = await dropAny(next)) smallest = next;
  return smallest;
}

/** Yields lists with fewer faults. Most bugs need a single fault, and a late one. */
function* reductions({ faults, points }: Run): Generator<readonly ReplayedFault[]> {
  if (faults.length > 0) yield [];
  if (faults.length <= 1) return;
  const latest = faults.slice(-SINGLES_MAX).toReversed();
  for (const fault of latest) yield [fault];
  // Without the other faults, the steps have other numbers, but the same points.
  for (let step = 1; step <= EARLY_VISITS; step += 1)
    for (const [fault, point] of points) {
      yield [{ ...fault, point, step }];
      if (fault.kind === 'pauseClient') yield [{ ...fault, point, step, duration: fault.duration + LONGER_MS }];
    }
  yield* withoutGroups(faults, faults.length >> 1);
  yield* withoutGroups(faults, faults.length >> 2);
  // The other faults may only have delayed the application until the decisive fault came. That one then works earlier.
  const byDuration = faults.filter(({ kind }) => CLIENT_KINDS.has(kind)).toSorted((a, b) => a.duration - b.duration);
  const longest = new Map(byDuration.map((fault) => [`${fault.kind} ${fault.targets.join()}`, fault]));
  for (const fault of [...longest.values()].slice(-MOVED_MAX)) for (const moved of atEarlyEvents(fault)) yield [moved];
  for (let size = faults.length >> 3; size > 1; size >>= 1) yield* withoutGroups(faults, size);
  yield* withoutGroups(faults, 1);
}

function* withoutGroups(faults: readonly PlannedFault[], size: number): Generator<readonly PlannedFault[]> {
  for (let end = faults.length; end > 0 && size > 0; end -= size)
    yield [...faults.slice(0, Math.max(0, end - size)), ...faults.slice(end)];
}

function* atEarlyEvents({ step: _step, stepName: _name, ...fault }: PlannedFault): Generator<PlannedFault> {
  const { kind } = fault;
  const [client = ''] = fault.targets;
  const events: readonly FaultEvent[] = kind === 'dropReply' ? ['reply'] : ['grant', 'request'];
  for (let count = 1; count <= EARLY_EVENTS; count += 1)
    for (const event of events) yield { ...fault, at: { client, event, count } };
}
