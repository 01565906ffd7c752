/** The gRPC service quorate.v1.Diagnosis: the status of members. It works on learners and without a leader. */
import type { InspectReply } from '../../../proto/gen/quorate/internal/peer.ts';
import {
  type ClusterEvent as WireEvent,
  type CollectedMember,
  DiagnosisDefinition,
  type FolderLoad as WireFolderLoad,
  type LookResponse,
  MemberRole,
  type PeerView as WirePeerView,
  type RequestTotals,
  type Timings,
} from '../../../proto/gen/quorate/v1/diagnosis.ts';
import { byteStringFrom, bytesFrom } from '../../lib/bytes.ts';
import { clampedInteger, wholeMs } from '../../lib/integers.ts';
import type { CallTotals } from '../../stats/call-stats.ts';
import type { PrefixLoad } from '../../stats/hot-prefixes.ts';
import type { LastMinute } from '../../stats/timings.ts';
import type { ClusterEvent, Diagnosis, MemberReport, PeerView } from '../../member/diagnosis/diagnosis.ts';
import { type Caller, MEMBER, NOBODY } from '../../state/model/caller.ts';
import { headerToWire } from '../kv/kv-response.ts';
import type { UnaryCalls, MethodTraits, UnaryHandler, UnaryMethod } from '../call/unary-calls.ts';
import { noReport, type PeerReports } from '../peer/peer-reports.ts';

/** The maximum number of events per member in a Collect response. */
const COLLECTED_EVENTS_MAX = 500;

export type ReportExchange = Pick<PeerReports, 'provide' | 'fetch'>;

const NO_PEERS: ReportExchange = { provide: () => undefined, fetch: async () => noReport('not connected') };

/** The heap of a report or of all events, and of one requested lease ID with its renewal. An ID can take one byte. */
const REPORT_BYTES = 256 * 1024;
const RENEWAL_BYTES = 160;

export function serveDiagnosis(calls: UnaryCalls, diagnosis: Diagnosis, peers = NO_PEERS): void {
  const { look, events, renewals, ownedLeases, collect } = DiagnosisDefinition.methods;
  const serve = <Request, Response>(
    method: UnaryMethod<Request, Response>,
    handler: UnaryHandler<Request, Response>,
    traits: MethodTraits<Request> = { workBytes: REPORT_BYTES },
  ) => calls.serve(DiagnosisDefinition, method, handler, { ...traits, isForLearners: () => true });

  serve(look, async (_, { options }) => reportToWire(await diagnosis.report(options.caller ?? NOBODY)));

  serve(events, async ({ after, limit }, { options }) => {
    const items = diagnosis.events(clampedInteger(after), limit === 0 ? Infinity : limit, options.caller ?? NOBODY);
    return {
      header: headerToWire(diagnosis.header()),
      events: items.map(eventToWire),
    };
  });

  serve(
    renewals,
    async ({ leases }) => {
      const { isLeader, renewals: items } = diagnosis.renewals(leases);
      return {
        header: headerToWire(diagnosis.header()),
        isLeader,
        renewals: items.map((renewal) => ({ ...renewal, ageMs: wholeMs(renewal.ageMs) })),
        owners: [...diagnosis.leaseOwners(leases)],
      };
    },
    { bytesPerPackedByte: RENEWAL_BYTES },
  );

  serve(ownedLeases, async ({ owner, idsOnly }, { options }) => {
    const { someKeys, someLocks, ...owned } = await diagnosis.ownedLeases(owner, idsOnly, options);
    return { ...owned, someKeys: someKeys.map(bytesFrom), someLocks: someLocks.map(bytesFrom) };
  });

  peers.provide(() => ownReport(diagnosis, COLLECTED_EVENTS_MAX, MEMBER));

  serve(collect, async ({ eventsLimit }, { options: { caller = NOBODY } }) => {
    const limit = Math.min(eventsLimit, COLLECTED_EVENTS_MAX);
    const own = await ownReport(diagnosis, limit, caller);
    const others = await Promise.all(
      own.look.peers.map(async ({ id, name }): Promise<CollectedMember> => {
        const report = await peers.fetch(id);
        return { ...report, id, name, events: newest(report.events, limit) };
      }),
    );
    const header = diagnosis.header();
    const self = { ...own, id: header.memberId, name: own.look.name, problem: '' };
    return {
      header: headerToWire(header),
      members: [self, ...(diagnosis.isRoot(caller) ? others : others.map((other) => redact(other, diagnosis, caller)))],
    };
  });
}

