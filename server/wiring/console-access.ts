/** Gives the web console its access to the member, with the permissions of the user who sent the request. */
import { hash } from 'node:crypto';
import type { Socket } from 'node:net';
import { type DelegateReply, DelegateRequest } from '../../proto/gen/quorate/internal/peer.ts';
import type { ConsoleDeps } from '../http/console/console-http.ts';
import type {
  Connection,
  ConsoleAccess,
  LeaseFacts,
  MemberWatches,
  SessionFacts,
} from '../http/console/console-port.ts';
import { byteStringFrom } from '../lib/bytes.ts';
import type { Clock } from '../lib/clock.ts';
import type { Logger } from '../lib/logger.ts';
import { messageOf, QuorateError } from '../lib/quorate-error.ts';
import type { AuthMember } from '../member/auth/auth-member.ts';
import { type Diagnosis, RENEWALS_MAX } from '../member/diagnosis/diagnosis.ts';
import { leaseOwner } from '../member/diagnosis/lease-owners.ts';
import type { KvMember } from '../member/kv-member.ts';
import { outcomeToError } from '../member/requests.ts';
import type { SessionMember } from '../member/session-member.ts';
import type { GrantStats } from '../metrics/grant-stats.ts';
import { withoutAliases } from '../member/diagnosis/lock-aliases.ts';
import type { RaftNode } from '../node/raft-node.ts';
import { audit } from '../member/auth/audit.ts';
import { addressOn, credentialsIn } from '../rpc/call/credentials.ts';
import type { InProcessTransport } from '../rpc/call/in-process.ts';
import type { StartGate } from '../rpc/call/start-gate.ts';
import type { DelegatedTask, PeerReports } from '../rpc/peer/peer-reports.ts';
import type { WatchCalls } from '../rpc/watch/watch-service.ts';
import type { Action } from '../state/auth/authorize.ts';
import { explained } from '../state/auth/denial.ts';
import { authorizeAtEntry } from '../state/auth/entry-rules.ts';
import type { Caller } from '../state/model/caller.ts';
import { SETTLED_WHEN_CLOSED } from '../state/session/session-limits.ts';
import {
  isRootOrOwner,
  leasesRenewedBy,
  locksOfClient,
  mayReadLock,
  searchLeases,
  searchLocks,
} from './console-search.ts';
import { CLIENT_NAME_HEADER, clientOfSession, encodeClientName } from '../../common/client-name.ts';
import * as layouts from '../../common/recipes/layouts.ts';

export interface ConsoleSources {
  readonly name: string;
  readonly clusterName: string;
  readonly node: RaftNode;
  readonly member: KvMember;
  readonly auth: AuthMember;
  readonly sessions: Pick<SessionMember, 'isConnected'>;
  readonly diagnosis: Diagnosis;
  readonly grantStats: GrantStats;
  readonly watchCalls: WatchCalls;
  readonly peerReports: PeerReports;
  readonly gate: StartGate | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
}

const ADMINISTER = { kind: 'administer' } as const;
/** The most watch streams that one member lists. */
const WATCH_STREAMS_MAX = 200;
const CATCH_UP_MS = 3_000;
const READABLE_MAX = 20;
/** Names the console in the events that its actions cause. */
const IDENTITY = { [CLIENT_NAME_HEADER]: encodeClientName('web console') };

/** Does the part of a console's request that only this member can do. The member that serves the console has authorized it. */
export async function performTask(sources: ConsoleSources, task: DelegatedTask): Promise<DelegateReply> {
  const { member, sessions, diagnosis, watchCalls } = sources;
  if (task.transferTo !== 0n) await member.admin.moveLeader(task.transferTo);
  const leases = task.client === '' ? task.leases : await leasesRenewedBy(sources, task.client, RENEWALS_MAX);
  return {
    renewals: diagnosis.renewals(leases).renewals.map((one) => ({ ...one, ageMs: BigInt(Math.floor(one.ageMs)) })),
    watches: task.watches ? watchCalls.slowest(WATCH_STREAMS_MAX) : [],
    load: task.load ? [...diagnosis.loadHistory()] : [],
    connected: task.sessions.map((id) => sessions.isConnected(id)),
    tokenExtensions: [],
    consoleLogins: [],
  };
}

