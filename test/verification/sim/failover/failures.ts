/** Injects the failures of a failover drill. */
import type { Random } from '../../../../server/lib/random.ts';
import type { Raft } from '../../../../server/raft/raft.ts';
import type { NodeId } from '../../../../server/raft/types.ts';
import { between } from '../../../../testing/virtual/draws.ts';
import type { SimProcess } from '../../../../testing/virtual/process.ts';
import type { Failure } from '../plan/draw-failover.ts';
import type { Incarnation } from '../world/host.ts';
import type { World } from '../world/world.ts';

/** Longer than the default TTL, so that a client that waits for the repair loses its lease. */
const FAILURE_MS = 14_000;
/** The latency of a slow sync, and the length of one stall of a slow event loop. Neither causes an election timeout. */
const SLOW_MS = { from: 300, to: 500 } as const;
/** The latency of a slow client network in each direction. A renewal is then often overdue. */
const SLOW_NETWORK_MS = { from: 900, to: 1_300 } as const;
const CLIENT_PAUSE_MS = { from: 700, to: 2_000 } as const;
/** By this time, a member with a hung disk has unsaved entries. */
const ELECTION_AFTER_MS = 2_000;
/** How long a stalling process runs between two stalls. */
const RUN_MS = { member: 2, client: 300 } as const;

/** Resolves when the failure has been repaired. A failure without a role ignores `bad`. */
export async function injectFailure(world: World, { kind }: Failure, bad: Incarnation, random: Random): Promise<void> {
  const { id } = bad.host;
  const ids = [...world.hosts.keys()];
  const slowMs = between(random, SLOW_MS.from, SLOW_MS.to);
  switch (kind) {
    case 'crash':
      world.end(bad, undefined, 'is killed');
      await world.sleep(FAILURE_MS);
      return world.start(bad.host);
    case 'freeze':
      return stall(world, [bad], FAILURE_MS, 0);
    case 'all frozen':
      return stall(world, world.running, FAILURE_MS, 0);
    case 'slow event loop':
      return stall(world, [bad], slowMs, RUN_MS.member);
    case 'paused clients':
      return stall(world, world.clients.all, between(random, CLIENT_PAUSE_MS.from, CLIENT_PAUSE_MS.to), RUN_MS.client);
    case 'cut':
      return cut(world, (from, to) => from === id || to === id);
    case 'inbound cut':
      return cut(world, (_, to) => to === id);
    case 'outbound cut':
      return cut(world, (from) => from === id);
    case 'no quorum':
      return cut(world, () => true);
    case 'hung disk':
      return delaySyncs(world, [id], () => Infinity);
    case 'election beside a hung disk':
      world.time.after(ELECTION_AFTER_MS, () => (world.leader?.running.node.core as Raft | undefined)?.stepDown());
      return delaySyncs(world, [id], () => Infinity);
    case 'slow disk':
      return delaySyncs(world, [id], () => slowMs);
    case 'all disks slow':
      return delaySyncs(world, ids, () => slowMs);
    case 'overload':
      // The load slows down whichever member leads.
      return delaySyncs(world, ids, (one) => (one === world.leader?.host.id ? slowMs : 0));
    case 'two slow leaders': {
      const slow = new Set<NodeId>();
      const msOf = (one: NodeId): number => {
        if (slow.size < 2 && one === world.leader?.host.id) slow.add(one);
        return slow.has(one) ? slowMs : 0;
      };
      return delaySyncs(world, ids, msOf, 2 * FAILURE_MS);
    }
    case 'lost renewals':
      world.network.losesRenewalsOf = id;
      await world.sleep(FAILURE_MS);
      world.network.losesRenewalsOf = undefined;
      return;
    case 'slow network':
      for (const client of world.clients.all) client.slowMs = between(random, SLOW_NETWORK_MS.from, SLOW_NETWORK_MS.to);
      await world.sleep(FAILURE_MS);
      for (const client of world.clients.all) client.slowMs = 0;
  }
}

async function stall(
  world: World,
  owners: readonly { process: SimProcess }[],
  ms: number,
  runMs: number,
): Promise<void> {
  for (let leftMs = FAILURE_MS; leftMs > 0; leftMs -= ms + runMs) {
    for (const { process } of owners) process.pause();
    await world.sleep(Math.min(ms, leftMs));
    for (const { process } of owners) process.resume();
    await world.sleep(runMs);
  }
}

/** Cuts the selected links between members for `ms`. */
export async function cut(world: World, isCut: (from: NodeId, to: NodeId) => boolean, ms = FAILURE_MS): Promise<void> {
  const ids = [...world.hosts.keys()];
  const links = ids.flatMap((from) => ids.filter((to) => isCut(from, to)).map((to) => [from, to] as const));
  for (const link of links) {
    world.network.cut(...link);
    world.streams.linkCut(...link);
  }
  await world.sleep(ms);
  for (const link of links) world.network.reconnect(...link);
}

function delaySyncs(
  world: World,
  ids: readonly NodeId[],
  msOf: (id: NodeId) => number,
  ms = FAILURE_MS,
): Promise<void> {
  const endMs = world.time.nowMs + ms;
  for (const id of ids)
    world.conditions.delaySyncs(id, () => Math.max(0, Math.min(msOf(id), endMs - world.time.nowMs)));
  return world.sleep(ms);
}
