/**
 * A Connection to one member over grpc-js. A unary call is only passed to grpc-js once the channel is ready, so that
 * the client knows for certain, without parsing error texts, when a request was never sent.
 */
import { type ClientDuplexStream, connectivityState, Metadata as GrpcMetadata, type StatusObject } from '@grpc/grpc-js';
import { type ChannelSettings, DIAL_TIMEOUT_MS, GrpcChannel } from './grpc-channel.js';
import type { CallStatus, Connection, Metadata, Stream, StreamHandler, UnaryDone, UnaryOptions } from './transport.js';

const identity = (bytes: Uint8Array): Buffer =>
  Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
const asReceived = (bytes: Buffer): Buffer => bytes;
const ignore = (): void => undefined;
const EMPTY = Buffer.alloc(0);
/** An RPC without side effects, which is only called to obtain the reason for a connection failure. */
const HARMLESS_METHOD = '/grpc.health.v1.Health/Check';

const notSent = (name: CallStatus['name'], text: string): CallStatus => ({ name, text, wasSent: false });
const GIVEN_UP: CallStatus = { name: 'CANCELLED', text: 'given up', wasSent: true };

export class GrpcConnection implements Connection {
  readonly #settings: ChannelSettings;
  readonly #nextOffset: () => number;
  readonly #calls = new OpenCalls();
  /** The current channel, created by the first call. */
  #channel: GrpcChannel | undefined;
  #isClosed = false;

  constructor(settings: ChannelSettings, nextOffset = (): number => 0) {
    this.#nextOffset = nextOffset;
    this.#settings = settings;
  }

  get bytesReceived(): number {
    return this.#channel?.bytesReceived ?? 0;
  }

  get isResolving(): boolean {
    return this.phase === 'resolving';
  }

  get phase(): Connection['phase'] {
    return this.#channel?.phase ?? 'connecting';
  }

  unary(method: string, request: Uint8Array, options: UnaryOptions, done: UnaryDone): () => void {
    const deadline = Date.now() + options.timeoutMs;
    let leaveCall: (() => void) | undefined;
    let isCanceled = false;
    let isOver = false;
    const end: UnaryDone = (status, response) => {
      if (isOver) return;
      isOver = true;
      done(status, response);
    };
    this.#whenReady(deadline, (failure) => {
      if (isCanceled) return;
      if (failure === undefined) leaveCall = this.#send(method, request, deadline, options.metadata, end);
      else end(failure, undefined);
    });
    return () => {
      isCanceled = true;
      leaveCall?.();
      const status = leaveCall === undefined ? notSent('CANCELLED', 'given up') : GIVEN_UP;
      queueMicrotask(() => end(status, undefined));
    };
  }

  stream(method: string, metadata: Metadata, handler: StreamHandler): Stream {
    if (this.#isClosed) {
      queueMicrotask(() => handler.onEnd(notSent('UNAVAILABLE', 'the connection is closed')));
      return { send: ignore, pause: ignore, resume: ignore, cancel: ignore };
    }
    const channel = this.#usableChannel();
    const call = channel.client.makeBidiStreamRequest<Uint8Array, Uint8Array>(
      method,
      identity,
      asReceived,
      grpcMetadata(metadata),
    );
    return new GrpcStream(call, channel, this.#calls, handler);
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#channel?.close();
    this.#calls.reset();
  }

  /** Returns the channel, creating one if there is none or it has closed itself. A new one resolves the name again. */
  #usableChannel(): GrpcChannel {
    this.#channel?.closeIfSpent();
    if (this.#channel === undefined || this.#channel.closeReason !== undefined) {
      this.#channel = new GrpcChannel(this.#settings, this.#nextOffset());
    }
    return this.#channel;
  }

  /** Starts a unary call, and returns a function that abandons it. */
  #send(
    method: string,
    request: Uint8Array,
    deadline: number,
    metadata: Metadata | undefined,
    done: UnaryDone,
  ): () => void {
    const channel = this.#usableChannel();
    const call = channel.client.makeUnaryRequest<Uint8Array, Uint8Array>(
      method,
      identity,
      asReceived,
      request,
      grpcMetadata(metadata),
      { deadline },
      (error, response) => {
        if (error !== null) done(channel.statusOf(error, true), undefined);
        else done({ name: 'OK', text: '', wasSent: true }, response);
      },
    );
    this.#calls.add(call);
    return () => this.#calls.leave(call);
  }

  /** Calls back asynchronously: with undefined once the channel is ready, or with the status of the failure. */
  #whenReady(deadline: number, callback: (failure: CallStatus | undefined) => void): void {
    let channel: GrpcChannel | undefined;
    let waitUntil = deadline;
    const check = (isLate: boolean): void => {
      if (this.#isClosed) return callback(notSent('UNAVAILABLE', 'the connection is closed'));
      channel ??= this.#usableChannel();
      if (channel.closeReason !== undefined) return callback(notSent('UNAVAILABLE', channel.closeReason));
      const state = channel.client.getChannel().getConnectivityState(true);
      if (state === connectivityState.READY) return callback(undefined);
      if (state === connectivityState.TRANSIENT_FAILURE) return this.#explainFailure(channel, deadline, callback);
      if (isLate && waitUntil === deadline) return callback(notSent('DEADLINE_EXCEEDED', 'no connection in time'));
      // The handshake continues, but the call may try another member.
      if (isLate && channel.phase === 'handshaking')
        return callback(notSent('UNAVAILABLE', `no answer within ${DIAL_TIMEOUT_MS} ms (handshake)`));
      waitUntil = Math.min(deadline, Date.now() + DIAL_TIMEOUT_MS);
      channel.client.getChannel().watchConnectivityState(state, waitUntil, (error) => check(error !== undefined));
    };
    queueMicrotask(() => check(false));
  }

  /** Gets the reason for a connection failure by making a call, because grpc-js only reports it in a call's status. */
  #explainFailure(channel: GrpcChannel, deadline: number, callback: (failure: CallStatus) => void): void {
    channel.client.makeUnaryRequest(HARMLESS_METHOD, identity, asReceived, EMPTY, { deadline }, (error) => {
      callback(notSent('UNAVAILABLE', error === null ? 'no connection' : channel.statusOf(error, false).text));
    });
  }
}