export function consoleOpener(sources: ConsoleSources, inProcess: InProcessTransport): ConsoleDeps['open'] {
  const { node, auth, grantStats, clock, logger } = sources;
  const delegate = (id: bigint, task: Partial<DelegatedTask>): Promise<DelegateReply> => {
    if (id === 0n) throw new QuorateError('NO_LEADER');
    return id === node.id ? performTask(sources, DelegateRequest.create(task)) : sources.peerReports.delegate(id, task);
  };
  return (token, socket) => {
    const metadata = token === undefined ? {} : { token };
    const credentials = credentialsIn(metadata, socket, addressOn(socket));
    const caller = auth.callerOf(credentials);
    const user = auth.nameOf(caller);
    const need = (action: Action): void => assertAllowed(node, caller, action);
    // Other members trust this one, so it first catches up with the leader: the user may just have lost the root role.
    const needRoot = async (): Promise<void> => {
      if (node.leader !== 0n) await sources.member.admin.members(true, { caller, deadline: clock.now() + CATCH_UP_MS });
      need(ADMINISTER);
    };
    need({ kind: 'anyUser' });
    return {
      member: sources.name,
      cluster: sources.clusterName,
      ...stateReaders(sources, caller),
      user: node.machine.auth.isEnabled ? user : undefined,
      login: node.machine.auth.isEnabled ? hash('sha256', `${caller} ${token}`, 'base64url') : undefined,
      isRoot: sources.diagnosis.isRoot(caller),
      readable: readableKeys(node, caller),
      hasLeader: node.leader !== 0n,
      transport: onBehalfOf(inProcess, metadata, socket),
      time: () => node.quorumClock.read(),
      audit: (action, target, outcome) =>
        audit(logger, { path: `/console/${action}`, user, credentials, target }, outcome),
      loadHistory: (id) =>
        delegate(id, { load: true }).then(
          ({ load }) => load,
          () => [],
        ),
      formerHolders(name) {
        need({ kind: 'readGrants', key: name, rangeEnd: '' });
        return grantStats.formerHolders(name);
      },
      async leasesOf(client) {
        await needRoot();
        return (await delegate(node.leader, { client })).renewals.map(({ lease }) => lease);
      },
      async renewals(leases) {
        await needRoot();
        const { renewals } = await delegate(node.leader, { leases: [...leases] });
        return renewals.map((renewal) => ({ ...renewal, ageMs: Number(renewal.ageMs) }));
      },
      async connections(sessions) {
        await needRoot();
        const replies = node.machine.members().map(({ id }) => delegate(id, { sessions: [...sessions] }));
        return connectionsIn(await Promise.allSettled(replies), sessions.length);
      },
      async watches() {
        await needRoot();
        const ofMember = ({ id, name: member }: { id: bigint; name: string }): Promise<MemberWatches> =>
          delegate(id, { watches: true }).then(
            ({ watches }) => ({ member, problem: undefined, streams: watches }),
            (error: unknown) => ({ member, problem: messageOf(error), streams: [] }),
          );
        return Promise.all(node.machine.members().map(ofMember));
      },
      async transferLeadership(transferTo) {
        await needRoot();
        await delegate(node.leader, { transferTo });
      },
    } satisfies Omit<ConsoleAccess, 'readOnlyReason'>;
  };
}

/** Combines the replies of all members about the same `count` sessions. */
function connectionsIn(replies: readonly PromiseSettledResult<DelegateReply>[], count: number): readonly Connection[] {
  return Array.from({ length: count }, (_, place) => {
    const known = replies.map((reply) => (reply.status === 'fulfilled' ? reply.value.connected[place] : undefined));
    if (known.includes(true)) return 'connected';
    return known.includes(undefined) ? 'unknown' : 'disconnected';
  });
}

type StateReaders = Pick<
  ConsoleAccess,
  'counts' | 'mayRead' | 'mayWrite' | 'mayRevoke' | 'searchLocks' | 'searchLeases' | 'locksOf' | 'lease' | 'sessions'
>;

