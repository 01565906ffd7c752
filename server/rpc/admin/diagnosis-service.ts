/**
 * The gRPC service quorate.v1.Diagnosis: reports this member's own status. It works on learners and without a leader.
 */
import {
  DiagnosisDefinition,
  type FolderLoad as WireFolderLoad,
  type LookResponse,
  MemberRole,
  type PeerView as WirePeerView,
  type RequestTotals,
  type SlowRequest as WireSlowRequest,
  type Timings,
} from '@quorate/proto/quorate/v1/diagnosis.js';
import { bytesFrom } from '../../lib/bytes.js';
import { clampedInteger } from '../../lib/integers.js';
import type { CallTotals } from '../../stats/call-stats.js';
import type { PrefixLoad } from '../../stats/hot-prefixes.js';
import type { LastMinute } from '../../stats/timings.js';
import { EVENTS_MAX } from '../../member/diagnosis/cluster-events.js';
import type { Diagnosis, MemberReport, PeerView, SlowRequest } from '../../member/diagnosis/diagnosis.js';
import { NOBODY } from '../../state/model/caller.js';
import { headerToWire } from '../kv/kv-response.js';
import type { UnaryCalls } from '../call/unary-calls.js';

const FOR_LEARNERS = { isForLearners: () => true };

export function serveDiagnosis(calls: UnaryCalls, diagnosis: Diagnosis): void {
  const { look, events, renewals } = DiagnosisDefinition.methods;

  calls.serve(
    DiagnosisDefinition,
    look,
    async (_, { options }) => lookToWire(await diagnosis.report(options.caller ?? NOBODY)),
    FOR_LEARNERS,
  );

  calls.serve(
    DiagnosisDefinition,
    events,
    async ({ after, limit }, { options }) => {
      const items = diagnosis.events(clampedInteger(after), limit === 0 ? EVENTS_MAX : limit, options.caller ?? NOBODY);
      return {
        header: headerToWire(diagnosis.header()),
        events: items.map(({ number, wallTimeMs, ...event }) => ({
          ...event,
          number: BigInt(number),
          wallTimeMs: wholeMs(wallTimeMs),
        })),
      };
    },
    FOR_LEARNERS,
  );

  calls.serve(
    DiagnosisDefinition,
    renewals,
    async ({ leases }) => {
      const { isLeader, renewals: items } = diagnosis.renewals(leases);
      return {
        header: headerToWire(diagnosis.header()),
        isLeader,
        renewals: items.map(({ ageMs, ...renewal }) => ({ ...renewal, ageMs: wholeMs(ageMs) })),
      };
    },
    FOR_LEARNERS,
  );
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
    header: headerToWire(header),
    name: look.name,
    version: look.version,
    runtime: look.runtime,
    engine: look.engine,
    upMs: wholeMs(look.upMs),
    wallTimeMs: wholeMs(look.wallTimeMs),
    role: ROLES[look.role],
    leader: look.leader,
    vote: look.vote,
    leaderSilenceMs: wholeMs(look.leaderSilenceMs),
    lastIndex: BigInt(look.lastIndex),
    lastTerm: BigInt(look.lastTerm),
    commitIndex: BigInt(look.commitIndex),
    appliedIndex: BigInt(look.appliedIndex),
    peers: look.peers.map(peerToWire),
    syncs: timingsToWire(look.syncs),
    loopDelays: timingsToWire(look.loopDelays),
    slowRequests: look.slowRequests.map(slowToWire),
    dataBytes: BigInt(look.dataBytes),
    diskFreeBytes: BigInt(disk?.free ?? 0),
    diskBytes: BigInt(disk?.size ?? 0),
    quotaBytes: BigInt(look.quotaBytes),
    quotaUsedBytes: BigInt(usedBytes),
    certificateEndsMs: wholeMs(look.certificateEndsMs),
    sessions: look.sessions,
    watchersBehind: look.watchersBehind,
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

function slowToWire({ wallTimeMs, ...request }: SlowRequest): WireSlowRequest {
  return { ...request, wallTimeMs: wholeMs(wallTimeMs) };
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
