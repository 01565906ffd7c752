/** Queries all members concurrently. One endpoint is enough, because the member list provides the other addresses. */
import { type Admin, isQuorateError, type Member, type MemberStatus } from '@quorate/client';
import type { Cluster } from '../cluster/cluster.js';
import { addressesOf, nonVoterIds } from '../cluster/members.js';
import { Failure, failureOf, ignore, ignoreUnimplemented } from '../core/failure.js';
import { CERTIFICATE_ADVICE } from './finding.js';
import type { ClusterView, MemberView } from './cluster-view.js';

const EVENTS_MAX = 500;

interface Reply extends Pick<MemberView, 'address' | 'report' | 'events' | 'clock'> {
  readonly status: MemberStatus;
  /** Empty if the reply is from a learner, which does not serve the member list. */
  readonly members: readonly Member[];
}

type QueryResult = Reply | { readonly address: string; readonly problem: string; readonly isDenied: boolean };

/** Returns the state of each member. Throws Failure if no endpoint returns the member list. */
export async function queryMembers({
  admin,
  target,
}: Cluster): Promise<Pick<ClusterView, 'members' | 'foreignEndpoints'>> {
  const query = (address: string): Promise<QueryResult> => queryMember(admin, address, target.memberTimeoutMs);
  const first = await Promise.all(admin.endpoints.map(query));
  const newest = first
    .filter(isReply)
    .filter((reply) => reply.members.length > 0)
    .toSorted((a, b) => progressOf(b) - progressOf(a))[0];
  if (newest === undefined) throw noMemberFailure(first);
  const clusterId = clusterOf(newest);
  const others = newest.members
    .filter((facts) => !first.some((one) => isReply(one) && isDirectReply(one, facts)))
    .flatMap(({ clientUrls }) => addressesOf(clientUrls))
    .filter((address) => !admin.endpoints.includes(address));
  const results = [...first, ...(await Promise.all(others.map(query)))];
  const replies = results.filter(isReply);
  const nonVoters = nonVoterIds(newest.report);
  const members = newest.members.map((facts) => ({ ...facts, isLearner: facts.isLearner || nonVoters.has(facts.id) }));
  return {
    members: members.map((facts) => viewOf(facts, results)),
    foreignEndpoints: replies.filter((reply) => clusterOf(reply) !== clusterId).map(({ address }) => address),
  };
}

async function queryMember(admin: Admin, address: string, timeoutMs: number): Promise<QueryResult> {
  const options = { endpoint: address, timeout: timeoutMs };
  const sentAt = Date.now();
  const inspected = admin.diagnosis.inspect(options).then((answer) => {
    const tookMs = Date.now() - sentAt;
    const clock = { aheadMs: answer.wallTimeMs - sentAt - tookMs / 2, errorMs: tookMs / 2 };
    const slowRequests = answer.slowRequests.map((request) => toLocalTime(request, clock));
    return { report: { ...answer, slowRequests }, clock };
  }, ignoreUnimplemented);
  try {
    const [own, happened = [], status, members = []] = await Promise.all([
      inspected,
      admin.diagnosis.events({ ...options, limit: EVENTS_MAX }).catch(ignoreUnimplemented),
      admin.maintenance.status(options),
      admin.members.list(options).catch(ignore('NOT_ON_LEARNER')),
    ]);
    const events = happened.map((event) => toLocalTime(event, own?.clock));
    return { address, report: own?.report, clock: own?.clock, status, events, members };
  } catch (error) {
    const { exit } = failureOf(error);
    return { address, problem: problemOf(error), isDenied: exit === 'denied' };
  }
}

/**
 * Converts a member's timestamp to this machine's clock, so that events of different members sort correctly. Only the
 * part of the clock offset that exceeds the measurement error is removed.
 */
function toLocalTime<T extends { wallTimeMs: number }>(item: T, clock: MemberView['clock']): T {
  if (clock === undefined) return item;
  const { aheadMs, errorMs } = clock;
  const surelyMs = Math.sign(aheadMs) * Math.max(0, Math.abs(aheadMs) - errorMs);
  return { ...item, wallTimeMs: item.wallTimeMs - Math.round(surelyMs) };
}

function problemOf(error: unknown): string {
  if (!isQuorateError(error)) return String(error);
  return error.detail === '' ? failureOf(error).message : error.detail;
}

function isReply(result: QueryResult): result is Reply {
  return 'members' in result;
}

const idOf = ({ status }: Reply): string => status.header.memberId;
/** Whether the reply came from the member's advertised address. Any other address may be a load balancer. */
const isDirectReply = (reply: Reply, { id, clientUrls }: Member): boolean =>
  idOf(reply) === id && addressesOf(clientUrls).includes(reply.address);
const clusterOf = ({ status }: Reply): string => status.header.clusterId;
const progressOf = ({ status }: Reply): number => status.raftAppliedIndex;

function noMemberFailure(results: readonly QueryResult[]): Failure {
  const problems = results.map((one) =>
    isReply(one) ? { ...one, problem: 'a learner, which does not serve the member list', isDenied: false } : one,
  );
  const detail = problems.map(({ address, problem }) => `${address}: ${problem}`).join('; ');
  if (problems.some(({ isDenied }) => isDenied)) {
    return new Failure('denied', detail, { hint: 'log in with --user NAME and --password-file FILE' });
  }
  const isExpired = problems.some(({ problem }) => /expired/i.test(problem));
  return new Failure('unavailable', `no member is reachable: ${detail}`, {
    hint: isExpired
      ? CERTIFICATE_ADVICE
      : 'start the members, or correct --endpoints; if a member is running, check its log for what it is waiting for',
  });
}

function viewOf(facts: Member, results: readonly QueryResult[]): MemberView {
  const { id, name, isLearner, clientUrls } = facts;
  const addresses = addressesOf(clientUrls);
  const replies = results.filter(isReply).filter((one) => idOf(one) === id);
  const reply = replies.find((one) => isDirectReply(one, facts)) ?? replies[0];
  const tried = results.find((one) => !isReply(one) && addresses.includes(one.address));
  const [address = ''] = addresses;
  const identity = { id, name: name || address || id, isLearner };
  if (reply !== undefined) {
    const { report, status, events, clock } = reply;
    return { ...identity, address: reply.address, report, status, events, clock, problem: undefined };
  }
  const problem =
    tried !== undefined && 'problem' in tried ? tried.problem : 'not started yet, or no client URL advertised';
  return { ...identity, address, report: undefined, status: undefined, events: [], clock: undefined, problem };
}
