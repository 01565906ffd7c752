/**
 * Fetches the state of members whose client URLs cannot be dialed, as from another Kubernetes namespace or through a
 * port-forward. A reachable member queries them over the peer port.
 */
import type { Admin, MemberReport } from '../../../client/index.ts';
import { nonVoterIds } from '../members.ts';
import { type ClusterView, isReachable, type MemberView } from './cluster-view.ts';
import { localEvents, localReport } from './member-clock.ts';

export const EVENTS_MAX = 500;
/** Several members are queried, because one may be partitioned from the others. */
const RELAYS_MAX = 3;
/** Extra time for the member to wait for its peers. */
const PEER_WAIT_MS = 1_500;
/** A connected peer counts as running unless it has been silent for this long. */
export const SILENCE_MS = 2_000;

/** A running member's state according to another member. */
interface Relayed extends Pick<MemberView, 'id' | 'report' | 'events' | 'clock'> {
  readonly by: string;
  readonly isLeader: boolean;
}

/** Returns `members`, with the state of each unreachable member that another member can reach. */
export async function withRelayedMembers(
  admin: Admin,
  members: readonly MemberView[],
  timeoutMs: number,
): Promise<readonly MemberView[]> {
  if (members.every(isReachable)) return members;
  const relays = members.filter(({ report }) => report !== undefined).slice(0, RELAYS_MAX);
  const found = (await Promise.all(relays.map((relay) => collectThrough(admin, relay, timeoutMs)))).flat();
  return members.map((member) => {
    const { problem } = member;
    const states = found.filter(({ id }) => id === member.id);
    const state = states.find(({ report }) => report !== undefined) ?? states[0];
    // An expired certificate locks out every client, wherever it runs.
    if (problem === undefined || state === undefined || /expired/i.test(problem)) return member;
    const { by, isLeader, ...rest } = state;
    return { ...member, ...rest, problem: undefined, relay: { by, problem, isLeader } };
  });
}

/** Returns the state of all members as the member behind `admin` collects it from its peers. The web console uses this. */
export async function collectedMembers({
  admin,
}: {
  readonly admin: Admin;
}): Promise<Pick<ClusterView, 'members' | 'endpoints'>> {
  const sentAt = Date.now();
  const [collected, status] = await Promise.all([
    admin.diagnosis.collect({ events: EVENTS_MAX }),
    admin.maintenance.status(),
  ]);
  const own = collected[0]?.report;
  const nonVoters = nonVoterIds(own);
  const members = collected.map(({ id, name, report, events, problem }): MemberView => {
    const { clock, ...local } = report === undefined ? { report, clock: undefined } : localReport(report, sentAt);
    return {
      id,
      name: name || id,
      address: admin.endpoints[0] ?? '',
      isLearner: nonVoters.has(id),
      problem,
      clock,
      ...local,
      status: id === status.header.memberId ? status : undefined,
      events: localEvents(events, clock),
    };
  });
  const sorted = members.toSorted((a, b) => (a.name < b.name ? -1 : 1));
  const { clusterId } = status.header;
  const endpoints = sorted.filter(isReachable).map(({ name }) => ({ address: `member ${name}`, clusterId }));
  return { members: sorted, endpoints };
}

async function collectThrough(admin: Admin, relay: MemberView, timeoutMs: number): Promise<readonly Relayed[]> {
  const sentAt = Date.now();
  const options = { endpoint: relay.address, timeout: timeoutMs + PEER_WAIT_MS, events: EVENTS_MAX };
  const collected = await admin.diagnosis.collect(options).catch(() => undefined);
  // Behind a load balancer, the member that responds may not be `relay`.
  const own = collected?.[0]?.report;
  if (collected === undefined || own === undefined) return connectedPeers(relay.report);
  if (own.header.clusterId !== relay.report?.header.clusterId) return [];
  return collected
    .filter(({ problem }) => problem === undefined)
    .map(({ id, report, events }) => {
      const local = report && localReport(report, sentAt);
      return { ...withoutReport(id, own), ...local, events: localEvents(events, local?.clock) };
    });
}

/** Returns the running peers according to a member's own report, for a member that failed to collect their reports. */
function connectedPeers(report: MemberReport | undefined): readonly Relayed[] {
  if (report === undefined) return [];
  return report.peers
    .filter(({ isConnected, silenceMs }) => isConnected && silenceMs < SILENCE_MS)
    .map(({ id }) => withoutReport(id, report));
}

function withoutReport(id: string, { name, leader }: MemberReport): Relayed {
  return { id, by: name, isLeader: leader === id, report: undefined, events: [], clock: undefined };
}
