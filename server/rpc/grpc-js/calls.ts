/** Implements UnaryCall and MessageStream on the call objects of grpc-js. */
import {
  Metadata,
  type Server,
  type ServerDuplexStream,
  type ServerUnaryCall,
  type StatusObject,
  type sendUnaryData,
} from '@grpc/grpc-js';
import type { Clock } from '../../lib/clock.ts';
import type { Credentials } from '../../member/auth/auth-member.ts';
import { commonName, credentialsIn, requiresLeader } from '../call/credentials.ts';
import { errorTrailers, type GrpcStatus } from '../call/errors.ts';
import type { MessageStream, ServeStream, StreamReader } from '../call/message-stream.ts';
import type { MethodRegistry } from '../call/registry.ts';
import type { CallInfo, UnaryCall } from '../call/unary-call.ts';
import { passBytes } from '../framing/codec.ts';
import { MessageBundle, serializeBundle } from '../framing/message-bundle.ts';
import { watchDisconnect } from './disconnect.ts';

type LibraryCall = ServerUnaryCall<Buffer, Buffer>;
type LibraryStream = ServerDuplexStream<Buffer, Buffer | MessageBundle>;

/** `write` reports backpressure when this many bytes are unsent. grpc-js itself only counts messages. */
const UNSENT_BYTES_MAX = 256 * 1024;

/** Registers every method with grpc-js. Messages pass through as bytes: the services do their own decoding. */
export function registerMethods(server: Server, methods: MethodRegistry, clock: Clock): void {
  for (const [path, serve] of methods.unary) {
    const handler = (call: LibraryCall, callback: sendUnaryData<Buffer>): void =>
      serve(unaryCall(call, callback, clock));
    server.register(path, handler, passBytes, passBytes, 'unary');
  }
  const serialize = (message: Buffer | MessageBundle): Buffer =>
    message instanceof MessageBundle ? serializeBundle(message) : message;
  // The three kinds of streaming method look the same on the wire, so all are registered as bidirectional.
  for (const [path, serve] of methods.streams)
    server.register(path, (call: LibraryStream) => new GrpcJsStream(call).start(serve), serialize, passBytes, 'bidi');
}

export function callInfoOf(call: Pick<LibraryCall, 'metadata' | 'getPeer' | 'getAuthContext'>): CallInfo {
  const metadata = call.metadata.getMap();
  const credentials = {
    // The address is read now because grpc-js reports "unknown" once the call has ended.
    ...credentialsIn(metadata, undefined, call.getPeer()),
    certificateName: () => commonName(call.getAuthContext().sslPeerCertificate),
  };
  return { credentials, requiresLeader: requiresLeader(metadata) };
}

function unaryCall(call: LibraryCall, callback: sendUnaryData<Buffer>, clock: Clock): UnaryCall {
  const wallDeadline = Number(call.getDeadline());
  return {
    ...callInfoOf(call),
    request: call.request,
    // grpc-js uses the wall clock. The remaining time is converted to the monotonic clock once, now.
    deadline: wallDeadline === Infinity ? undefined : clock.now() + wallDeadline - Date.now(),
    get isClosed() {
      return call.cancelled;
    },
    // grpc-js emits 'cancelled' whenever the stream closes, also after a response.
    onClosed: (listener) => void call.on('cancelled', listener),
    respond: (message) => callback(null, message),
    fail: (failure) => callback(statusObject(failure)),
  };
}

class GrpcJsStream implements MessageStream {
  readonly credentials: Credentials;
  readonly requiresLeader: boolean;
  readonly isDisconnected: () => boolean;
  readonly #call: LibraryStream;
  #reader: StreamReader | undefined;
  #unsentBytes = 0;
  #isBlocked = false;
  #isEnded = false;

  constructor(call: LibraryStream) {
    const info = callInfoOf(call);
    this.credentials = info.credentials;
    this.requiresLeader = info.requiresLeader;
    this.isDisconnected = watchDisconnect(call);
    this.#call = call;
  }

  start(serve: ServeStream): void {
    const reader = serve(this);
    this.#reader = reader;
    this.#call.on('data', (bytes: Buffer) => this.#isEnded || reader.message(bytes));
    this.#call.on('end', () => this.#isEnded || reader.halfClosed());
    // grpc-js emits 'cancelled' whenever the stream closes, also after `end`.
    this.#call.once('cancelled', () => {
      this.#isEnded = true;
      reader.closed();
    });
  }

  write(message: Buffer | MessageBundle): boolean {
    if (this.#isEnded) return true;
    const bytes = message.byteLength;
    this.#unsentBytes += bytes;
    const hasRoom = this.#call.write(message, () => this.#sent(bytes));
    this.#isBlocked ||= !hasRoom || this.#unsentBytes >= UNSENT_BYTES_MAX;
    return !this.#isBlocked;
  }

  pause(): void {
    this.#call.pause();
  }

  resume(): void {
    this.#call.resume();
  }

  end(failure?: GrpcStatus): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    if (failure === undefined) this.#call.end();
    else this.#call.emit('error', statusObject(failure));
  }

  #sent(bytes: number): void {
    this.#unsentBytes -= bytes;
    if (!this.#isBlocked || this.#isEnded || this.#call.writableLength > 0) return;
    this.#isBlocked = false;
    this.#reader?.drained();
  }
}

function statusObject(failure: GrpcStatus): StatusObject {
  const metadata = new Metadata();
  for (const [name, value] of Object.entries(errorTrailers(failure))) metadata.set(name, value);
  return { code: failure.code, details: failure.details, metadata };
}