async function ownReport(
  diagnosis: Diagnosis,
  eventsLimit: number,
  caller: Caller,
): Promise<InspectReply & { look: LookResponse }> {
  const look = reportToWire(await diagnosis.report(caller));
  return { look, events: newest(diagnosis.events(0, eventsLimit, caller), eventsLimit).map(eventToWire) };
}

function newest<T>(items: readonly T[], count: number): T[] {
  return items.slice(Math.max(0, items.length - count));
}

/** Removes the fields that `caller` may not see from a peer's report, as NodeDiagnosis does for this member's own. */
function redact({ look, events, ...member }: CollectedMember, diagnosis: Diagnosis, caller: Caller): CollectedMember {
  const slowRequests = look?.slowRequests.map((request) => ({ ...request, caller: '' })) ?? [];
  const resources = look?.resources.map((use) => ({ ...use, owner: '' })) ?? [];
  return {
    ...member,
    look: look && { ...look, slowRequests, resources, folders: [], clients: [] },
    events: events.map((event) => {
      const { lock, ...names } = diagnosis.redact({ ...event, lock: byteStringFrom(event.lock) }, caller);
      return { ...names, lock: bytesFrom(lock) };
    }),
  };
}

function eventToWire(event: ClusterEvent): WireEvent {
  const { number, wallTimeMs, logIndex, lock } = event;
  return {
    ...event,
    number: BigInt(number),
    wallTimeMs: wholeMs(wallTimeMs),
    logIndex: BigInt(logIndex),
    lock: bytesFrom(lock),
  };
}

const ROLES: Readonly<Record<MemberReport['role'], MemberRole>> = {
  follower: MemberRole.FOLLOWER,
  preCandidate: MemberRole.PRE_CANDIDATE,
  candidate: MemberRole.CANDIDATE,
  leader: MemberRole.LEADER,
  learner: MemberRole.LEARNER,
};

function reportToWire({ disk, header, usedBytes, warnings, ...report }: MemberReport): LookResponse {
  return {
    ...report,
    header: headerToWire(header),
    upMs: wholeMs(report.upMs),
    wallTimeMs: wholeMs(report.wallTimeMs),
    role: ROLES[report.role],
    leaderSilenceMs: wholeMs(report.leaderSilenceMs),
    lastIndex: BigInt(report.lastIndex),
    lastTerm: BigInt(report.lastTerm),
    commitIndex: BigInt(report.commitIndex),
    appliedIndex: BigInt(report.appliedIndex),
    peers: report.peers.map(peerToWire),
    syncs: timingsToWire(report.syncs),
    loopDelays: timingsToWire(report.loopDelays),
    handshakeWaits: timingsToWire(report.handshakeWaits),
    loginWaits: timingsToWire(report.loginWaits),
    slowRequests: report.slowRequests.map((request) => ({ ...request, wallTimeMs: wholeMs(request.wallTimeMs) })),
    dataBytes: BigInt(report.dataBytes),
    diskFreeBytes: BigInt(disk?.free ?? 0),
    diskBytes: BigInt(disk?.size ?? 0),
    quotaBytes: BigInt(report.quotaBytes),
    quotaUsedBytes: BigInt(usedBytes),
    certificateEndsMs: wholeMs(report.certificateEndsMs),
    space: [...report.space],
    historyMs: wholeMs(report.historyMs),
    retentionMs: wholeMs(report.retentionMs),
    pressureCompactions: BigInt(report.pressureCompactions),
    warnings: [...warnings],
    advisories: [...report.advisories],
    failedChecks: [...report.failedChecks],
    diskWaitMs: wholeMs(report.diskWaitMs),
    compactRevision: BigInt(Math.max(0, report.compactRevision)),
    requests: report.requests.map(totalsToWire),
    folders: report.folders.map(folderToWire),
    clients: [...report.clients],
    resources: report.resources.map((use) => ({ ...use, heapBytes: BigInt(use.heapBytes) })),
  };
}

function peerToWire({ matchIndex, silenceMs, roundTrips, ...peer }: PeerView): WirePeerView {
  return {
    ...peer,
    silenceMs: wholeMs(silenceMs),
    roundTrips: timingsToWire(roundTrips),
    matchIndex: BigInt(matchIndex),
  };
}

function totalsToWire({ ended, failed, timed, ...totals }: CallTotals): RequestTotals {
  return { ...totals, ended: BigInt(ended), failed: BigInt(failed), timed: BigInt(timed) };
}

function folderToWire({ folder, reads, writes }: PrefixLoad): WireFolderLoad {
  return { folder: bytesFrom(folder), reads: BigInt(reads), writes: BigInt(writes) };
}

function timingsToWire({ count, ...times }: LastMinute): Timings {
  return { count: BigInt(count), ...times };
}
