/** Draws the faults of a seed: one every few seconds, and others at the requests, replies and grants of the clients. */
import type { Random } from '../../server/lib/random.ts';
import type { FaultEvent } from '../api.ts';
import type { VirtualCluster } from '../cluster.ts';
import { between, chance, pick, streamOf } from '../virtual/draws.ts';
import { INSTANCE_KINDS, type Kind } from './faults.ts';
import type { FaultPlan, Injector } from './injector.ts';

/** The clients at whose events faults are placed. */
export type EventScope = 'all' | 'instances' | 'none';

type Range = readonly [from: number, to: number];

/** The time from one timed fault to the next. Faults overlap, because many last longer. */
const INTERVAL_MS: Range = [1_000, 9_000];
/** The durations of a fault: below an election timeout, around a call's timeout, and above the default TTL of a lock. */
const SHORT_MS: Range = [50, 1_000];
const MEDIUM_MS: Range = [1_000, 10_000];
const LONG_MS: Range = [10_000, 20_000];
const TIMED_DURATIONS = [SHORT_MS, MEDIUM_MS, LONG_MS];
/** The SDK hides most short faults, and a short scenario has few events to spend. */
const EVENT_DURATIONS = [SHORT_MS, MEDIUM_MS, LONG_MS, LONG_MS, LONG_MS, LONG_MS];

/** The kinds of faults at each event. A kind that is listed twice is drawn twice as often. */
const EVENT_KINDS: Readonly<Record<FaultEvent, readonly Kind[]>> = {
  request: [
    ...(['pauseClient', 'pauseClient', 'killClient', 'killClient', 'isolateClient'] as const),
    ...(['stopClient', 'replaceClient'] as const),
    ...(['crashMember', 'pauseMember', 'partition'] as const),
  ],
  reply: ['dropReply', 'dropReply', 'dropReply', 'killClient', 'killClient', 'pauseClient', 'crashMember'],
  grant: [
    'pauseClient',
    'pauseClient',
    'pauseClient',
    'pauseClient',
    'isolateClient',
    'killClient',
    'partition',
    'stopClient',
    'replaceClient',
  ],
};
/** How likely a fault is at each sort of event. Each seed raises one of these to 1. */
const EVENT_WEIGHTS: Readonly<Record<FaultEvent, number>> = { request: 0.3, reply: 0.3, grant: 0.6 };
/** The steps that lead to a lock get fewer faults, so that clients often reach the lock without one. */
const LOCK_STEP_WEIGHT = 0.15;

/**
 * Half of the seeds have many faults at events, one after another, and timed faults only in between: most bugs show only
 * if the rest of the system works meanwhile, for example to take over a lock. In the other seeds, the timed faults
 * overlap, and one fault of a client starts at an event. No fault starts unless `isAllowed`.
 */
export function randomPlan(kinds: readonly Kind[], scope: EventScope, isAllowed = (): boolean => true): FaultPlan {
  return (injector) => {
    const { cluster } = injector;
    const random = streamOf(cluster.seed, 'event faults');
    const weights = { ...EVENT_WEIGHTS, [pick(random, ['request', 'reply', 'grant'])]: 1 };
    const isSequential = chance(random, 0.5);
    let busyUntil = 0;
    const hasRoom = (): boolean => isAllowed() && (!isSequential || cluster.now >= busyUntil);
    const timedKinds = kinds.filter((kind) => kind !== 'failCall');
    if (timedKinds.length > 0) injectTimedFaults(injector, timedKinds, hasRoom);
    const atEvent: ReturnType<FaultPlan>['atEvent'] = (at, { member, isLockStep }) => {
      const isInstance = cluster.instances.has(at.client);
      if (scope === 'none' || (scope === 'instances' && !isInstance) || cluster.now < busyUntil || !isAllowed())
        return [];
      // The length of the scenario is unknown. With this probability, a client's first few events usually get a fault,
      // and the number of faults grows only with the logarithm of the number of events.
      const probability = (weights[at.event] * (isLockStep ? LOCK_STEP_WEIGHT : 1) * 2) / (at.count + 2);
      const possible = EVENT_KINDS[at.event].filter(
        (kind) => kinds.includes(kind) && (isInstance || !INSTANCE_KINDS.includes(kind)),
      );
      if (!chance(random, probability) || possible.length === 0) return [];
      const kind = pick(random, possible);
      const range = pick(random, EVENT_DURATIONS);
      const outlasts = range === LONG_MS && at.event === 'grant';
      const duration = drawMs(random, range) + (outlasts ? injector.leaseTtlMs - range[0] : 0);
      const fault = { kind, targets: eventTargets(cluster, random, kind, at.client, member), duration, at };
      if (fault.targets.includes(at.client)) busyUntil = isSequential ? cluster.now + fault.duration : Infinity;
      return [fault];
    };
    return { atEvent };
  };
}

/** `member` is the member to which the client is connected. */
function eventTargets(
  cluster: VirtualCluster,
  random: Random,
  kind: Kind,
  client: string,
  member: string,
): readonly string[] {
  if (kind === 'partition') return [member, client];
  if (kind !== 'crashMember' && kind !== 'pauseMember') return [client];
  return [chance(random, 0.5) ? member : anyMember(cluster, random)];
}

function injectTimedFaults(injector: Injector, kinds: readonly Kind[], hasRoom: () => boolean): void {
  const { cluster } = injector;
  const random = streamOf(cluster.seed, 'faults');
  const injectLater = (): void => {
    const at = Math.round(cluster.now) + drawMs(random, INTERVAL_MS);
    injector.at(at, () => {
      const duration = drawMs(random, pick(random, TIMED_DURATIONS));
      const kind = pick(random, kinds);
      const targets = drawTargets(cluster, random, kind);
      if (targets.length > 0 && hasRoom()) injector.inject({ kind, targets, duration, at });
      injectLater();
    });
  };
  injectLater();
}

function drawTargets(cluster: VirtualCluster, random: Random, kind: Kind): readonly string[] {
  if (kind === 'crashMember' || kind === 'pauseMember') return [anyMember(cluster, random)];
  const clients = [...cluster.clients.values()]
    .filter(({ process, client }) => !process.isEnded && client?.state !== 'closed')
    .map(({ name }) => name)
    .filter((name) => !INSTANCE_KINDS.includes(kind) || cluster.instances.has(name));
  // Some clients stay with the member that is cut off, and can reach only that member.
  if (kind === 'partition') return [anyMember(cluster, random), ...clients.filter(() => chance(random, 0.25))];
  if (clients.length === 0) return [];
  // The faults of lock holders matter most, so they get half of the draws.
  const holders = clients.filter((name) => cluster.events.isHolder(name));
  return [pick(random, holders.length > 0 && chance(random, 0.5) ? holders : clients)];
}

/** Picks a member: half of the time the leader. */
function anyMember(cluster: VirtualCluster, random: Random): string {
  return ((chance(random, 0.5) ? cluster.findLeader() : undefined) ?? pick(random, cluster.members)).name;
}

export function drawMs(random: Random, [from, to]: Range): number {
  return Math.round(between(random, from, to));
}
