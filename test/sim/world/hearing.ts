/**
 * Simulates how a joining member discovers the member list: it polls the running members until one of them lists it. It
 * applies the log entries that produced this list only later.
 */
import type { NodeId } from '../../../server/raft/types.js';
import type { Heard, Life, Running } from './life.js';
import type { MemberProcess } from './member-clock.js';

const ASK_AGAIN_MS = 20;
/**
 * The real server waits forever. Here a failed membership change may never be retried, yet every member must start
 * eventually.
 */
const PATIENCE_MS = 3_000;

/** Resolves with the newest member list, preferring lists that contain `id`. `running` returns the other members. */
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
        // A member that joined passes on the list that it discovered, which may be ahead of its applied index.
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
