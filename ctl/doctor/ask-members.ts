/** Queries all members concurrently. One endpoint is enough, because the member list provides the other addresses. */
import {
  type Admin,
  type ClusterEvent,
  isQuorateError,
  type Member,
  type MemberReport,
  type MemberStatus,
} from '@quorate/client';
import type { Cluster } from '../cluster/cluster.js';
import { addressesOf, withoutVote } from '../cluster/members.js';
import { Failure, failureOf } from '../core/failure.js';
import { RENEWAL } from './finding.js';
import type { MemberView } from './cluster-view.js';

const EVENTS_MAX = 500;

interface Reply {
  readonly address: string;
  readonly look: MemberReport | undefined;
  readonly status: MemberStatus;
  readonly events: readonly ClusterEvent[];
  /** Empty if the reply is from a learner, which does not serve the member list. */
  readonly members: readonly Member[];
  readonly clock: MemberView['clock'];
}

type Asked = Reply | { readonly address: string; readonly problem: string; readonly isDenied: boolean };

export interface Members {
  readonly members: readonly MemberView[];
  readonly strangers: readonly string[];
}

/** Returns the state of each member. Throws Failure if no endpoint returns the member list. */
export async function askMembers({ admin, target }: Cluster): Promise<Members> {
  const askOne = (address: string): Promise<Asked> => ask(admin, address, target.lookMs);
  const first = await Promise.all(admin.endpoints.map(askOne));
  const newest = first
    .filter(isReply)
    .filter((reply) => reply.members.length > 0)
    .toSorted((a, b) => progressOf(b) - progressOf(a))[0];
  if (newest === undefined) throw nobody(first);
  const clusterId = clusterOf(newest);
  const others = newest.members
    .filter((facts) => !first.some((one) => isReply(one) && isAtHome(one, facts)))
    .flatMap(({ clientUrls }) => addressesOf(clientUrls))
    .filter((address) => !admin.endpoints.includes(address));
  const asked = [...first, ...(await Promise.all(others.map(askOne)))];
  const replies = asked.filter(isReply);
  const voteless = withoutVote(newest.look);
  const members = newest.members.map((facts) => ({ ...facts, isLearner: facts.isLearner || voteless.has(facts.id) }));
  return {
    members: members.map((facts) => viewOf(facts, asked)),
    strangers: replies.filter((reply) => clusterOf(reply) !== clusterId).map(({ address }) => address),
  };
}

async function ask(admin: Admin, address: string, timeoutMs: number): Promise<Asked> {
  const options = { endpoint: address, timeout: timeoutMs };
  const sentAt = Date.now();
  const looked = admin.diagnosis.inspect(options).then((answer) => {
    const tookMs = Date.now() - sentAt;
    const clock = { aheadMs: answer.wallTimeMs - sentAt - tookMs / 2, errorMs: tookMs / 2 };
    const slowRequests = answer.slowRequests.map((request) => inOwnTime(request, clock));
    return { look: { ...answer, slowRequests }, clock };
  }, unlessUnknown);
  try {
    const [own, happened = [], stated, members] = await Promise.all([
      looked,
      admin.diagnosis.events({ ...options, limit: EVENTS_MAX }).catch(unlessUnknown),
      admin.maintenance.status(options),
      admin.members.list(options).catch(noneOfLearner),
    ]);
    const events = happened.map((event) => inOwnTime(event, own?.clock));
    return { address, look: own?.look, clock: own?.clock, status: stated, events, members };
  } catch (error) {
    const { exit } = failureOf(error);
    return { address, problem: problemOf(error), isDenied: exit === 'denied' };
  }
}

/**
 * Converts a member's timestamp to this machine's clock, so that events of different members sort correctly. Only the
 * part of the clock offset that exceeds the measurement error is removed.
 */
function inOwnTime<T extends { wallTimeMs: number }>(told: T, clock: MemberView['clock']): T {
  if (clock === undefined) return told;
  const { aheadMs, errorMs } = clock;
  const surelyMs = Math.sign(aheadMs) * Math.max(0, Math.abs(aheadMs) - errorMs);
  return { ...told, wallTimeMs: told.wallTimeMs - Math.round(surelyMs) };
}

/** A `catch` handler for etcd and older releases, which lack the Diagnosis service. */
function unlessUnknown(error: unknown): undefined {
  if (isQuorateError(error, 'UNIMPLEMENTED')) return undefined;
  throw error;
}

function noneOfLearner(error: unknown): [] {
  if (isQuorateError(error, 'NOT_ON_LEARNER')) return [];
  throw error;
}

function problemOf(error: unknown): string {
  if (!isQuorateError(error)) return String(error);
  return error.detail === '' ? failureOf(error).message : error.detail;
}

function isReply(asked: Asked): asked is Reply {
  return 'members' in asked;
}

const idOf = ({ status }: Reply): string => status.header.memberId;
/** Whether the reply came from the member's advertised address. Any other address may be a load balancer. */
const isAtHome = (reply: Reply, { id, clientUrls }: Member): boolean =>
  idOf(reply) === id && addressesOf(clientUrls).includes(reply.address);
const clusterOf = ({ status }: Reply): string => status.header.clusterId;
const progressOf = ({ status }: Reply): number => status.raftAppliedIndex;

function nobody(asked: readonly Asked[]): Failure {
  const problems = asked.map((one) =>
    isReply(one) ? { ...one, problem: 'a learner, which does not tell the members', isDenied: false } : one,
  );
  const detail = problems.map(({ address, problem }) => `${address}: ${problem}`).join('; ');
  if (problems.some(({ isDenied }) => isDenied)) {
    return new Failure('denied', detail, { hint: 'log in with --user NAME and --password-file FILE' });
  }
  const isExpired = problems.some(({ problem }) => /expired/i.test(problem));
  return new Failure('unavailable', `no member answers: ${detail}`, {
    hint: isExpired
      ? RENEWAL
      : 'start the members, or name others with --endpoints; one that runs already says in its log what it waits for',
  });
}

function viewOf(facts: Member, asked: readonly Asked[]): MemberView {
  const { id, name, isLearner, clientUrls } = facts;
  const addresses = addressesOf(clientUrls);
  const replies = asked.filter(isReply).filter((one) => idOf(one) === id);
  const reply = replies.find((one) => isAtHome(one, facts)) ?? replies[0];
  const tried = asked.find((one) => !isReply(one) && addresses.includes(one.address));
  const [address = ''] = addresses;
  const shown = name === '' ? (address === '' ? id : address) : name;
  if (reply !== undefined) {
    const { look, status, events, clock } = reply;
    return { id, name: shown, address: reply.address, isLearner, look, status, events, clock, problem: undefined };
  }
  const problem =
    tried !== undefined && 'problem' in tried ? tried.problem : 'it has not started yet, or advertises no address';
  return {
    id,
    name: shown,
    address,
    isLearner,
    look: undefined,
    status: undefined,
    events: [],
    clock: undefined,
    problem,
  };
}
