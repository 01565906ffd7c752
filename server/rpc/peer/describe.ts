/** What a process asks that is about to be a member, before it has an identity to say hello with. */
import {
  type sendUnaryData,
  Server,
  type ServerDuplexStream,
  type ServerUnaryCall,
  type ServiceError,
  status,
} from '@grpc/grpc-js';
import { AdmitReply, AdmitRequest, type Hello, PeerDefinition } from '@quorate/proto/quorate/internal/peer.js';
import type { EndpointUrl } from '../../lib/endpoint-url.js';
import type { Certificates } from '../../tls/certificates.js';
import { decodeMessage, encodeMessage } from '../framing/codec.js';
import { listenersOf, type ServedBy } from '../grpc-js/server-listeners.js';
import type { Listeners } from '../listener/listeners.js';
import { peerClient } from './peer-client.js';
import { decodeFrame } from './peer-frames.js';
import { EXCHANGE_PATH, PEER_CHANNEL_OPTIONS, passThrough } from './peer-link.js';

const DESCRIBE_PATH = `/${PeerDefinition.fullName}/${PeerDefinition.methods.describe.name}`;
const ADMIT_PATH = `/${PeerDefinition.fullName}/${PeerDefinition.methods.admit.name}`;
const TIMEOUT_MS = 2_000;
/** A change of the members goes through the log. */
const ADMIT_TIMEOUT_MS = 10_000;
const NOTHING = Buffer.alloc(0);

/** `describe`: a DescribeReply. */
export function serveDescription(server: Server, describe: () => Buffer): void {
  const answer = (_: unknown, reply: sendUnaryData<Buffer>): void => reply(null, describe());
  server.register(DESCRIBE_PATH, answer, passThrough, passThrough, 'unary');
}

export function serveAdmission(server: Server, admit: (request: AdmitRequest) => Promise<void>): void {
  const answer = ({ request }: ServerUnaryCall<Buffer, Buffer>, reply: sendUnaryData<Buffer>): void => {
    const admitted = (async () => admit(decodeMessage(AdmitRequest, request)))();
    admitted.then(
      () => reply(null, encodeMessage(AdmitReply, {})),
      (error: unknown) => reply({ code: status.FAILED_PRECONDITION, details: String(error) }),
    );
  };
  server.register(ADMIT_PATH, answer, passThrough, passThrough, 'unary');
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
      client.makeUnaryRequest(path, passThrough, passThrough, request, options, (error, bytes?: Buffer) => {
        if (error !== null || bytes === undefined) reject(error ?? new Error('no reply'));
        else resolve(bytes);
      });
    });
  } finally {
    client.close();
  }
}

const NO_MEMBER_YET: Partial<ServiceError> = { code: status.UNAVAILABLE, details: 'no member yet' };

/** Where a member without data answers, before it is a member. */
export class DescriptionDoor {
  readonly #server = new Server(PEER_CHANNEL_OPTIONS);
  readonly #listeners: Listeners;

  /** `called`: a member wants to speak to this one as to a member of its cluster. It is refused. */
  constructor(describe: () => Buffer, parts: ServedBy, called: (hello: Hello) => void = () => undefined) {
    serveDescription(this.#server, describe);
    const refuse = (call: ServerDuplexStream<Buffer, Buffer>): void => {
      call.once('data', (bytes: Buffer) => {
        const hello = helloIn(bytes);
        if (hello !== undefined) called(hello);
        call.emit('error', NO_MEMBER_YET);
      });
    };
    this.#server.register(EXCHANGE_PATH, refuse, passThrough, passThrough, 'bidi');
    this.#listeners = listenersOf(this.#server, parts);
  }

  /** Rejects with ListenError when an address is taken. */
  async listen(endpoints: readonly EndpointUrl[]): Promise<void> {
    await this.#listeners.listen(endpoints);
  }

  close(): void {
    this.#listeners.stopListening();
    this.#listeners.destroyConnections();
    this.#server.forceShutdown();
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
