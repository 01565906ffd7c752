/** What a process asks that is about to be a member, before it has an identity to say hello with. */
import { status } from '@grpc/grpc-js';
import { AdmitReply, AdmitRequest, type Hello, PeerDefinition } from '@quorate/proto/quorate/internal/peer.js';
import type { EndpointUrl } from '../../lib/endpoint-url.js';
import type { Certificates } from '../../tls/certificates.js';
import { IGNORING_READER } from '../call/message-stream.js';
import { UNLIMITED } from '../call/partial-message.js';
import { MethodRegistry, methodPath } from '../call/registry.js';
import { decodeMessage, encodeMessage, passBytes } from '../framing/codec.js';
import { GrpcJsServer } from '../grpc-js/server.js';
import { innerConnectionsMax } from '../listener/connection-limits.js';
import { Listeners, type ListenersPorts } from '../listener/listeners.js';
import { DESCRIBE_PATH, EXCHANGE_PATH, PEER_MESSAGE_BYTES_MAX, peerClient } from './peer-client.js';
import { decodeFrame } from './peer-frames.js';

const ADMIT_PATH = methodPath(PeerDefinition, PeerDefinition.methods.admit);
const TIMEOUT_MS = 2_000;
/** A change of the members goes through the log. */
const ADMIT_TIMEOUT_MS = 10_000;
const NOTHING = Buffer.alloc(0);

/** `describe`: a DescribeReply. */
export function serveDescription(methods: MethodRegistry, describe: () => Buffer): void {
  methods.unary.set(DESCRIBE_PATH, (call) => call.respond(describe()));
}

export function serveAdmission(methods: MethodRegistry, admit: (request: AdmitRequest) => Promise<void>): void {
  methods.unary.set(ADMIT_PATH, (call) => {
    (async () => admit(decodeMessage(AdmitRequest, call.request)))().then(
      () => call.respond(encodeMessage(AdmitReply, {})),
      (error: unknown) => call.fail({ code: status.FAILED_PRECONDITION, details: String(error) }),
    );
  });
}

/** Where a member listens for the others, and the certificates to call it with. */
export interface Asked {
  readonly url: string;
  readonly certificates: Certificates | undefined;
}

/** Rejects when no member answers there. */
export function askDescription(asked: Asked): Promise<Buffer> {
  return ask(asked, DESCRIBE_PATH, NOTHING, TIMEOUT_MS);
}

/** Rejects with what the member says against it. */
export async function askAdmission(asked: Asked, request: AdmitRequest): Promise<void> {
  await ask(asked, ADMIT_PATH, encodeMessage(AdmitRequest, request), ADMIT_TIMEOUT_MS);
}

async function ask({ url, certificates }: Asked, path: string, request: Buffer, timeoutMs: number): Promise<Buffer> {
  const client = peerClient(url, certificates);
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

const NO_MEMBER_YET = { code: status.UNAVAILABLE, details: 'no member yet' };

/** Where a member without data answers, before it is a member. */
export class DescriptionDoor {
  readonly #server: GrpcJsServer;
  readonly #listeners: Listeners;

  /** `called`: a member wants to speak to this one as to a member of its cluster. It is refused. */
  constructor(
    describe: () => Buffer,
    parts: Pick<ListenersPorts, 'certificates' | 'clock' | 'logger'>,
    onHello?: (hello: Hello) => void,
  ) {
    const methods = new MethodRegistry();
    serveDescription(methods, describe);
    methods.streams.set(EXCHANGE_PATH, (stream) => ({
      ...IGNORING_READER,
      message(bytes) {
        const hello = helloIn(bytes);
        if (hello !== undefined) onHello?.(hello);
        stream.end(NO_MEMBER_YET);
      },
    }));
    const limits = { receiveBytesMax: PEER_MESSAGE_BYTES_MAX, room: UNLIMITED, streamsMax: 1_000 };
    this.#server = new GrpcJsServer({ methods, clock: parts.clock, ...limits });
    this.#listeners = new Listeners({
      ...parts,
      onConnection: (socket) => this.#server.accept(socket),
      connectionsMax: innerConnectionsMax(),
    });
  }

  /** Rejects with ListenError when an address is taken. */
  async listen(endpoints: readonly EndpointUrl[]): Promise<void> {
    await this.#listeners.listen(endpoints);
  }

  close(): void {
    this.#listeners.stopListening();
    this.#listeners.destroyConnections();
    this.#server.close();
  }
}

/** Anybody may call. */
function helloIn(bytes: Buffer): Hello | undefined {
  try {
    const { frame } = decodeFrame(bytes);
    return frame?.$case === 'hello' ? frame.value : undefined;
  } catch {
    return undefined;
  }
}
