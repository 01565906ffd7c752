/**
 * What a member that joins begins with: it asks the others until one of them lists it, and hears who the members are. Later it applies how
 * they came.
 */
import type { NodeId } from '../../../server/raft/types.js';
import type { Heard, Life, Running } from './life.js';
import type { MemberProcess } from './member-clock.js';

const ASK_AGAIN_MS = 20;
/** The product waits for ever. Here nobody asks again for a change that has failed, and yet every member must run in the end. */
const PATIENCE_MS = 3_000;

/** `running`: of the others. */
export async function hear(
  id: NodeId,
  process: MemberProcess,
  running: () => readonly (Life & { readonly running: Running })[],
): Promise<Heard> {
  const end = process.now() + PATIENCE_MS;
  for (;;) {
    const heard = running().map(
      ({ slot, running: { node } }): Heard => ({
        members: node.machine.memberRecords(),
        // One that has joined itself passes on what it has heard, before it has applied that.
        index: Math.max(node.core.appliedIndex, slot.heard?.index ?? 0),
      }),
    );
    const lists = heard.filter(({ members }) => members.some((member) => member.id === id));
    const latest = (lists.length > 0 ? lists : heard).sort((a, b) => b.index - a.index)[0];
    if (latest !== undefined && (lists.length > 0 || process.now() >= end)) return latest;
    await new Promise<void>((resolve) => {
      process.setTimer(resolve, ASK_AGAIN_MS);
    });
  }
}
