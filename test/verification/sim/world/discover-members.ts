/**
 * Simulates how a joining member discovers the member list: it polls the running members until one of them lists it. It
 * applies the log entries that produced this list only later.
 */
import type { NodeId } from '../../../../server/raft/types.ts';
import type { DiscoveredMembers, Incarnation, Running } from './host.ts';
import type { SimProcess } from '../../../../testing/virtual/process.ts';

const RETRY_MS = 20;
/**
 * The real server waits forever. Here a failed membership change may never be retried, yet every member must start
 * eventually.
 */
const TIMEOUT_MS = 3_000;

/** Resolves with the newest member list, preferring lists that contain `id`. `running` returns the other members. */
export async function discoverMembers(
  id: NodeId,
  process: SimProcess,
  running: () => readonly (Incarnation & { readonly running: Running })[],
): Promise<DiscoveredMembers> {
  const end = process.now() + TIMEOUT_MS;
  for (;;) {
    const discovered = running().map(
      ({ host, running: { node } }): DiscoveredMembers => ({
        members: node.machine.memberRecords(),
        // A member that joined passes on the list that it discovered, which may be ahead of its applied index.
        index: Math.max(node.core.appliedIndex, host.discovered?.index ?? 0),
      }),
    );
    const lists = discovered.filter(({ members }) => members.some((member) => member.id === id));
    const latest = (lists.length > 0 ? lists : discovered).sort((a, b) => b.index - a.index)[0];
    if (latest !== undefined && (lists.length > 0 || process.now() >= end)) return latest;
    await new Promise<void>((resolve) => {
      process.setTimer(resolve, RETRY_MS);
    });
  }
}
