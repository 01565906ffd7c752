/** Queries all members concurrently. One endpoint is enough, because the member list provides the other addresses. */
import { type Admin, isQuorateError, type Member, type MemberStatus } from '../../../client/index.ts';
import { AuthDefinition } from '../../../proto/gen/etcd/auth.ts';
import { formatId } from '../../../common/format.ts';
import type { ClusterAccess } from '../cluster.ts';
import { addressesOf, addressesToDial, LEARNER_PROBLEM, nonVoterIds, onlyLearnersFailure } from '../members.ts';
import { Failure, toFailure, ignore, ignoreUnimplemented } from '../../core/failure.ts';
import { CERTIFICATE_ADVICE } from './finding.ts';
import type { ClusterView, MemberView } from './cluster-view.ts';
import { localEvents, localReport } from './member-clock.ts';
import { EVENTS_MAX, withRelayedMembers } from './relay.ts';

interface Reply extends Pick<MemberView, 'address' | 'report' | 'events' | 'clock'> {
  readonly status: MemberStatus;
  /** Empty if the reply is from a learner, which does not serve the member list. */
  readonly members: readonly Member[];
}

interface NoReply {
  readonly address: string;
  readonly problem: string;
  readonly isDenied: boolean;
  readonly code: string;
  /** The cluster of a member that denied access. */
  readonly clusterId?: string | undefined;
}

type QueryResult = Reply | NoReply;

/** Returns the state of each member. Throws Failure if no endpoint returns the member list. */
export async function queryMembers(cluster: ClusterAccess): Promise<Pick<ClusterView, 'members' | 'endpoints'>> {
  const { admin, target } = cluster;
  const query = (address: string): Promise<QueryResult> => queryEndpoint(cluster, address);
  const first = await Promise.all(admin.endpoints.map(query));
  const newest = first
    .filter(isReply)
    .filter((reply) => reply.members.length > 0)
    .toSorted((a, b) => progressOf(b) - progressOf(a))[0];
  if (newest === undefined) throw noMemberFailure(first);
  const clusterId = clusterOf(newest);
  const others = newest.members
    .filter((facts) => !first.some((one) => isReply(one) && isDirectReply(one, facts)))
    .flatMap((member) => addressesToDial(member, target))
    .filter((address) => !admin.endpoints.includes(address));
  const results = [...first, ...(await Promise.all(others.map(query)))];
  const replies = results.filter(isReply);
  const nonVoters = nonVoterIds(newest.report);
  const members = newest.members.map((facts) => ({ ...facts, isLearner: facts.isLearner || nonVoters.has(facts.id) }));
  const foreign = replies.filter((reply) => clusterOf(reply) !== clusterId);
  const own = results.filter((one) => !foreign.some((reply) => reply === one));
  const direct = members.map((facts) => toMemberView(facts, own, replies));
  const views = await withRelayedMembers(admin, direct, target.memberTimeoutMs);
  // From another network or namespace, the advertised name of a running member can belong to an unrelated cluster.
  const isMisrouted = (address: string): boolean =>
    !admin.endpoints.includes(address) && views.some((view) => view.relay !== undefined && view.address === address);
  const endpoints = results.flatMap((one) => {
    const id = isReply(one) ? clusterOf(one) : one.clusterId;
    return id === undefined || isMisrouted(one.address) ? [] : [{ address: one.address, clusterId: id }];
  });
  return { members: views, endpoints };
}

/** Queries a member that may belong to another cluster, which rejects the shared token and may have other users. */
async function queryEndpoint(cluster: ClusterAccess, address: string): Promise<QueryResult> {
  const timeout = cluster.target.memberTimeoutMs;
  let result = await queryMember(cluster.admin, address, timeout);
  if (isReply(result) || cluster.adminFor === undefined) return result;
  if (result.code === 'INVALID_AUTH_TOKEN') result = await queryMember(cluster.adminFor([address]), address, timeout);
  if (isReply(result) || !result.isDenied) return result;
  const { rpc } = cluster.adminFor([address], { isAnonymous: true });
  const status = await rpc
    .read(AuthDefinition, 'authStatus', {}, { endpoint: address, timeout })
    .catch(() => undefined);
  const header = status?.response.header;
  return { ...result, clusterId: header && formatId(header.clusterId) };
}

