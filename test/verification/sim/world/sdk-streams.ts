/**
 * Serves the keepalive, observe and watch streams of SDK clients with the real services, including protobuf encoding.
 */
import { HEARTBEATS_HEADER } from '../../../../common/heartbeats.ts';
import type { CallStatus, Metadata as ClientMetadata } from '../../../../client/transport/transport.ts';
import { silentLogger } from '../../../../server/lib/logger.ts';
import type { GrantMember } from '../../../../server/member/grant-member.ts';
import type { Random } from '../../../../server/lib/random.ts';
import type { KvMember } from '../../../../server/member/kv-member.ts';
import type { LeaseMember } from '../../../../server/member/lease-member.ts';
import { requiresLeader } from '../../../../server/rpc/call/credentials.ts';
import type { Heartbeats } from '../../../../server/rpc/call/heartbeats.ts';
import { localStatus } from '../../../../server/rpc/call/in-process.ts';
import type { MessageStream, ServeStream, StreamReader } from '../../../../server/rpc/call/message-stream.ts';
import { MethodRegistry, StreamCalls } from '../../../../server/rpc/call/registry.ts';
import { serveCoordination } from '../../../../server/rpc/coordination/coordination-service.ts';
import type { GrpcStatus } from '../../../../server/rpc/call/errors.ts';
import { LeaderLoss } from '../../../../server/rpc/call/leader-loss.ts';
import { serveLeases } from '../../../../server/rpc/lease/lease-service.ts';
import type { LongCalls } from '../../../../server/rpc/call/long-calls.ts';
import { MessageBundle } from '../../../../server/rpc/framing/message-bundle.ts';
import type { RequestLimiter } from '../../../../server/rpc/call/request-limiter.ts';
import { StreamGuard } from '../../../../server/rpc/call/stream-guard.ts';
import { UnaryCalls } from '../../../../server/rpc/call/unary-calls.ts';
import { serveWatches } from '../../../../server/rpc/watch/watch-service.ts';
import type { ServedStream, StreamOutlet } from '../../../../testing/virtual/client-stream.ts';
import type { SimProcess } from '../../../../testing/virtual/process.ts';
import { memberAuth, memberCallDeps, noCredentials } from '../../../server/rpc/open-auth.ts';

const OK: CallStatus = { name: 'OK', text: '', wasSent: true };
const LIMITS = { maxRequestBytes: 1_572_864, maxTxnOps: 128 };
/** The server's default watch progress interval, which is longer than any run. */
const PROGRESS_MS = 600_000;

export interface SdkStreamsOptions {
  /** Records that the member is handling a keepalive for this lease. Call the returned function when it is done. */
  readonly renewing: (lease: bigint) => () => void;
  readonly electionMs: number;
  readonly random: Random;
}

export interface SdkStreamsDeps extends SdkStreamsOptions {
  readonly member: KvMember;
  readonly leases: LeaseMember;
  readonly grants: GrantMember;
  readonly process: SimProcess;
  readonly limiter: RequestLimiter;
  readonly longCalls: LongCalls;
  readonly heartbeats: Heartbeats | undefined;
}

export class SdkStreams {
  readonly #methods = new MethodRegistry();
  readonly #leaderLoss: LeaderLoss;

  constructor(deps: SdkStreamsDeps) {
    const { member, leases, grants, process: clock, limiter, longCalls, renewing, electionMs, random } = deps;
    this.#leaderLoss = new LeaderLoss(member, clock, electionMs);
    const guard = new StreamGuard({ member, longCalls, leaderLoss: this.#leaderLoss, auth: memberAuth });
    const methods = this.#methods;
    const streams = new StreamCalls(methods, memberCallDeps.stats, undefined, deps.heartbeats);
    const logger = silentLogger;
    const calls = new UnaryCalls({ methods, limiter, longCalls, member, ...memberCallDeps, clock, logger });
    serveLeases(calls, watched(leases, renewing), { streams, limiter, guard, logger });
    serveCoordination(calls, { grants, streams, guard, logger }, LIMITS);
    const { maxRequestBytes: fragmentBytes } = LIMITS;
    const { stats } = memberCallDeps;
    const progressIntervalMs = PROGRESS_MS;
    serveWatches({ streams, source: member, clock, random, stats, progressIntervalMs, guard, fragmentBytes });
  }

  /** Opens a stream. Returns undefined if the method is unknown. */
  open(method: string, metadata: ClientMetadata, outlet: StreamOutlet): ServedStream | undefined {
    const serve = this.#methods.streams.get(method);
    return serve === undefined ? undefined : new SimulatedStream(serve, metadata, outlet);
  }

  stop(): void {
    this.#leaderLoss.stop();
  }
}

export function credentialsOf(metadata: ClientMetadata): MessageStream['credentials'] {
  return { ...noCredentials, wantsHeartbeats: HEARTBEATS_HEADER in metadata };
}

/** Returns `leases` with every keepalive reported to `renewing`. */
export function watched(leases: LeaseMember, renewing: SdkStreamsOptions['renewing']): LeaseMember {
  return {
    grant: (request, options) => leases.grant(request, options),
    revoke: (...args) => leases.revoke(...args),
    timeToLive: (request, options) => leases.timeToLive(request, options),
    leases: (options) => leases.leases(options),
    boundLeases: (caller, onNewLeader) => leases.boundLeases(caller, onNewLeader),
    async keepAlive(id, options, binding) {
      const renewed = renewing(id);
      try {
        return await leases.keepAlive(id, options, binding);
      } finally {
        renewed();
      }
    },
  };
}

/** Connects a service's stream to the simulated network. */
class SimulatedStream implements MessageStream, ServedStream {
  readonly credentials: MessageStream['credentials'];
  readonly requiresLeader: boolean;
  readonly #outlet: StreamOutlet;
  readonly #reader: StreamReader;
  readonly #requests: Buffer[] = [];
  #isPaused = false;
  #isClosed = false;
  #isDisconnected = false;

  constructor(serve: ServeStream, metadata: ClientMetadata, outlet: StreamOutlet) {
    this.credentials = credentialsOf(metadata);
    this.requiresLeader = requiresLeader(metadata);
    this.#outlet = outlet;
    this.#reader = serve(this);
  }

  receive(request: Buffer): void {
    this.#requests.push(request);
    this.#flow();
  }

  isDisconnected(): boolean {
    return this.#isDisconnected;
  }

  gone(isDisconnect = false): void {
    if (this.#isClosed) return;
    this.#isDisconnected = isDisconnect;
    this.#isClosed = true;
    this.#reader.closed();
  }

  drained(): void {
    this.#reader.drained();
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    this.#flow();
  }

  write(chunk: MessageBundle | Buffer): boolean {
    let hasRoom = true;
    for (const message of chunk instanceof MessageBundle ? chunk.messages() : [chunk])
      hasRoom = this.#outlet.write(message);
    return hasRoom;
  }

  end(failure?: GrpcStatus): void {
    this.#outlet.end(failure === undefined ? OK : localStatus(failure));
  }

  #flow(): void {
    while (!this.#isPaused) {
      const request = this.#requests.shift();
      if (request === undefined) return;
      this.#reader.message(request);
    }
  }
}
