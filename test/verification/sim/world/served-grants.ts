/**
 * Calls a member's real Coordination service, including protobuf encoding. An acquire waits inside the service. An
 * observation opens an Observe stream and returns its first response.
 */
import {
  CoordinationDefinition,
  GrantAcquireRequest,
  GrantAcquireResponse,
  GrantDescribeRequest,
  GrantDescribeResponse,
  type GrantEntry as WireEntry,
  GrantExtendRequest,
  GrantForceRequest,
  GrantForceResponse,
  GrantMode,
  GrantObserveRequest,
  GrantObserveResponse,
  GrantProclaimRequest,
  GrantProclaimResponse,
  type GrantQueue,
  GrantReleaseOwnedRequest,
  GrantReleaseRequest,
  GrantReleaseResponse,
} from '../../../../proto/gen/quorate/v1/coordination.ts';
import { byteStringFrom, bytesFrom } from '../../../../server/lib/bytes.ts';
import { silentLogger } from '../../../../server/lib/logger.ts';
import { QuorateError } from '../../../../server/lib/quorate-error.ts';
import type { AcquireReply, QueuesReply, GrantMember, QueueReply } from '../../../../server/member/grant-member.ts';
import type { KvMember } from '../../../../server/member/kv-member.ts';
import type { Header, RequestOptions } from '../../../../server/member/member.ts';
import { MethodRegistry, StreamCalls } from '../../../../server/rpc/call/registry.ts';
import { serveCoordination } from '../../../../server/rpc/coordination/coordination-service.ts';
import type { GrpcStatus } from '../../../../server/rpc/call/errors.ts';
import { LeaderLoss } from '../../../../server/rpc/call/leader-loss.ts';
import { IGNORING_READER, type MessageStream } from '../../../../server/rpc/call/message-stream.ts';
import { LongCalls } from '../../../../server/rpc/call/long-calls.ts';
import { RequestLimiter } from '../../../../server/rpc/call/request-limiter.ts';
import { StreamGuard } from '../../../../server/rpc/call/stream-guard.ts';
import type { UnaryCall } from '../../../../server/rpc/call/unary-call.ts';
import { UnaryCalls } from '../../../../server/rpc/call/unary-calls.ts';
import type {
  GrantAcquireCommand,
  GrantExtendCommand,
  GrantForceCommand,
  GrantProclaimCommand,
  GrantReleaseCommand,
  GrantReleaseOwnedCommand,
} from '../../../../server/state/model/command.ts';
import type { GrantEntry } from '../../../../server/state/model/grant-entry.ts';
import type { SimProcess } from '../../../../testing/virtual/process.ts';
import { noCredentials, memberAuth, memberCallDeps } from '../../../server/rpc/open-auth.ts';

const LIMITS = { maxRequestBytes: 1_572_864, maxTxnOps: 128 };

export interface ServedGrantsDeps {
  readonly kv: KvMember;
  readonly grants: GrantMember;
  readonly process: SimProcess;
  readonly electionMs: number;
}

/** All methods must be called inside the member's process. */
export class ServedGrants {
  readonly #process: SimProcess;
  readonly #longCalls = new LongCalls();
  readonly #methods = new MethodRegistry();

