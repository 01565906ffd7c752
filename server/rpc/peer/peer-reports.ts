/** Peer RPCs outside Raft: Inspect for Diagnosis.Collect, and Delegate for the console and for auth tokens. */
import { type ServiceError, status } from '@grpc/grpc-js';
import {
  DelegateReply,
  DelegateRequest,
  type Hello,
  InspectReply,
  InspectRequest,
  PeerDefinition,
} from '../../../proto/gen/quorate/internal/peer.ts';
import { messageOf } from '../../lib/quorate-error.ts';
import { type MethodRegistry, methodPath } from '../call/registry.ts';
import { decodeMessage, encodeMessage } from '../framing/codec.ts';
import type { PeerRoute } from './address-hints.ts';
import { callPeer } from './describe.ts';
import type { PeerTarget } from './peer-client.ts';
import { hello, type PeerIdentity } from './peer-frames.ts';

const INSPECT_PATH = methodPath(PeerDefinition, PeerDefinition.methods.inspect);
const DELEGATE_PATH = methodPath(PeerDefinition, PeerDefinition.methods.delegate);
/** Longer than the time in which a leadership transfer normally succeeds or fails. */
const TRANSFER_TIMEOUT_MS = 10_000;
/** Shorter than the 2 seconds after which the SDK retries a read on another member. */
const TIMEOUT_MS = 1_500;
/** The maximum size of one member's report. A member omits its oldest events to stay below it. */
const REPORT_BYTES_MAX = 512 * 1024;

/** A peer's diagnosis. `problem` is empty if the peer responded. */
export interface PeerReport extends InspectReply {
  readonly problem: string;
}

export type DelegatedTask = Omit<DelegateRequest, 'hello'>;

export interface PeerReportsDeps {
  readonly identity: PeerIdentity;
  /** Returns the reason for denying the sender of `hello`, or undefined if it is a member. */
  readonly refusalOf: (hello: Hello | undefined) => string | undefined;
  /** Returns the target at which a peer is connected, or the reason why it is not. */
  readonly targetOf: (peer: bigint) => (PeerTarget & PeerRoute) | string;
}

export class PeerReports {
  readonly #deps: PeerReportsDeps;
  readonly #pending = new Map<bigint, Promise<PeerReport>>();
  #own: () => Promise<InspectReply> = starting;
  #perform: (task: DelegatedTask) => Promise<DelegateReply> = starting;

  constructor(methods: MethodRegistry, deps: PeerReportsDeps) {
    this.#deps = deps;
    const serve = (path: string, reply: (request: Buffer) => Promise<Buffer>): void => {
      methods.unary.set(path, (call) => {
        reply(call.request).then(
          (response) => call.respond(response),
          (error: unknown) => call.fail({ code: status.FAILED_PRECONDITION, details: messageOf(error) }),
        );
      });
    };
    serve(INSPECT_PATH, (request) => this.#reply(request));
    serve(DELEGATE_PATH, async (request) => {
      const { hello: greeting, ...task } = decodeMessage(DelegateRequest, request);
      this.#assertMember(greeting);
      return encodeMessage(DelegateReply, await this.#perform(task));
    });
  }

  /** Sets the function that performs the tasks that peers delegate to this member. */
  acceptTasks(perform: (task: DelegatedTask) => Promise<DelegateReply>): void {
    this.#perform = perform;
  }

  /** Has a peer perform a task. Rejects with an Error that names the reason. */
  async delegate(peer: bigint, task: Partial<DelegatedTask>): Promise<DelegateReply> {
    const target = this.#deps.targetOf(peer);
    if (typeof target === 'string') throw new Error(target);
    const greeting = hello(this.#deps.identity, peer, 'inspect', target.directoryId);
    const request = encodeMessage(DelegateRequest, DelegateRequest.create({ ...task, hello: greeting }));
    const timeoutMs = (task.transferTo ?? 0n) === 0n ? TIMEOUT_MS : TRANSFER_TIMEOUT_MS;
    const reply = await callPeer(target, DELEGATE_PATH, request, timeoutMs).catch((error: Partial<ServiceError>) => {
      throw new Error(error.details || messageOf(error));
    });
    return decodeMessage(DelegateReply, reply);
  }

  /** Sets the source of the report that this member sends to its peers. */
  provide(own: () => Promise<InspectReply>): void {
    this.#own = own;
  }

  /** Fetches a peer's report. Never rejects. Concurrent calls share one request, so clients cannot flood a peer. */
  fetch(peer: bigint): Promise<PeerReport> {
    return this.#pending.getOrInsertComputed(peer, () => this.#request(peer).finally(() => this.#pending.delete(peer)));
  }

  async #request(peer: bigint): Promise<PeerReport> {
    const target = this.#deps.targetOf(peer);
    if (typeof target === 'string') return noReport(target);
    const greeting = hello(this.#deps.identity, peer, 'inspect', target.directoryId);
    const request = encodeMessage(InspectRequest, { hello: greeting });
    try {
      const reply = await callPeer(target, INSPECT_PATH, request, TIMEOUT_MS);
      if (reply.length > REPORT_BYTES_MAX) return noReport(`the report is larger than ${REPORT_BYTES_MAX} bytes`);
      return { ...decodeMessage(InspectReply, reply), problem: '' };
    } catch (error) {
      const { code, details } = error as Partial<ServiceError>;
      if (code === status.DEADLINE_EXCEEDED) return noReport(`no response within ${TIMEOUT_MS} ms`);
      return noReport(details || messageOf(error));
    }
  }

  #assertMember(greeting: Hello | undefined): void {
    const refusal = this.#deps.refusalOf(greeting);
    if (refusal !== undefined) throw new Error(refusal);
  }

  async #reply(request: Buffer): Promise<Buffer> {
    this.#assertMember(decodeMessage(InspectRequest, request).hello);
    const { look, events } = await this.#own();
    for (let count = events.length; ; count = Math.floor(count / 2)) {
      const reply = encodeMessage(InspectReply, { look, events: events.slice(events.length - count) });
      if (reply.length <= REPORT_BYTES_MAX || count === 0) return reply;
    }
  }
}

function starting(): Promise<never> {
  return Promise.reject(new Error('this member is starting'));
}

export function noReport(problem: string): PeerReport {
  return { look: undefined, events: [], problem };
}
