/**
 * The in-process transport: calls the registered services with encoded messages and no connection. Embedded clients,
 * the JSON gateway and the REST API use it. Statuses and limits are the same as over the network.
 */
import type { Socket } from 'node:net';
import { status } from '@grpc/grpc-js';
import type { Clock } from '../../lib/clock.ts';
import { QuorateError } from '../../lib/quorate-error.ts';
import type { Credentials } from '../../member/auth/auth-member.ts';
import { MessageBundle } from '../framing/message-bundle.ts';
import { addressOn, credentialsIn, HERE, requiresLeader } from './credentials.ts';
import { type GrpcStatus, wireErrors, wireStatusOf } from './errors.ts';
import type { MessageStream, ServeStream, StreamReader } from './message-stream.ts';
import { MethodRegistry } from './registry.ts';
import type { CallInfo, UnaryCall } from './unary-call.ts';

/**
 * The final status of an in-process call.
 * @inline
 */
export interface LocalStatus {
  /** The name of the gRPC status code, such as `OK` or `UNAVAILABLE`. */
  readonly name: keyof typeof status;
  /** The gRPC status message. */
  readonly text: string;
  /** Always true: an in-process call always reaches the member. */
  readonly wasSent: true;
  /** Quorate's error code, as in the `quorate-code` trailer. */
  readonly quorateCode?: string | undefined;
  /** The value that caused the error and the limit that it exceeded, as in the `quorate-detail` trailer. */
  readonly quorateDetail?: string | undefined;
}

/**
 * Receives the responses of an in-process stream.
 * @inline
 */
export interface LocalStreamHandler {
  onMessage(bytes: Uint8Array): void;
  /** Called once, after the last message. */
  onEnd(status: LocalStatus): void;
  /** @internal For a simulated network: returns whether the stream was canceled because its client disconnected. */
  readonly isDisconnected?: (() => boolean) | undefined;
}

/**
 * The client side of an in-process stream.
 * @inline
 */
export interface LocalStream {
  /** Sends an encoded request. `done` is called when the service has read it. */
  send(bytes: Uint8Array, done?: () => void): void;
  /** Stops the delivery of responses until `resume`. */
  pause(): void;
  resume(): void;
  /** Half-closes the stream: the client sends no more requests, but still receives responses. */
  end(): void;
  /** Ends the stream with CANCELLED and discards the responses that were not delivered yet. */
  cancel(): void;
}

export interface LocalCallOptions {
  /** The timeout of the call. Default: none. */
  readonly timeoutMs?: number | undefined;
  readonly metadata?: LocalMetadata | undefined;
  /** For a call made on behalf of an HTTP client: its socket, which supplies the address and client certificate. */
  readonly from?: Socket | undefined;
  /** For an unsorted Range: ends the result with the key that brings its values to this size. Default: no limit. */
  readonly valueBytesMax?: number | undefined;
}

/** Calls the gRPC services of a member in the same process. `method` is a path such as `/etcdserverpb.KV/Put`. */
export interface InProcessTransport {
  /**
   * Starts a unary call and returns a cancel function. `done` is called once, asynchronously. For a call on behalf of
   * an HTTP client (`options.from`), call the cancel function even after `done`: the response counts against the memory
   * limit until then.
   */
  unary(method: string, request: Uint8Array, options: LocalCallOptions, done: LocalDone): () => void;
  /** Opens a streaming call. `from` is the socket of the HTTP client on whose behalf the call is made, if any. */
  stream(method: string, metadata: LocalMetadata, handler: LocalStreamHandler, from?: Socket): LocalStream;
}

type LocalMetadata = Readonly<Record<string, string>>;
type LocalDone = (status: LocalStatus, response: Uint8Array | undefined) => void;

const OK: LocalStatus = { name: 'OK', text: '', wasSent: true };
const CANCELED: GrpcStatus = { code: status.CANCELLED, details: 'the client canceled the call' };
/** `write` reports backpressure when this many writes, or this many bytes, are queued for the client. */
const QUEUED_WRITES_MAX = 16;
const QUEUED_BYTES_MAX = 256 * 1024;

export class InProcessServer implements InProcessTransport {
  readonly methods: MethodRegistry;
  readonly #clock: Clock;
  readonly #open = new Set<InProcessStream>();
  #isDraining = false;

  constructor(clock: Clock, methods = new MethodRegistry()) {
    this.#clock = clock;
    this.methods = methods;
  }

