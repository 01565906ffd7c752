/** What becomes of a member that was asked to be removed. */
import type { Random } from '../../../server/lib/random.js';
import { membersOf } from '../../../server/raft/membership.js';
import type { NodeId } from '../../../server/raft/types.js';
import { longTail } from '../plan/draws.js';
import type { World } from './world.js';

/** It is switched off within this, or goes on to think that it belongs to the cluster. */
const REMOVED_RUNS_MS = 20_000;

/** Only once the cluster has agreed: until then the member may be needed. */
export function switchOffLater(world: World, random: Random, id: NodeId): void {
  world.time.after(longTail(random, 100, REMOVED_RUNS_MS), () => {
    if (!world.isFaulty) return;
    const slot = world.slots.get(id);
    if (slot === undefined || slot.isGone || membersOf(world.checks.reference.now.conf).includes(id)) return;
    slot.isGone = true;
    if (slot.life !== undefined) world.end(slot.life, undefined, 'is switched off');
  });
}
