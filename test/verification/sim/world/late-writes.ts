/**
 * Proposes the first write of a session again after the session is closed, as a member does that was cut off while it had
 * the request. The network faults alone rarely delay a request for that long. The session checks judge the result.
 */
import { QuorateError } from '../../../../server/lib/quorate-error.ts';
import { SETTLED_WHEN_CLOSED } from '../../../../server/state/session/session-limits.ts';
import { longTail, pick, streamOf } from '../../../../testing/virtual/draws.ts';
import type { ReferenceEntry } from '../checks/reference-state.ts';
import type { Running } from './host.ts';
import type { World } from './world.ts';

const DELAY_MS_MAX = 3_000;
const IGNORED = { applied: () => undefined, failed: () => undefined };

export function startLateWrites(world: World): void {
  const random = streamOf(world.plan.seed, 'late writes');
  const firstWrites = new Map<number, ReferenceEntry>();
  const repeat = (write: ReferenceEntry): void => {
    if (world.running.length === 0) return;
    const { process, running } = pick(random, world.running);
    process.run(() => propose(running, write, process.now()));
  };
  world.checks.reference.follow((entry) => {
    const { stamp } = entry;
    if (stamp === undefined) return;
    const first = firstWrites.get(stamp.session);
    if (stamp.settled !== SETTLED_WHEN_CLOSED) firstWrites.set(stamp.session, first ?? entry);
    else if (first !== undefined && world.isFaulty)
      world.time.after(longTail(random, 0, DELAY_MS_MAX), () => repeat(first));
  });
}

function propose({ node }: Running, { command, stamp, caller }: ReferenceEntry, now: number): void {
  try {
    node.propose(command, now + node.requestTimeoutMs, IGNORED, { stamp, caller });
  } catch (error) {
    // The member is stopping or overloaded.
    if (!(error instanceof QuorateError)) throw error;
  }
}
