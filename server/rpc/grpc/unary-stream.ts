/** Implements UnaryCall on a stream of the built-in HTTP/2 server. */
import { status } from '@grpc/grpc-js';
import type { HeapAccount } from '../../lib/heap-account.ts';
import type { Credentials } from '../../member/auth/auth-member.ts';
import type { Http2Stream, DataReader } from '../http2/stream.ts';
import { PartialMessage, type MemoryBudget } from '../call/partial-message.ts';
import { type GrpcStatus, wireStatusOf } from '../call/errors.ts';
import { tooLargeText, writeFramed } from '../framing/message-frame.ts';
import { OneMessage } from '../framing/one-message.ts';
import { countedBytesMin } from '../call/request-limiter.ts';
import type { CallInfo, ServeUnary, UnaryCall } from '../call/unary-call.ts';
import { okTrailers, responseHeaders, trailersOnly } from './trailers.ts';

export interface UnaryStreamOptions extends CallInfo {
  readonly deadline: number | undefined;
  readonly receiveBytesMax: number;
  readonly budget: MemoryBudget;
  /** Called when the client has ended the request, if the request is exactly one message. */
  readonly serve: ServeUnary;
}

const NOT_ONE_MESSAGE: GrpcStatus = {
  code: status.INTERNAL,
  details: 'a unary request must be exactly one uncompressed message',
};
/** The heap of a call whose request has not arrived completely. */
export const ARRIVING_BYTES = 2_048;
const EMPTY = Buffer.alloc(0);

export class UnaryStream implements UnaryCall, DataReader {
  readonly credentials: Credentials;
  readonly deadline: number | undefined;
  readonly requiresLeader: boolean;
  request: Buffer = EMPTY;
  readonly #stream: Http2Stream;
  readonly #options: UnaryStreamOptions;
  readonly #received: OneMessage;
  /** Counts the call until its request has arrived. */
  #heap: HeapAccount | undefined;
  #partial: PartialMessage | undefined;
  #onClosed: (() => void)[] | undefined;

  constructor(stream: Http2Stream, options: UnaryStreamOptions, heap?: HeapAccount) {
    heap?.holdForRequest(ARRIVING_BYTES);
    this.#heap = heap;
    this.#stream = stream;
    this.#options = options;
    this.credentials = options.credentials;
    this.deadline = options.deadline;
    this.requiresLeader = options.requiresLeader;
    this.#received = new OneMessage(options.receiveBytesMax);
  }

  // DataReader: called by the HTTP/2 stream

  data(bytes: Buffer): void {
    const { receiveBytesMax, budget } = this.#options;
    this.#received.add(bytes);
    const { tooLarge } = this.#received;
    if (tooLarge !== undefined) {
      const details = tooLargeText(tooLarge, receiveBytesMax);
      this.fail({ code: status.RESOURCE_EXHAUSTED, details });
      return;
    }
    if (this.#received.bytes < countedBytesMin) return;
    this.#partial ??= new PartialMessage(budget);
    try {
      this.#partial.update(this.#received.bytes);
    } catch (error) {
      this.fail(wireStatusOf(error));
    }
  }

  ended(): void {
    const message = this.#received.take();
    this.#release();
    if (message === undefined) {
      this.fail(NOT_ONE_MESSAGE);
      return;
    }
    this.request = message;
    this.#options.serve(this);
  }

  drained(): void {
    // The response is written in one piece, so there is no backpressure to handle.
  }

  closed(): void {
    this.#release();
    for (const listener of this.#onClosed ?? []) listener();
  }

  #release(): void {
    this.#partial?.release();
    this.#heap?.holdForRequest(-ARRIVING_BYTES);
    this.#heap = undefined;
  }

  // UnaryCall: called by the service

  get isClosed(): boolean {
    return this.#stream.isClosed;
  }

  onClosed(listener: () => void): void {
    if (this.#onClosed === undefined) this.#onClosed = [listener];
    else this.#onClosed.push(listener);
  }

  respond(message: Buffer): void {
    this.#stream.respond(responseHeaders);
    writeFramed(this.#stream, message);
    this.#stream.end(okTrailers);
  }

  fail(failure: GrpcStatus): void {
    this.#stream.respond(trailersOnly(failure), true);
  }
}
