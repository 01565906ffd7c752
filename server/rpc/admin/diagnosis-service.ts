/** The gRPC service quorate.v1.Diagnosis: this member's own status. It works on learners and without a leader. */
import {
  DiagnosisDefinition,
  type FolderLoad as WireFolderLoad,
  type LookResponse,
  MemberRole,
  type PeerView as WirePeerView,
  type RequestTotals,
  type Timings,
} from '@quorate/proto/quorate/v1/diagnosis.js';
import { bytesFrom } from '../../lib/bytes.js';
import { clampedInteger } from '../../lib/integers.js';
import type { CallTotals } from '../../stats/call-stats.js';
import type { PrefixLoad } from '../../stats/hot-prefixes.js';
import type { LastMinute } from '../../stats/timings.js';
import { EVENTS_MAX } from '../../member/diagnosis/cluster-events.js';
import type { Diagnosis, MemberReport, PeerView } from '../../member/diagnosis/diagnosis.js';
import { NOBODY } from '../../state/model/caller.js';
import { headerToWire } from '../kv/kv-response.js';
import type { UnaryCalls, UnaryHandler, UnaryMethod } from '../call/unary-calls.js';

export function serveDiagnosis(calls: UnaryCalls, diagnosis: Diagnosis): void {
  const { look, events, renewals } = DiagnosisDefinition.methods;
  const serve = <Request, Response>(method: UnaryMethod<Request, Response>, handler: UnaryHandler<Request, Response>) =>
    calls.serve(DiagnosisDefinition, method, handler, { isForLearners: () => true });

  serve(look, async (_, { options }) => lookToWire(await diagnosis.report(options.caller ?? NOBODY)));

  serve(events, async ({ after, limit }, { options }) => {
    const items = diagnosis.events(clampedInteger(after), limit === 0 ? EVENTS_MAX : limit, options.caller ?? NOBODY);
    return {
      header: headerToWire(diagnosis.header()),
      events: items.map((event) => ({ ...event, number: BigInt(event.number), wallTimeMs: wholeMs(event.wallTimeMs) })),
    };
  });

  serve(renewals, async ({ leases }) => {
    const { isLeader, renewals: items } = diagnosis.renewals(leases);
    return {
      header: headerToWire(diagnosis.header()),
      isLeader,
      renewals: items.map((renewal) => ({ ...renewal, ageMs: wholeMs(renewal.ageMs) })),
    };
  });
}

const ROLES: Readonly<Record<MemberReport['role'], MemberRole>> = {
  follower: MemberRole.FOLLOWER,
  preCandidate: MemberRole.PRE_CANDIDATE,
  candidate: MemberRole.CANDIDATE,
  leader: MemberRole.LEADER,
  learner: MemberRole.LEARNER,
};

function lookToWire({ disk, header, usedBytes, warnings, ...look }: MemberReport): LookResponse {
  return {
    ...look,
    header: headerToWire(header),
    upMs: wholeMs(look.upMs),
    wallTimeMs: wholeMs(look.wallTimeMs),
    role: ROLES[look.role],
    leaderSilenceMs: wholeMs(look.leaderSilenceMs),
    lastIndex: BigInt(look.lastIndex),
    lastTerm: BigInt(look.lastTerm),
    commitIndex: BigInt(look.commitIndex),
    appliedIndex: BigInt(look.appliedIndex),
    peers: look.peers.map(peerToWire),
    syncs: timingsToWire(look.syncs),
    loopDelays: timingsToWire(look.loopDelays),
    slowRequests: look.slowRequests.map((request) => ({ ...request, wallTimeMs: wholeMs(request.wallTimeMs) })),
    dataBytes: BigInt(look.dataBytes),
    diskFreeBytes: BigInt(disk?.free ?? 0),
    diskBytes: BigInt(disk?.size ?? 0),
    quotaBytes: BigInt(look.quotaBytes),
    quotaUsedBytes: BigInt(usedBytes),
    certificateEndsMs: wholeMs(look.certificateEndsMs),
    warnings: [...warnings],
    compactRevision: BigInt(Math.max(0, look.compactRevision)),
    requests: look.requests.map(totalsToWire),
    folders: look.folders.map(folderToWire),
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

function wholeMs(ms: number): bigint {
  return BigInt(Math.floor(ms));
}