  constructor({ kv, grants, process, electionMs }: ServedGrantsDeps) {
    this.#process = process;
    const methods = this.#methods;
    const streams = new StreamCalls(methods, memberCallDeps.stats);
    const [longCalls, logger, limiter] = [this.#longCalls, silentLogger, new RequestLimiter()];
    const guard = new StreamGuard({
      member: kv,
      longCalls,
      leaderLoss: new LeaderLoss(kv, process, electionMs),
      auth: memberAuth,
    });
    const calls = new UnaryCalls({
      methods,
      limiter,
      longCalls,
      member: kv,
      ...memberCallDeps,
      clock: process,
      logger,
    });
    serveCoordination(calls, { grants, streams, guard, logger }, LIMITS);
  }

  /** Acquires a grant. A request that may wait resolves only once it is granted. */
  async acquire(command: GrantAcquireCommand, options: RequestOptions): Promise<AcquireReply> {
    const { kind: _kind, mayWait, mode, names, metadata, value, ...rest } = command;
    const exclusive = command.durationMs === undefined ? GrantMode.EXCLUSIVE : GrantMode.EXPIRING;
    const request = GrantAcquireRequest.encode({
      ...rest,
      names: names.map(bytesFrom),
      mode: mode === 'exclusive' ? exclusive : GrantMode.SHARED,
      metadata: bytesFrom(metadata),
      value: bytesFrom(value),
      noWait: !mayWait,
      read: [],
    }).finish();
    const answer = GrantAcquireResponse.decode(await this.#call('Acquire', request, options));
    const { header, place, token, slots, change } = answer;
    return { header: headerFrom(header), place: Number(place), token: Number(token), slots, change: Number(change) };
  }

  async release({ attempt, to, unlessExtended }: GrantReleaseCommand, options: RequestOptions) {
    const request = GrantReleaseRequest.encode({ attempt, to, unlessExtended }).finish();
    const { header, released } = GrantReleaseResponse.decode(await this.#call('Release', request, options));
    return { header: headerFrom(header), released };
  }

  async extend({ name, owner, durationMs }: GrantExtendCommand, options: RequestOptions) {
    const request = GrantExtendRequest.encode({ name: bytesFrom(name), owner, durationMs }).finish();
    const { header, token } = GrantAcquireResponse.decode(await this.#call('Extend', request, options));
    return { header: headerFrom(header), token: Number(token) };
  }

  async releaseOwned({ name, owner }: GrantReleaseOwnedCommand, options: RequestOptions) {
    const request = GrantReleaseOwnedRequest.encode({ name: bytesFrom(name), owner }).finish();
    const { header, released } = GrantReleaseResponse.decode(await this.#call('ReleaseOwned', request, options));
    return { header: headerFrom(header), released };
  }

  async proclaim({ attempt, token, value }: GrantProclaimCommand, options: RequestOptions) {
    const request = GrantProclaimRequest.encode({ attempt, token: BigInt(token), value: bytesFrom(value) }).finish();
    return { header: headerFrom(GrantProclaimResponse.decode(await this.#call('Proclaim', request, options)).header) };
  }

  async force({ name, token }: GrantForceCommand, options: RequestOptions) {
    const request = GrantForceRequest.encode({ name: bytesFrom(name), token: BigInt(token), reason: 'drawn' }).finish();
    return { header: headerFrom(GrantForceResponse.decode(await this.#call('Force', request, options)).header) };
  }

  /** Describes the queues of all names, up to `limit`. */
  async describe(limit: number, options: RequestOptions): Promise<QueuesReply> {
    const request = GrantDescribeRequest.encode(GrantDescribeRequest.fromPartial({ limit })).finish();
    const { header, queues, more } = GrantDescribeResponse.decode(await this.#call('Describe', request, options));
    return { header: headerFrom(header), queues: queues.map(queueFrom), more, time: { timeMs: 0, estimatedMs: 0 } };
  }

  /** Opens an Observe stream, resolves with its first response and cancels it. */
  next(name: string, change: number, signal: AbortSignal | undefined): Promise<QueueReply> {
    const request = GrantObserveRequest.encode({ name: bytesFrom(name), change: BigInt(change) }).finish();
    return new Promise((resolve, reject) => {
      const call = new ObserverCall(
        ({ queue }) => {
          if (queue === undefined) reject(new Error('an Observe response has no queue'));
          else resolve(queueFrom(queue));
          call.cancel();
        },
        (status) => reject(errorOf(status)),
      );
      signal?.addEventListener('abort', () => call.cancel(), { once: true });
      const serve = this.#methods.streams.get(`/${CoordinationDefinition.fullName}/Observe`);
      if (serve === undefined) throw new Error('Observe is not registered');
      call.reader = serve(call);
      this.#process.defer(() => call.reader.message(Buffer.from(request)));
    });
  }

  /** Fails all waiting calls because the member is shutting down. */
  stop(): void {
    this.#longCalls.stop();
  }

  #call(method: string, request: Uint8Array, { deadline, signal }: RequestOptions): Promise<Buffer> {
    const serve = this.#methods.unary.get(`/${CoordinationDefinition.fullName}/${method}`);
    if (serve === undefined) throw new Error(`${method} is not registered`);
    return new Promise((resolve, reject) => {
      const call = new ServedCall(Buffer.from(request), deadline, resolve, (status) => reject(errorOf(status)));
      signal?.addEventListener('abort', () => call.close(), { once: true });
      serve(call);
    });
  }
}

/** A unary call as the service sees it. */
class ServedCall implements UnaryCall {
  readonly requiresLeader = false;
  readonly credentials = noCredentials;
  isClosed = false;
  readonly #listeners: (() => void)[] = [];
  readonly request: Buffer;
  readonly deadline: number | undefined;
  readonly answered: (message: Buffer) => void;
  readonly refused: (status: GrpcStatus) => void;

  constructor(
    request: Buffer,
    deadline: number | undefined,
    answered: (message: Buffer) => void,
    refused: (status: GrpcStatus) => void,
  ) {
    this.request = request;
    this.deadline = deadline;
    this.answered = answered;
    this.refused = refused;
  }

  onClosed(listener: () => void): void {
    if (!this.isClosed) this.#listeners.push(listener);
  }
  respond(message: Buffer): void {
    this.answered(message);
    this.close();
  }
  fail(status: GrpcStatus): void {
    this.refused(status);
    this.close();
  }

  close(): void {
    if (this.isClosed) return;
    this.isClosed = true;
    for (const listener of this.#listeners) listener();
  }
}

/** An Observe stream that passes each response to a callback. */
class ObserverCall implements MessageStream {
  readonly credentials = noCredentials;
  readonly requiresLeader = false;
  reader = IGNORING_READER;
  #isClosed = false;
  readonly onResponse: (message: GrantObserveResponse) => void;
  readonly onFailure: (status: GrpcStatus) => void;

  constructor(onResponse: (message: GrantObserveResponse) => void, onFailure: (status: GrpcStatus) => void) {
    this.onResponse = onResponse;
    this.onFailure = onFailure;
  }

  write(message: Buffer): boolean {
    if (!this.#isClosed) this.onResponse(GrantObserveResponse.decode(message));
    return true;
  }

  pause(): void {}
  resume(): void {}

  end(failure?: GrpcStatus): void {
    if (!this.#isClosed && failure !== undefined) this.onFailure(failure);
  }

  cancel(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.reader.closed();
  }
}

function queueFrom({ name, change, granted, waiting, grantedCount, waitingCount }: GrantQueue): QueueReply {
  return {
    name: byteStringFrom(name),
    change: Number(change),
    granted: granted.map(entryFrom),
    grantedCount,
    waiting: waiting.map(entryFrom),
    waitingCount,
  };
}

/** Converts a protobuf entry. Fields that the protocol does not transmit are zero. */
function entryFrom(wire: WireEntry): GrantEntry {
  const { attempt, owner, lease, weight, capacity, priority, slots, isBar } = wire;
  return {
    attempt,
    owner,
    lease,
    weight,
    capacity,
    priority,
    slots,
    names: wire.names.map(byteStringFrom),
    mode: wire.mode === GrantMode.EXCLUSIVE ? 'exclusive' : 'shared',
    lockDelayMs: 0,
    tokens: wire.tokens,
    metadata: byteStringFrom(wire.metadata),
    value: byteStringFrom(wire.value),
    place: Number(wire.place),
    isFirst: false,
    cameMs: 0,
    grantedMs: 0,
    token: Number(wire.token),
    barsUntilMs: isBar ? 1 : 0,
  };
}

function headerFrom(wire: GrantAcquireResponse['header']): Header {
  if (wire === undefined) throw new Error('a response has no header');
  const { clusterId, memberId, revision, raftTerm } = wire;
  return { clusterId, memberId, revision: Number(revision), raftTerm: Number(raftTerm) };
}

/** Converts a gRPC status to an error, keeping the Quorate error code if there is one. */
function errorOf({ details, quorateCode }: GrpcStatus): Error {
  return quorateCode === undefined ? new Error(details) : new QuorateError(quorateCode, details);
}