  unary(method: string, request: Uint8Array, options: LocalCallOptions, done: LocalDone): () => void {
    const { timeoutMs } = options;
    const deadline = timeoutMs === undefined ? undefined : this.#clock.now() + timeoutMs;
    const call = new InProcessCall(bufferOf(request), options, deadline, (end, response) => {
      this.#clock.defer(() => done(end, response));
    });
    this.#clock.defer(() => {
      const serve = this.methods.unary.get(method);
      if (serve === undefined || this.#isDraining) call.fail(this.#unavailable(method));
      else serve(call);
    });
    return () => call.fail(CANCELED);
  }

  stream(method: string, metadata: LocalMetadata, handler: LocalStreamHandler, from?: Socket): LocalStream {
    const stream: InProcessStream = new InProcessStream(metadata, from, this.#clock, {
      onMessage: (bytes) => handler.onMessage(bytes),
      isDisconnected: handler.isDisconnected,
      onEnd: (end) => {
        this.#open.delete(stream);
        handler.onEnd(end);
      },
    });
    this.#open.add(stream);
    this.#clock.defer(() => {
      const serve = this.methods.streams.get(method);
      if (serve === undefined || this.#isDraining) stream.close(this.#unavailable(method));
      else stream.start(serve);
    });
    return stream.client;
  }

  /** Fails new calls with STOPPED. Calls in flight continue. */
  drain(): void {
    this.#isDraining = true;
  }

  /** Fails new calls and all open streams with STOPPED. */
  close(): void {
    this.#isDraining = true;
    for (const stream of this.#open) stream.close(wireStatusOf(new QuorateError('STOPPED')));
  }

  #unavailable(method: string): GrpcStatus {
    return wireStatusOf(this.#isDraining ? new QuorateError('STOPPED') : new QuorateError('UNIMPLEMENTED', method));
  }
}

class InProcessCall implements UnaryCall {
  request: Buffer;
  readonly credentials: Credentials;
  readonly requiresLeader: boolean;
  readonly deadline: number | undefined;
  readonly valueBytesMax: number | undefined;
  readonly #onClosed: (() => void)[] = [];
  /** True if the caller forwards the response to a socket. The call then stays open until the caller cancels it. */
  readonly #isForwarded: boolean;
  /** The callback for the call's result. Cleared when it is called, so that it runs only once. */
  #done: LocalDone | undefined;
  isClosed = false;

  constructor(request: Buffer, options: LocalCallOptions, deadline: number | undefined, done: LocalDone) {
    const info = localCallInfo(options.metadata ?? {}, options.from);
    this.request = request;
    this.credentials = info.credentials;
    this.requiresLeader = info.requiresLeader;
    this.deadline = deadline;
    this.valueBytesMax = options.valueBytesMax;
    this.#isForwarded = options.from !== undefined;
    this.#done = done;
  }

  onClosed(listener: () => void): void {
    this.#onClosed.push(listener);
  }

  respond(message: Buffer): void {
    this.#report(OK, message);
    if (!this.#isForwarded) this.#close();
  }

  fail(failure: GrpcStatus): void {
    this.#report(localStatus(failure), undefined);
    this.#close();
  }

  #report(end: LocalStatus, response: Buffer | undefined): void {
    this.#done?.(end, response);
    this.#done = undefined;
  }

  #close(): void {
    if (this.isClosed) return;
    this.isClosed = true;
    for (const listener of this.#onClosed) listener();
  }
}

/** An in-process streaming call. Messages are queued and delivered later, so neither side is called reentrantly. */
class InProcessStream implements MessageStream {
  readonly credentials: Credentials;
  readonly requiresLeader: boolean;
  readonly client: LocalStream;
  readonly isDisconnected: MessageStream['isDisconnected'];
  readonly #clock: Clock;
  readonly #from: Socket | undefined;
  readonly #handler: LocalStreamHandler;
  /** The client's messages and half-close, as callbacks that are queued while the service has paused reading. */
  readonly #requests: ((reader: StreamReader) => void)[] = [];
  readonly #responses: (Buffer | MessageBundle)[] = [];
  #reader: StreamReader | undefined;
  #queuedBytes = 0;
  #resumes = 0;
  #isPaused = false;
  #isClientPaused = false;
  #isBlocked = false;
  #isFlushScheduled = false;
  /** Set by `end`. The stream closes with this status once the client has received the queued responses. */
  #ending: { readonly failure: GrpcStatus | undefined } | undefined;
  #isClosed = false;

