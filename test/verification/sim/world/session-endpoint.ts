/** Connects the simulated streams of SDK clients to a member's real session handler, including protobuf encoding. */
import type { CallStatus, Metadata } from '../../../../client/transport/transport.ts';
import { silentLogger } from '../../../../server/lib/logger.ts';
import type { GrantMember } from '../../../../server/member/grant-member.ts';
import type { KvMember } from '../../../../server/member/kv-member.ts';
import type { LeaseMember } from '../../../../server/member/lease-member.ts';
import type { SessionMember } from '../../../../server/member/session-member.ts';
import { MEMBER } from '../../../../server/state/model/caller.ts';
import { Heartbeats } from '../../../../server/rpc/call/heartbeats.ts';
import type { MessageStream, ServeStream } from '../../../../server/rpc/call/message-stream.ts';
import { LongCalls } from '../../../../server/rpc/call/long-calls.ts';
import { RequestLimiter } from '../../../../server/rpc/call/request-limiter.ts';
import { CallStats } from '../../../../server/stats/call-stats.ts';
import { MemberSessions } from '../../../../server/rpc/session/session-service.ts';
import type { ServedStream, StreamMember, StreamOutlet } from '../../../../testing/virtual/client-stream.ts';
import type { SimProcess } from '../../../../testing/virtual/process.ts';
import { credentialsOf, SdkStreams, type SdkStreamsOptions, watched } from './sdk-streams.ts';

const EXCHANGE = '/quorate.v1.Session/Exchange';
const OK: CallStatus = { name: 'OK', text: '', wasSent: true };
const LIMITS = { maxRequestBytes: 1_572_864, maxTxnOps: 128 };
const nothing = (): void => undefined;

export interface SessionEndpointDeps {
  readonly kv: KvMember;
  readonly clients: StreamMember['clients'];
  readonly leases: LeaseMember;
  readonly grants: GrantMember;
  readonly sessions: SessionMember;
  readonly process: SimProcess;
  /** Called just before a response is sent. The member may crash here. */
  readonly beforeResponse: () => void;
  /** Undefined if the clients of this run open only session streams. */
  readonly streams: SdkStreamsOptions | undefined;
  readonly hasHeartbeats: boolean;
  /** Calls `handle` at once, or later if the member has a limited capacity. */
  readonly onFrame: (frame: Buffer, handle: () => void) => void;
}

export class SessionEndpoint implements StreamMember {
  readonly process: SimProcess;
  readonly clients: StreamMember['clients'];
  readonly #deps: SessionEndpointDeps;
  readonly #limiter = new RequestLimiter();
  readonly #longCalls = new LongCalls();
  readonly #exchanges: MemberSessions;
  readonly #heartbeats: Heartbeats | undefined;
  readonly #streams: SdkStreams | undefined;

  constructor(deps: SessionEndpointDeps) {
    const { kv: member, leases, grants, sessions, process: clock } = deps;
    this.process = clock;
    this.clients = deps.clients;
    this.#deps = deps;
    this.#exchanges = new MemberSessions({
      member,
      leases: deps.streams === undefined ? leases : watched(leases, deps.streams.renewing),
      grants,
      sessions,
      limits: LIMITS,
      limiter: this.#limiter,
      longCalls: this.#longCalls,
      clock,
      logger: silentLogger,
      stats: new CallStats(),
    });
    this.#heartbeats = deps.hasHeartbeats ? new Heartbeats({ member, memberId: sessions.memberId, clock }) : undefined;
    const streamDeps = { member, leases, grants, process: clock, limiter: this.#limiter, longCalls: this.#longCalls };
    this.#streams = deps.streams && new SdkStreams({ ...streamDeps, ...deps.streams, heartbeats: this.#heartbeats });
  }

  open(method: string, metadata: Metadata, outlet: StreamOutlet): ServedStream {
    if (method !== EXCHANGE) return this.#openOther(method, metadata, outlet);
    const stream: MessageStream = {
      credentials: credentialsOf(metadata),
      requiresLeader: false,
      write: (frame: Buffer) => outlet.write(frame),
      pause: () => outlet.pause(),
      resume: () => outlet.resume(),
      end: () => outlet.end(OK),
    };
    const reader = this.#heartbeats?.serve(stream, this.#serveSession) ?? this.#serveSession(stream);
    return { receive: (frame) => reader.message(frame), drained: () => reader.drained(), gone: () => reader.closed() };
  }

  beforeSend(): boolean {
    if (!this.process.isEnded) this.#deps.beforeResponse();
    return !this.process.isEnded;
  }

  /** Ends every stream because the member is shutting down. */
  stop(): void {
    void this.#limiter.close();
    this.#longCalls.stop();
    this.#heartbeats?.stop();
    this.#streams?.stop();
  }

  readonly #serveSession: ServeStream = (stream) => {
    const exchange = this.#exchanges.open(stream, MEMBER);
    return {
      message: (frame) => this.#deps.onFrame(frame, () => this.process.run(() => exchange.receive(frame))),
      halfClosed: () => exchange.halfClosed(),
      drained: () => exchange.drained(),
      closed: () => exchange.close(),
    };
  };

  #openOther(method: string, metadata: Metadata, outlet: StreamOutlet): ServedStream {
    const served = this.#streams?.open(method, metadata, outlet);
    if (served !== undefined) return served;
    outlet.end({ name: 'UNIMPLEMENTED', text: method, wasSent: true });
    return { receive: nothing, drained: nothing, gone: nothing };
  }
}