class GrpcStream implements Stream {
  readonly #call: ClientDuplexStream<Uint8Array, Uint8Array>;
  readonly #calls: OpenCalls;
  readonly #handler: StreamHandler;
  #hasEnded = false;
  #isCanceled = false;

  constructor(
    call: ClientDuplexStream<Uint8Array, Uint8Array>,
    channel: GrpcChannel,
    calls: OpenCalls,
    handler: StreamHandler,
  ) {
    this.#call = call;
    this.#calls = calls;
    this.#handler = handler;
    calls.add(call);
    call.on('data', (bytes: Uint8Array) => {
      if (!this.#hasEnded) handler.onMessage(bytes);
    });
    // The 'status' event reports the same failure, but an 'error' event without a listener would crash the process.
    call.on('error', ignore);
    call.on('status', (status: StatusObject) => {
      const end = channel.statusOf(status, true);
      // grpc-js reports the status while a paused call still buffers up to 16 messages. Each `read` emits one as 'data'.
      while (end.name === 'OK' && call.readableLength > 0) call.read();
      this.#end(end);
    });
  }

  send(bytes: Uint8Array, done?: () => void): void {
    if (this.#hasEnded || this.#call.writableEnded) return;
    this.#call.write(bytes, (error?: Error | null) => {
      if (done !== undefined && (error === undefined || error === null) && !this.#hasEnded) done();
    });
  }

  finish(): void {
    if (!this.#hasEnded) this.#call.end();
  }

  pause(): void {
    this.#call.pause();
  }

  resume(): void {
    this.#call.resume();
  }

  /**
   * Half-closes the stream so that the member ends it without a stream reset, and discards the remaining messages. A
   * stream that is already half-closed is reset, because nothing else stops the member from sending.
   */
  cancel(): void {
    if (this.#hasEnded || this.#isCanceled) return;
    this.#isCanceled = true;
    if (this.#call.writableEnded) this.#calls.reset(this.#call);
    else {
      this.#call.end();
      this.#call.resume();
      this.#calls.leave(this.#call);
    }
    queueMicrotask(() => this.#end(GIVEN_UP));
  }

  #end(status: CallStatus): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    this.#handler.onEnd(status);
  }
}

function grpcMetadata(metadata: Metadata | undefined): GrpcMetadata {
  const result = new GrpcMetadata();
  for (const [name, value] of Object.entries(metadata ?? {})) result.set(name, value);
  return result;
}

/** The methods that unary and streaming grpc-js calls have in common. */
interface GrpcCall {
  cancel(): void;
  once(event: 'status', listener: () => void): unknown;
}

/** How long a call whose result is no longer wanted may keep running before its HTTP/2 stream is reset. */
const ENDING_MS = 5_000;

/**
 * Tracks a connection's unfinished gRPC calls. HTTP/2 servers close a connection that resets many streams, so an
 * abandoned call gets a grace period to finish before it is reset.
 */
class OpenCalls {
  /** Maps each unfinished call to its reset timer, which is only set once the call is abandoned. */
  readonly #calls = new Map<GrpcCall, NodeJS.Timeout | undefined>();

  add(call: GrpcCall): void {
    this.#calls.set(call, undefined);
    call.once('status', () => {
      clearTimeout(this.#calls.get(call));
      this.#calls.delete(call);
    });
  }

  /** Abandons a call, and cancels it unless it ends within ENDING_MS. Ignores an ended or already abandoned call. */
  leave(call: GrpcCall): void {
    if (!this.#calls.has(call) || this.#calls.get(call) !== undefined) return;
    this.#calls.set(call, setTimeout(() => call.cancel(), ENDING_MS).unref());
  }

  /** Cancels one call, or all, in a later tick: grpc-js never ends a call that is canceled in the tick that started it. */
  reset(only?: GrpcCall): void {
    setImmediate(() => {
      for (const call of only === undefined ? [...this.#calls.keys()] : [only]) call.cancel();
    });
  }
}
