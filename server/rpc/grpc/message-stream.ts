/** Implements MessageStream on a stream of the built-in HTTP/2 server. */
import { constants } from 'node:http2';
import { status } from '@grpc/grpc-js';
import type { Clock, Timer } from '../../lib/clock.ts';
import { QuorateError } from '../../lib/quorate-error.ts';
import type { Credentials } from '../../member/auth/auth-member.ts';
import { type GrpcStatus, wireStatusOf } from '../call/errors.ts';
import type { MessageStream, ServeStream, StreamReader } from '../call/message-stream.ts';
import { PartialMessage, type MemoryBudget } from '../call/partial-message.ts';
import type { CallInfo } from '../call/unary-call.ts';
import { MessageBundle } from '../framing/message-bundle.ts';
import { FRAME_HEADER_BYTES, writeFramed } from '../framing/message-frame.ts';
import { FramingError, MessageSplitter } from '../framing/message-splitter.ts';
import type { DataReader, Http2Stream } from '../http2/stream.ts';
import { responseHeaders, trailersOf } from './trailers.ts';

export interface MessageStreamOptions extends CallInfo {
  /** The client's `grpc-timeout`, or Infinity if it sent none. */
  readonly timeoutMs: number;
  readonly receiveBytesMax: number;
  readonly budget: MemoryBudget;
  readonly clock: Clock;
  readonly serve: ServeStream;
}

export class Http2MessageStream implements MessageStream, DataReader {
  readonly credentials: Credentials;
  readonly requiresLeader: boolean;
  readonly #stream: Http2Stream;
  readonly #splitter: MessageSplitter;
  readonly #partial: PartialMessage;
  readonly #deadline: Timer | undefined;
  /** Messages from the current DATA frame that the service has not received yet because it paused the stream. */
  readonly #pending: Buffer[] = [];
  /** The service's callbacks. Undefined until its handler has returned them, and after `closed` was called. */
  #reader: StreamReader | undefined;
  #isPaused = false;
  #isDelivering = false;
  #isHalfClosePending = false;
  #isEnded = false;

  constructor(stream: Http2Stream, options: MessageStreamOptions) {
    const { timeoutMs, clock } = options;
    this.#stream = stream;
    this.credentials = options.credentials;
    this.requiresLeader = options.requiresLeader;
    this.#splitter = new MessageSplitter(options.receiveBytesMax);
    this.#partial = new PartialMessage(options.budget);
    this.#deadline = timeoutMs === Infinity ? undefined : clock.setTimer(() => this.#expire(), timeoutMs);
    stream.respond(responseHeaders);
    this.#reader = options.serve(this);
  }

  // MessageStream: called by the service

  write(message: Buffer | MessageBundle): boolean {
    if (!(message instanceof MessageBundle)) return writeFramed(this.#stream, message);
    const frames = Buffer.allocUnsafe(message.bytes);
    message.copy(frames);
    return this.#stream.write(frames);
  }

  pause(): void {
    if (this.#isEnded) return;
    this.#isPaused = true;
    this.#stream.pause();
  }

  resume(): void {
    if (!this.#isPaused) return;
    this.#isPaused = false;
    this.#deliver();
    if (!this.#isPaused) this.#stream.resume();
  }

  end(failure?: GrpcStatus): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    this.#stream.end(trailersOf(failure));
    // Discard unread requests, so that they do not use up the connection's flow-control window.
    this.#stream.resume();
  }

  reset(): void {
    // etcd's client reconnects after INTERNAL, whereas CANCEL and ENHANCE_YOUR_CALM end its watches.
    this.#stream.reset(constants.NGHTTP2_INTERNAL_ERROR);
  }

  readProgress(): number {
    return this.#stream.unsentBytes;
  }

  partialBytes(): number {
    return Math.max(0, this.#splitter.bytes - FRAME_HEADER_BYTES);
  }

  isDisconnected(): boolean {
    return this.#stream.isDisconnected;
  }

  // DataReader: called by the HTTP/2 stream

  data(bytes: Buffer): void {
    if (this.#isEnded) return;
    try {
      for (const message of this.#splitter.add(bytes)) this.#pending.push(message);
      this.#partial.update(this.#splitter.bytes);
    } catch (error) {
      this.#reject(error);
    }
    this.#deliver();
  }

  ended(): void {
    if (this.#isEnded) return;
    try {
      this.#splitter.end();
    } catch (error) {
      this.#reject(error);
    }
    this.#isHalfClosePending = true;
    this.#deliver();
  }

  drained(): void {
    this.#reader?.drained();
  }

  closed(): void {
    this.#isEnded = true;
    this.#partial.release();
    this.#deadline?.cancel();
    this.#closeReader();
  }

  #deliver(): void {
    if (this.#isDelivering) return;
    this.#isDelivering = true;
    while (!this.#isPaused && !this.#isEnded) {
      const message = this.#pending.shift();
      if (message === undefined) break;
      this.#reader?.message(message);
    }
    this.#isDelivering = false;
    if (!this.#isHalfClosePending || this.#isEnded || this.#pending.length > 0) return;
    this.#isHalfClosePending = false;
    this.#reader?.halfClosed();
  }

  /** Ends the stream because a request is malformed, too large or exceeds the memory limit. Rethrows other errors. */
  #reject(error: unknown): void {
    const isOverLimit = error instanceof QuorateError && error.code === 'TOO_MANY_REQUESTS';
    if (!isOverLimit && !(error instanceof FramingError)) throw error;
    const isExhausted = !(error instanceof FramingError) || error.isTooLarge;
    const failure = { code: isExhausted ? status.RESOURCE_EXHAUSTED : status.INTERNAL, details: error.message };
    this.#closeReader(failure);
    this.end(failure);
  }

  #expire(): void {
    this.end(wireStatusOf(new QuorateError('DEADLINE_EXCEEDED')));
    this.#closeReader();
  }

  #closeReader(failure?: GrpcStatus): void {
    const reader = this.#reader;
    this.#reader = undefined;
    reader?.closed(failure);
  }
}
