/** The Inspect RPC, with which a member fetches the diagnosis of its peers to serve Diagnosis.Collect. */
import { type ServiceError, status } from '@grpc/grpc-js';
import { type Hello, InspectReply, InspectRequest, PeerDefinition } from '@quorate/proto/quorate/internal/peer.js';
import { messageOf } from '../../lib/quorate-error.js';
import { type MethodRegistry, methodPath } from '../call/registry.js';
import { decodeMessage, encodeMessage } from '../framing/codec.js';
import type { PeerRoute } from './address-hints.js';
import { callPeer } from './describe.js';
import type { PeerTarget } from './peer-client.js';
import { hello, type PeerIdentity } from './peer-frames.js';

const INSPECT_PATH = methodPath(PeerDefinition, PeerDefinition.methods.inspect);
/** Shorter than the 2 seconds after which the SDK retries a read on another member. */
const TIMEOUT_MS = 1_500;
/** The maximum size of one member's report. A member omits its oldest events to stay below it. */
const REPORT_BYTES_MAX = 512 * 1024;

/** A peer's diagnosis. `problem` is empty if the peer responded. An older release responds without `look`. */
export interface PeerReport extends InspectReply {
  readonly problem: string;
}

export interface PeerReportsParts {
  readonly identity: PeerIdentity;
  /** Returns the reason for denying the sender of `hello`, or undefined if it is a member. */
  readonly refusalOf: (hello: Hello | undefined) => string | undefined;
  /** Returns the target at which a peer is connected, or the reason why it is not. */
  readonly targetOf: (peer: bigint) => (PeerTarget & PeerRoute) | string;
}

export class PeerReports {
  readonly #parts: PeerReportsParts;
  readonly #pending = new Map<bigint, Promise<PeerReport>>();
  #own: () => Promise<InspectReply> = () => Promise.reject(new Error('this member is starting'));

  constructor(methods: MethodRegistry, parts: PeerReportsParts) {
    this.#parts = parts;
    methods.unary.set(INSPECT_PATH, (call) => {
      this.#reply(call.request).then(
        (reply) => call.respond(reply),
        (error: unknown) => call.fail({ code: status.FAILED_PRECONDITION, details: messageOf(error) }),
      );
    });
  }

  /** Sets the source of the report that this member sends to its peers. */
  provide(own: () => Promise<InspectReply>): void {
    this.#own = own;
  }

  /** Fetches a peer's report. Never rejects. Concurrent calls share one request, so clients cannot flood a peer. */
  fetch(peer: bigint): Promise<PeerReport> {
    const report = this.#pending.get(peer) ?? this.#request(peer).finally(() => this.#pending.delete(peer));
    this.#pending.set(peer, report);
    return report;
  }

  async #request(peer: bigint): Promise<PeerReport> {
    const target = this.#parts.targetOf(peer);
    if (typeof target === 'string') return noReport(target);
    const greeting = hello(this.#parts.identity, peer, 'inspect', target.directoryId);
    const request = encodeMessage(InspectRequest, { hello: greeting });
    try {
      const reply = await callPeer(target, INSPECT_PATH, request, TIMEOUT_MS);
      if (reply.length > REPORT_BYTES_MAX) return noReport(`the report is larger than ${REPORT_BYTES_MAX} bytes`);
      return { ...decodeMessage(InspectReply, reply), problem: '' };
    } catch (error) {
      const { code, details } = error as Partial<ServiceError>;
      if (code === status.UNIMPLEMENTED) return noReport('');
      if (code === status.DEADLINE_EXCEEDED) return noReport(`no response within ${TIMEOUT_MS} ms`);
      return noReport(details || messageOf(error));
    }
  }

  async #reply(request: Buffer): Promise<Buffer> {
    const refusal = this.#parts.refusalOf(decodeMessage(InspectRequest, request).hello);
    if (refusal !== undefined) throw new Error(refusal);
    const { look, events } = await this.#own();
    for (let count = events.length; ; count = Math.floor(count / 2)) {
      const reply = encodeMessage(InspectReply, { look, events: events.slice(events.length - count) });
      if (reply.length <= REPORT_BYTES_MAX || count === 0) return reply;
    }
  }
}

export function noReport(problem: string): PeerReport {
  return { look: undefined, events: [], problem };
}