  constructor(metadata: LocalMetadata, from: Socket | undefined, clock: Clock, handler: LocalStreamHandler) {
    const info = localCallInfo(metadata, from);
    this.#from = from;
    this.credentials = info.credentials;
    this.requiresLeader = info.requiresLeader;
    this.#clock = clock;
    this.#handler = handler;
    this.isDisconnected = handler.isDisconnected;
    this.client = {
      send: (bytes, done) =>
        this.#enqueue((reader) => {
          reader.message(bufferOf(bytes));
          done?.();
        }),
      end: () => this.#enqueue((reader) => reader.halfClosed()),
      pause: () => {
        this.#isClientPaused = true;
      },
      resume: () => {
        this.#resumes += 1;
        this.#isClientPaused = false;
        this.#scheduleFlush();
      },
      cancel: () => this.close(CANCELED),
    };
  }

  start(serve: ServeStream): void {
    if (!this.#isClosed) this.#reader = serve(this);
  }

  write(message: Buffer | MessageBundle): boolean {
    if (!this.#isOpen) return true;
    this.#responses.push(message);
    this.#queuedBytes += message.byteLength;
    this.#isBlocked ||= this.#responses.length >= QUEUED_WRITES_MAX || this.#queuedBytes >= QUEUED_BYTES_MAX;
    this.#scheduleFlush();
    return !this.#isBlocked;
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    if (this.#requests.length > 0) this.#clock.defer(() => this.#deliverRequests());
  }

  end(failure?: GrpcStatus): void {
    this.#ending ??= { failure };
    this.#scheduleFlush();
  }

  reset(): void {
    this.#responses.length = 0;
    this.close(wireStatusOf(new QuorateError('TIMEOUT', 'the client did not read its responses')));
    // For an HTTP/2 request, this destroys only the request's stream.
    this.#from?.destroy();
  }

  readProgress(): number {
    return this.#resumes;
  }

  /** Closes both sides at once, without delivering queued messages. */
  close(failure: GrpcStatus | undefined): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#clock.defer(() => {
      this.#reader?.closed();
      this.#handler.onEnd(failure === undefined ? OK : localStatus(failure));
    });
  }

  get #isOpen(): boolean {
    return !this.#isClosed && this.#ending === undefined;
  }

  #enqueue(deliver: (reader: StreamReader) => void): void {
    this.#clock.defer(() => {
      if (this.#isOpen) this.#requests.push(deliver);
      this.#deliverRequests();
    });
  }

  #deliverRequests(): void {
    while (this.#reader !== undefined && this.#isOpen && !this.#isPaused && this.#requests.length > 0)
      this.#requests.shift()?.(this.#reader);
  }

  #scheduleFlush(): void {
    if (this.#isFlushScheduled) return;
    this.#isFlushScheduled = true;
    this.#clock.defer(() => {
      this.#isFlushScheduled = false;
      this.#flush();
    });
  }

  #flush(): void {
    while (!this.#isClosed && !this.#isClientPaused) {
      const next = this.#responses.shift();
      if (next === undefined) break;
      this.#queuedBytes -= next.byteLength;
      for (const bytes of next instanceof MessageBundle ? next.messages() : [next]) this.#handler.onMessage(bytes);
    }
    if (this.#isClosed || this.#responses.length > 0) return;
    if (this.#ending !== undefined) this.close(this.#ending.failure);
    // A paused client still holds the last response, which stays counted until `drained`.
    else if (this.#isBlocked && !this.#isClientPaused) {
      this.#isBlocked = false;
      this.#reader?.drained();
    }
  }
}

/** Converts a gRPC status to the form that in-process clients receive. */
export function localStatus({ code, details, quorateCode, quorateDetail }: GrpcStatus): LocalStatus {
  return { name: status[code] as LocalStatus['name'], text: details, wasSent: true, quorateCode, quorateDetail };
}

/** Returns the status with which a call would report `error`. */
export function localStatusOf(error: QuorateError): LocalStatus {
  return localStatus(wireStatusOf(error));
}

/** Recovers the status from a watch's `cancel_reason`, which is only text, sometimes in Go's `rpc error:` format. */
export function statusFromCancelReason(reason: string): Pick<LocalStatus, 'name' | 'text' | 'quorateCode'> {
  const text = reason.replace(/^rpc error: code = \w+ desc = /, '');
  const [quorateCode, error] = Object.entries(wireErrors).find(([, known]) => known.text === text) ?? [];
  return { name: status[error?.status ?? status.UNKNOWN] as LocalStatus['name'], text, quorateCode };
}

export function localCallInfo(given: LocalMetadata, from: Socket | undefined): CallInfo {
  const metadata = Object.fromEntries(Object.entries(given).map(([name, value]) => [name.toLowerCase(), value]));
  const credentials = credentialsIn(metadata, from, from === undefined ? HERE : addressOn(from));
  return { credentials, requiresLeader: requiresLeader(metadata) };
}

function bufferOf(bytes: Uint8Array): Buffer {
  return Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}
