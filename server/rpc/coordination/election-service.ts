/** etcd's gRPC service v3electionpb.Election. Converts requests and passes them to the member's Election class. */
import {
  ElectionDefinition,
  LeaderRequest,
  LeaderResponse,
  type LeaderKey,
  type ProclaimRequest,
  type ResignRequest,
} from '../../../proto/gen/etcd/election.ts';
import { bytesFrom, byteStringFrom } from '../../lib/bytes.ts';
import { clampedInteger } from '../../lib/integers.ts';
import { QuorateError } from '../../lib/quorate-error.ts';
import { Election, type Leadership } from '../../member/concurrency/election.ts';
import type { Header } from '../../member/member.ts';
import { enqueueBytes } from '../../member/concurrency/key-queue.ts';
import { decodeMessage, encodeMessage } from '../framing/codec.ts';
import { withRequest } from '../call/message-stream.ts';
import { headerToWire, keyValueToWire } from '../kv/kv-response.ts';
import { assertFits, type KvLimits } from '../kv/kv-service.ts';
import type { LockDeps } from './lock-service.ts';
import { openStream, type StreamDeps } from '../call/open-stream.ts';
import { withLease } from '../lease/own-lease.ts';
import { withUnknownStatus } from './unknown-status.ts';
import { type CallContext, type UnaryCalls, WAITING } from '../call/unary-calls.ts';
import { FLAT } from '../framing/wire-check.ts';

export interface ElectionDeps extends LockDeps, StreamDeps {
  readonly header: (revision: number) => Header;
}

/** Proclaim and Resign requests both hold a nested LeaderKey message in field 1. */
const leaderTraits = { shape: { 1: FLAT } };

export function serveElections(unary: UnaryCalls, deps: ElectionDeps, limits: KvLimits): void {
  const { campaign, proclaim, leader, resign } = ElectionDefinition.methods;
  const calls = withUnknownStatus(unary);
  const election = new Election(deps);

  calls.serve(
    ElectionDefinition,
    campaign,
    async (request, context) => {
      assertFits({ requestBytes: enqueueBytes(request.name.length, request.value.length) }, limits);
      const name = byteStringFrom(request.name);
      const value = byteStringFrom(request.value);
      const won = await context.waiting((options) =>
        withLease(deps.leases, request.lease, options, (id) => election.campaign(name, id, value, options)),
      );
      const { key, createRevision, lease, header } = won;
      const leaderKey = { name: request.name, key: bytesFrom(key), rev: BigInt(createRevision), lease };
      return { header: headerToWire(header), leader: leaderKey };
    },
    WAITING,
  );

  const serveProclaim = async (request: ProclaimRequest, context: CallContext) => {
    assertFits(context, limits);
    const leadership = leadershipFrom(request.leader);
    const value = byteStringFrom(request.value);
    const header = await withLease(deps.leases, leadership.lease, context.options, (lease) =>
      election.proclaim({ ...leadership, lease }, value, context.options),
    );
    return { header: headerToWire(header) };
  };
  calls.serve(ElectionDefinition, proclaim, serveProclaim, leaderTraits);

  calls.serve(ElectionDefinition, leader, async ({ name }, { options }) => {
    const { header, kv } = await election.leader(byteStringFrom(name), options);
    return { header: headerToWire(header), kv: keyValueToWire(kv) };
  });

  const serveResign = async (request: ResignRequest, context: CallContext) => {
    assertFits(context, limits);
    return { header: headerToWire(await election.resign(leadershipFrom(request.leader), context.options)) };
  };
  calls.serve(ElectionDefinition, resign, serveResign, leaderTraits);

  serveObserve(election, deps);
}

function leadershipFrom(leaderKey: LeaderKey | undefined): Leadership {
  if (leaderKey === undefined) throw new QuorateError('NO_LEADER_KEY');
  if (leaderKey.key.length === 0) throw new QuorateError('EMPTY_KEY');
  return { key: byteStringFrom(leaderKey.key), createRevision: clampedInteger(leaderKey.rev), lease: leaderKey.lease };
}

/** Streams the leader of an election until the call is aborted. Sends nothing further while the client does not read. */
function serveObserve(election: Election, deps: ElectionDeps): void {
  const { observe } = ElectionDefinition.methods;
  const serve = withRequest((stream, request) =>
    openStream(stream, { ...deps, followsChanges: true }, observe.name, async (writer, options) => {
      for await (const { revision, kv } of election.observe(observedName(request), options)) {
        const response = { header: headerToWire(deps.header(revision)), kv: keyValueToWire(kv) };
        await writer.send(encodeMessage(LeaderResponse, response));
      }
    }),
  );
  deps.streams.serve(ElectionDefinition, observe, serve);
}

/** Returns no Buffer, because the stream would keep its block of the Buffer pool alive. */
function observedName(request: Buffer): string {
  return byteStringFrom(decodeMessage(LeaderRequest, request).name);
}