/** The functions that only read this member's state machine. */
function stateReaders({ node, clock, member: { recipes } }: ConsoleSources, caller: Caller): StateReaders {
  const may = (action: Action): boolean => node.machine.authorize(caller, action) === undefined;
  return {
    counts() {
      const { machine } = node;
      const members = machine.members().length;
      if (!may(ADMINISTER)) return { members };
      const { grants, leases, sessions, liveKeyCount: keys } = machine;
      return {
        members,
        keys,
        locks: grants.nameCount,
        leases: leases.size,
        clients: sessions.openCount,
        schedules: recipes.count(layouts.SCHEDULE_LAYOUT.directory),
        services: recipes.count(layouts.REGISTRY_LAYOUT.directory),
        feeds: recipes.count(layouts.FEED_LAYOUT.directory),
        partitions: recipes.count(layouts.PARTITIONS_LAYOUT.directory),
        'work-sets': recipes.count(layouts.WORK_SET_LAYOUT.directory),
        queues: recipes.count(layouts.QUEUE_LAYOUT.directory),
      };
    },
    mayRead: ({ key, rangeEnd }) =>
      may({ kind: 'watch', key: byteStringFrom(key), rangeEnd: byteStringFrom(rangeEnd) }),
    mayWrite: ({ key, rangeEnd }) =>
      may({ kind: 'deleteRange', key: byteStringFrom(key), rangeEnd: byteStringFrom(rangeEnd), prevKv: false }),
    mayRevoke(id) {
      const action = { kind: 'leaseRevoke', id } as const;
      return may(action) && authorizeAtEntry(node.machine, caller, action) === undefined;
    },
    searchLocks: (search) => searchLocks({ node, clock }, caller, search),
    searchLeases: (search) => searchLeases({ node, clock }, caller, search),
    locksOf: (client, limit) => locksOfClient({ node, clock }, caller, client, limit),
    lease: (id) => leaseFacts(node, caller, id),
    sessions(from, limit, client) {
      assertAllowed(node, caller, ADMINISTER);
      return openSessions(node, from, limit, client);
    },
  };
}

function assertAllowed({ machine }: RaftNode, caller: Caller, action: Action): void {
  const refusal = machine.authorize(caller, action);
  if (refusal !== undefined) throw outcomeToError(explained(machine, caller, action, refusal));
}

/** Returns a transport whose calls carry the user's token, address and client certificate. */
function onBehalfOf(inProcess: InProcessTransport, metadata: Record<string, string>, from: Socket): InProcessTransport {
  return {
    unary(method, request, { timeoutMs }, done) {
      const options = { timeoutMs, metadata: { ...metadata, ...IDENTITY }, from };
      const cancel = inProcess.unary(method, request, options, (status, response) => {
        // The response counts against the member's memory limit until the call is canceled.
        cancel();
        done(status, response);
      });
      return cancel;
    },
    stream: (method, _, handler) => inProcess.stream(method, metadata, handler, from),
  };
}

function readableKeys({ machine: { auth } }: RaftNode, caller: Caller): readonly string[] {
  const permissions = (auth.userOf(caller)?.roles ?? []).flatMap((role) => auth.role(role)?.permissions ?? []);
  const keys = permissions
    .filter(({ right, key, rangeEnd }) => right !== 'write' && rangeEnd.length === key.length)
    .map(({ key }) => key);
  return [...new Set(keys)].slice(0, READABLE_MAX);
}

function leaseFacts(node: RaftNode, caller: Caller, id: bigint): LeaseFacts | undefined {
  const { machine } = node;
  assertAllowed(node, caller, { kind: 'readLease', id });
  const lease = machine.leases.get(id);
  if (lease === undefined) return undefined;
  const names = machine.grants.namesOnLease(id);
  const readable = names.filter((name) => mayReadLock(machine, caller, name));
  return {
    owner: isRootOrOwner(machine, caller, id) ? leaseOwner(machine, lease) : undefined,
    ttlMs: lease.ttlMs,
    keyCount: machine.leases.keyCount(id),
    locks: withoutAliases(machine, id, readable),
    hasHiddenLocks: readable.length < names.length,
    keys: () => {
      assertAllowed(node, caller, { kind: 'readLease', id });
      return node.machine.leases.keysOf(id);
    },
  };
}

function openSessions({ machine }: RaftNode, from: number, limit: number, client?: string): readonly SessionFacts[] {
  const { sessions, auth } = machine;
  const found: SessionFacts[] = [];
  for (const { info, lastWrite } of sessions.all()) {
    if (found.length === limit) break;
    const { id, user, settled } = info;
    const clientName = clientOfSession(info.clientName);
    if (id < from || settled === SETTLED_WHEN_CLOSED || (client ?? clientName) !== clientName) continue;
    const idle = { idleMs: sessions.timeMs - lastWrite.timeMs, hasWritten: lastWrite.isKnown };
    found.push({ id, clientName, user: auth.userWithId(user)?.name ?? '', ...idle });
  }
  return found;
}
