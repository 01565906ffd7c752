/** Draws one outage of the whole cluster. Some clients return from it so late that others take over their locks. */
import type { Random } from '../../server/lib/random.ts';
import { chance, pick, streamOf } from '../virtual/draws.ts';
import type { Kind, PlannedFault } from './faults.ts';
import type { FaultPlan, Injector } from './injector.ts';
import { drawMs, type EventScope, randomPlan } from './random-plan.ts';

/** One in this many seeds has an outage. The number is odd, because the step plan varies with `seed % 4`. */
const SEEDS_PER_OUTAGE = 3;
const TRIGGERS = ['grant', 'grant', 'request', 'reply', 'time', 'time'] as const;
/** The start of a timed outage, and the probability that any other starts at the next event of its sort. */
const START_MS = [1_000, 9_000] as const;
const EVENT_SHARE = { grant: 0.6, request: 0.25, reply: 0.25, lockStep: 0.05 } as const;
/** How much longer than the TTL an outage lasts. */
const BEYOND_TTL_MS = [1_000, 15_000] as const;
/** The share of the clients that return late. */
const LATE_SHARE = { holder: 0.75, other: 0.2 } as const;
/** A client that is this late outlasts a grace period of two minutes. */
const CUT_OFF_MS = [120_000, 130_000] as const;
/** The share of the outages that other faults overlap. Most takeovers need the other clients to be healthy. */
const OVERLAP_SHARE = 0.25;

/** `kinds` are the other faults. Without any, every seed has an outage. */
export function hasOutage(seed: number, kinds: readonly Kind[]): boolean {
  return kinds.length === 0 || seed % SEEDS_PER_OUTAGE === 1;
}

export function outagePlan(kinds: readonly Kind[], scope: EventScope): FaultPlan {
  return (injector) => {
    const { cluster } = injector;
    const random = streamOf(cluster.seed, 'outage');
    const trigger = scope === 'none' ? 'time' : pick(random, TRIGGERS);
    const overlaps = chance(random, OVERLAP_SHARE);
    let hasStarted = false;
    let quietUntil = cluster.now + START_MS[1];
    const start = (at: PlannedFault['at']): readonly PlannedFault[] => {
      const outage = drawOutage(injector, random, at);
      const faults = [outage, ...drawLateClients(injector, random, outage)];
      hasStarted = true;
      quietUntil = cluster.now + faults.reduce((max, { duration }) => Math.max(max, duration), 0);
      return faults;
    };
    const startAt = Math.round(cluster.now) + drawMs(random, START_MS);
    injector.at(startAt, () => {
      // The first lock may come much later, as for a schedule. Any other event may never come again.
      if (hasStarted || (trigger === 'grant' && !injector.hasGrants)) return;
      for (const fault of start(startAt)) injector.inject(fault);
    });
    const others = randomPlan(kinds, scope, () => overlaps || cluster.now >= quietUntil)(injector);
    return {
      atEvent: (at, event) => {
        const canStart = !hasStarted && at.event === trigger && (scope === 'all' || cluster.instances.has(at.client));
        const share = event.isLockStep ? EVENT_SHARE.lockStep : EVENT_SHARE[at.event];
        return canStart && chance(random, share) ? start(at) : others.atEvent(at, event);
      },
      // A client that only takes steps during the outage counts as tested.
      atStep: () => undefined,
    };
  };
}

function drawOutage({ cluster, leaseTtlMs }: Injector, random: Random, at: PlannedFault['at']): PlannedFault {
  const all = cluster.members.map(({ name }) => name);
  const form = pick<Pick<PlannedFault, 'kind' | 'targets'>>(random, [
    { kind: 'crashCluster', targets: all },
    { kind: 'crashCluster', targets: all.slice(0, Math.ceil(all.length / 2)) },
    { kind: 'isolateCluster', targets: all },
  ]);
  return { ...form, duration: leaseTtlMs + drawMs(random, BEYOND_TTL_MS), at };
}

/** Each late client is a fault of its own, so that shrinking can drop it. */
function drawLateClients({ cluster, leaseTtlMs }: Injector, random: Random, outage: PlannedFault): PlannedFault[] {
  // The other clients must reconnect, and the leader then waits for a TTL.
  const afterTakeover = [leaseTtlMs + 10_000, leaseTtlMs + 25_000] as const;
  const delays = [[0, leaseTtlMs] as const, afterTakeover, afterTakeover, afterTakeover, CUT_OFF_MS];
  return [...cluster.clients.keys()]
    .filter((name) => chance(random, LATE_SHARE[cluster.events.isHolder(name) ? 'holder' : 'other']))
    .map((name) => ({
      kind: 'isolateClient',
      targets: [name],
      duration: outage.duration + drawMs(random, pick(random, delays)),
      at: outage.at,
    }));
}