async function queryMember(admin: Admin, address: string, timeoutMs: number): Promise<QueryResult> {
  const options = { endpoint: address, timeout: timeoutMs };
  const sentAt = Date.now();
  const inspected = admin.diagnosis.inspect(options).then((report) => localReport(report, sentAt), ignoreUnimplemented);
  try {
    const [own, happened = [], status, members = []] = await Promise.all([
      inspected,
      admin.diagnosis.events({ ...options, limit: EVENTS_MAX }).catch(ignoreUnimplemented),
      admin.maintenance.status(options),
      admin.members.list(options).catch(ignore('NOT_ON_LEARNER')),
    ]);
    const events = localEvents(happened, own?.clock);
    return { address, report: own?.report, clock: own?.clock, status, events, members };
  } catch (error) {
    const { exit, code } = toFailure(error);
    return { address, code, problem: problemOf(error), isDenied: exit === 'denied' };
  }
}

function problemOf(error: unknown): string {
  if (!isQuorateError(error)) return String(error);
  return error.detail === '' ? toFailure(error).message : error.detail;
}

function isReply(result: QueryResult): result is Reply {
  return 'members' in result;
}

/** Prefers the ID in the report, because a load balancer may have sent the status request to another member. */
const responderId = ({ report, status }: Reply): string => (report ?? status).header.memberId;
/** Whether the reply came from the member's advertised address. Any other address may be a load balancer. */
const isDirectReply = (reply: Reply, { id, clientUrls }: Member): boolean =>
  responderId(reply) === id && addressesOf(clientUrls).includes(reply.address);
const clusterOf = ({ status }: Reply): string => status.header.clusterId;
const progressOf = ({ status }: Reply): number => status.raftAppliedIndex;

function noMemberFailure(results: readonly QueryResult[]): Failure {
  if (results.every(isReply)) return onlyLearnersFailure(results.map(({ address }) => address));
  const problems = results.map((one) => (isReply(one) ? { ...one, problem: LEARNER_PROBLEM, isDenied: false } : one));
  const detail = problems.map(({ address, problem }) => `${address}: ${problem}`).join('; ');
  if (problems.some(({ isDenied }) => isDenied)) {
    return new Failure('denied', detail, { hint: 'log in with --user NAME and --password-file FILE' });
  }
  const isExpired = problems.some(({ problem }) => /expired/i.test(problem));
  return new Failure('unavailable', `no member is reachable: ${detail}`, {
    hint: isExpired
      ? CERTIFICATE_ADVICE
      : 'start the members, or correct --endpoints; if a member is running, raise --timeout or check its log for what it is waiting for',
  });
}

function toMemberView(facts: Member, results: readonly QueryResult[], allReplies: readonly Reply[]): MemberView {
  const { id, name, isLearner, clientUrls } = facts;
  const addresses = addressesOf(clientUrls);
  const replies = results.filter(isReply).filter((one) => responderId(one) === id);
  const reply = replies.find((one) => isDirectReply(one, facts)) ?? replies[0];
  const tried = results.find((one) => !isReply(one) && addresses.includes(one.address));
  const [address = ''] = addresses;
  const identity = { id, name: name || address || id, isLearner };
  if (reply !== undefined) {
    const { report, status, events, clock } = reply;
    return { ...identity, address: reply.address, report, status, events, clock, problem: undefined };
  }
  const isTaken = allReplies.some((one) => addresses.includes(one.address));
  const undialed = clientUrls.some((url) => url.startsWith('unix'))
    ? 'advertises only Unix sockets: list one in --endpoints'
    : 'not started yet, or no client URL advertised';
  const fallback = isTaken ? 'another member responds at its client URL' : undialed;
  const problem = tried !== undefined && 'problem' in tried ? tried.problem : fallback;
  return { ...identity, address, report: undefined, status: undefined, events: [], clock: undefined, problem };
}
