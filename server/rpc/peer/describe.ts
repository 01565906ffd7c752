/** The peer RPCs that a process calls before it has a member ID: Describe to inspect a cluster, Admit to join it. */
import { status } from '@grpc/grpc-js';
import {
  AdmitReply,
  AdmitRequest,
  DescribeRequest,
  type Hello,
  PeerDefinition,
} from '../../../proto/gen/quorate/internal/peer.ts';
import type { EndpointUrl } from '../../lib/endpoint-url.ts';
import { IGNORING_READER } from '../call/message-stream.ts';
import { UNLIMITED } from '../call/partial-message.ts';
import { MethodRegistry, methodPath } from '../call/registry.ts';
import { decodeMessage, encodeMessage, passBytes } from '../framing/codec.ts';
import { GrpcJsServer } from '../grpc-js/server.ts';
import { Listeners, type ListenersDeps } from '../listener/listeners.ts';
import { DESCRIBE_PATH, EXCHANGE_PATH, PEER_MESSAGE_BYTES_MAX, peerClient, type PeerTarget } from './peer-client.ts';
import { helloIn } from './peer-frames.ts';

const ADMIT_PATH = methodPath(PeerDefinition, PeerDefinition.methods.admit);
const TIMEOUT_MS = 2_000;
/** The timeout of a request to join the cluster. It is long because the membership change must be committed. */
const ADMIT_TIMEOUT_MS = 10_000;

/** Returns an encoded DescribeReply, or the reason why the caller gets none. */
type Describe = (request: DescribeRequest) => Buffer | string;

export function serveDescription(methods: MethodRegistry, describe: Describe): void {
  methods.unary.set(DESCRIBE_PATH, (call) => {
    let request: DescribeRequest;
    try {
      request = decodeMessage(DescribeRequest, call.request);
    } catch (error: unknown) {
      return call.fail({ code: status.INVALID_ARGUMENT, details: String(error) });
    }
    const reply = describe(request);
    return typeof reply === 'string' ? call.fail({ code: status.UNAVAILABLE, details: reply }) : call.respond(reply);
  });
}

export function serveAdmission(methods: MethodRegistry, admit: (request: AdmitRequest) => Promise<void>): void {
  methods.unary.set(ADMIT_PATH, (call) => {
    (async () => admit(decodeMessage(AdmitRequest, call.request)))().then(
      () => call.respond(encodeMessage(AdmitReply, {})),
      (error: unknown) => call.fail({ code: status.FAILED_PRECONDITION, details: String(error) }),
    );
  });
}

/** Fetches a member's encoded DescribeReply. Rejects if the member does not respond. */
export function fetchDescription(target: PeerTarget, hasPendingRestore = false): Promise<Buffer> {
  return callPeer(target, DESCRIBE_PATH, encodeMessage(DescribeRequest, { hasPendingRestore }), TIMEOUT_MS);
}

/** Requests that a member add this process to its cluster. Rejects with the member's reason if it refuses. */
export async function requestAdmission(target: PeerTarget, request: AdmitRequest): Promise<void> {
  await callPeer(target, ADMIT_PATH, encodeMessage(AdmitRequest, request), ADMIT_TIMEOUT_MS);
}

/** Makes one unary call on a new connection. Rejects with the gRPC error if the call fails. */
export async function callPeer(target: PeerTarget, path: string, request: Buffer, timeoutMs: number): Promise<Buffer> {
  const client = peerClient(target);
  try {
    return await new Promise((resolve, reject) => {
      const options = { deadline: Date.now() + timeoutMs };
      client.makeUnaryRequest(path, passBytes, passBytes, request, options, (error, bytes?: Buffer) => {
        if (error !== null || bytes === undefined) reject(error ?? new Error('no reply'));
        else resolve(bytes);
      });
    });
  } finally {
    client.close();
  }
}

/** Serves the peer port during bootstrap, while this process has no data and is not a member. Always uses grpc-js. */
export class BootstrapPeerServer {
  readonly #server: GrpcJsServer;
  readonly #listeners: Listeners;

  /** `onHello` is called when a member opens a Raft stream to this process. It then fails with `refusal`. */
  constructor(
    describe: Describe,
    deps: Pick<ListenersDeps, 'certificates' | 'clock' | 'logger'>,
    onHello?: (hello: Hello) => void,
    refusal = 'no member yet',
  ) {
    const methods = new MethodRegistry();
    serveDescription(methods, describe);
    methods.streams.set(EXCHANGE_PATH, (stream) => ({
      ...IGNORING_READER,
      message(bytes) {
        const hello = helloOrNothing(bytes);
        if (hello !== undefined) onHello?.(hello);
        stream.end({ code: status.UNAVAILABLE, details: refusal });
      },
    }));
    const limits = { receiveBytesMax: PEER_MESSAGE_BYTES_MAX, budget: UNLIMITED, streamsMax: 1_000 };
    this.#server = new GrpcJsServer({ methods, clock: deps.clock, ...limits });
    this.#listeners = new Listeners({
      ...deps,
      onConnection: (socket) => this.#server.accept(socket),
      isPeerPort: true,
    });
  }

  /** Rejects with ListenError if an address cannot be bound. */
  async listen(endpoints: readonly EndpointUrl[]): Promise<void> {
    await this.#listeners.listen(endpoints);
  }

  close(): void {
    this.#listeners.stopListening();
    this.#listeners.destroyConnections();
    this.#server.close();
  }
}

/** Like `helloIn`, but returns undefined for malformed input too, since any program can connect to the port. */
function helloOrNothing(bytes: Buffer): Hello | undefined {
  try {
    return helloIn(bytes);
  } catch {
    return undefined;
  }
}
