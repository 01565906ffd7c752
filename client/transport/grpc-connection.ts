/**
 * A Connection to one member over grpc-js. A unary call is only passed to grpc-js once the channel is ready, so that
 * the client knows for certain, without parsing error texts, when a request was never sent.
 */
import {
  type ClientUnaryCall as Call,
  connectivityState,
  Metadata as GrpcMetadata,
  type StatusObject,
} from '@grpc/grpc-js';
import { type ChannelSettings, DIAL_TIMEOUT_MS, GrpcChannel } from './grpc-channel.ts';
import type { CallStatus, Connection, Metadata, Stream, StreamHandler, UnaryDone, UnaryOptions } from './transport.ts';

const identity = (bytes: Uint8Array): Buffer =>
  Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
const asReceived = (bytes: Buffer): Buffer => bytes;
const ignore = (): void => undefined;
const EMPTY = Buffer.alloc(0);
/** An RPC without side effects, which is only called to obtain the reason for a connection failure. */
const HARMLESS_METHOD = '/grpc.health.v1.Health/Check';

const notSent = (name: CallStatus['name'], text: string): CallStatus => ({ name, text, wasSent: false });
const GIVEN_UP: CallStatus = { name: 'CANCELLED', text: 'given up', wasSent: true };
/** How long a call whose result is no longer wanted may keep running before its HTTP/2 stream is reset. */
const ENDING_MS = 5_000;

export class GrpcConnection implements Connection {
  readonly #settings: ChannelSettings;
  readonly #nextOffset: () => number;
  /** The unfinished gRPC calls. */
  readonly #calls = new Set<Call>();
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
      if (failure !== undefined) return end(failure, undefined);
      const channel = this.#usableChannel();
      const call = channel.client.makeUnaryRequest(
        method,
        identity,
        asReceived,
        request,
        grpcMetadata(options.metadata),
        { deadline },
        (error, response) => {
          if (error !== null) end(channel.statusOf(error, true), undefined);
          else end({ name: 'OK', text: '', wasSent: true }, response);
        },
      );
      leaveCall = this.#track(call);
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
    const call = channel.client.makeBidiStreamRequest(method, identity, asReceived, grpcMetadata(metadata));
    const leaveCall = this.#track(call);
    let isCanceled = false;
    let isOver = false;
    const end = (status: CallStatus): void => {
      if (isOver) return;
      isOver = true;
      handler.onEnd(status);
    };
    call.on('data', (bytes: Uint8Array) => {
      if (!isOver) handler.onMessage(bytes);
    });
    // The 'status' event reports the same failure, but an 'error' event without a listener would crash the process.
    call.on('error', ignore);
    call.on('status', (ended: StatusObject) => {
      const status = channel.statusOf(ended, true);
      // grpc-js reports the status while a paused call still buffers up to 16 messages. Each `read` emits one as 'data'.
      while (status.name === 'OK' && call.readableLength > 0) call.read();
      end(status);
    });
    return {
      send(bytes, done) {
        if (isOver || call.writableEnded) return;
        call.write(bytes, (error?: Error | null) => {
          if (done !== undefined && (error === undefined || error === null) && !isOver) done();
        });
      },
      finish() {
        if (!isOver) call.end();
      },
      pause: () => void call.pause(),
      resume: () => void call.resume(),
      // Half-closes the stream so that the member ends it without a stream reset, and discards the remaining messages. A
      // stream that is already half-closed is reset, because nothing else stops the member from sending.
      cancel() {
        if (isOver || isCanceled) return;
        isCanceled = true;
        if (call.writableEnded) resetSoon([call]);
        else {
          call.end();
          call.resume();
          leaveCall();
        }
        queueMicrotask(() => end(GIVEN_UP));
      },
    };
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#channel?.close();
    resetSoon(this.#calls);
  }

  /** Returns the channel, creating one if there is none or it has closed itself. A new one resolves the name again. */
  #usableChannel(): GrpcChannel {
    this.#channel?.closeIfSpent();
    if (this.#channel === undefined || this.#channel.closeReason !== undefined) {
      this.#channel = new GrpcChannel(this.#settings, this.#nextOffset());
    }
    return this.#channel;
  }

  /**
   * Tracks a call until it ends, and returns an idempotent function that abandons it. HTTP/2 servers close a connection
   * that resets many streams, so an abandoned call gets ENDING_MS to finish before it is reset.
   */
  #track(call: Call): () => void {
    let timer: NodeJS.Timeout | undefined;
    this.#calls.add(call);
    call.once('status', () => {
      clearTimeout(timer);
      this.#calls.delete(call);
    });
    return () => {
      if (this.#calls.has(call)) timer ??= setTimeout(() => call.cancel(), ENDING_MS).unref();
    };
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

function grpcMetadata(metadata: Metadata | undefined): GrpcMetadata {
  const result = new GrpcMetadata();
  for (const [name, value] of Object.entries(metadata ?? {})) result.set(name, value);
  return result;
}

/** Cancels calls in a later tick: grpc-js never ends a call that is canceled in the tick that started it. */
function resetSoon(calls: Iterable<Call>): void {
  setImmediate(() => {
    for (const call of [...calls]) call.cancel();
  });
}
