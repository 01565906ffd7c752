import type { Random } from '../../../../server/lib/random.js';
import { membersOf } from '../../../../server/raft/membership.js';
import type { NodeId } from '../../../../server/raft/types.js';
import { longTail } from '../../../../testing/virtual/draws.js';
import type { World } from './world.js';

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
