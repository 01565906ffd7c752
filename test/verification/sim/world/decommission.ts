import type { Random } from '../../../../server/lib/random.ts';
import { membersOf } from '../../../../server/raft/membership.ts';
import type { NodeId } from '../../../../server/raft/types.ts';
import { longTail } from '../../../../testing/virtual/draws.ts';
import type { World } from './world.ts';

/** The longest time that a removed member keeps running, possibly unaware of its removal. */
const REMOVED_RUNS_MS = 20_000;

/** Shuts a member down permanently after a random delay, but only if its removal has committed by then. */
export function decommissionLater(world: World, random: Random, id: NodeId): void {
  world.time.after(longTail(random, 100, REMOVED_RUNS_MS), () => {
    if (!world.isFaulty) return;
    const host = world.hosts.get(id);
    if (host === undefined || host.isGone || membersOf(world.checks.reference.now.conf).includes(id)) return;
    host.isGone = true;
    if (host.incarnation !== undefined) world.end(host.incarnation, undefined, 'is switched off');
  });
}
