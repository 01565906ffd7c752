/** One unary call on a stream of HTTP/2: reads its one message, and writes the answer with its status. */
import { status } from '@grpc/grpc-js';
import type { Credentials } from '../../member/auth/auth-member.js';
import type { Http2Stream, DataReader } from '../http2/stream.js';
import { ArrivingBytes, type RequestRoom } from '../call/partial-message.js';
import { type GrpcStatus, wireStatusOf } from '../call/errors.js';
import { writeFramed } from '../framing/message-frame.js';
import { tooLargeText } from '../framing/message-size.js';
import { OneMessage } from '../framing/one-message.js';
import { countedBytesMin } from '../call/request-limiter.js';
import type { ServeUnary, UnaryCall } from '../call/unary-call.js';
import { okTrailers, responseHeaders, trailersOnly } from './trailers.js';

export interface UnaryStreamOptions {
  readonly credentials: Credentials;
  readonly deadline: number | undefined;
  readonly requiresLeader: boolean;
  readonly receiveBytesMax: number;
  readonly room: RequestRoom;
  /** Called once the client has said all that it wants to say, if that is one message. */
  readonly serve: ServeUnary;
}

const NOT_ONE_MESSAGE: GrpcStatus = {
  code: status.INTERNAL,
  details: 'a request is one message that is not compressed, and nothing else',
};
const NOTHING = Buffer.alloc(0);

export class UnaryStream implements UnaryCall, DataReader {
  readonly credentials: Credentials;
  readonly deadline: number | undefined;
  readonly requiresLeader: boolean;
  request: Buffer = NOTHING;
  readonly #stream: Http2Stream;
  readonly #options: UnaryStreamOptions;
  readonly #received: OneMessage;
  #arriving: ArrivingBytes | undefined;
  #onClosed: (() => void)[] | undefined;

  constructor(stream: Http2Stream, options: UnaryStreamOptions) {
    this.#stream = stream;
    this.#options = options;
    this.credentials = options.credentials;
    this.deadline = options.deadline;
    this.requiresLeader = options.requiresLeader;
    this.#received = new OneMessage(options.receiveBytesMax);
  }

  // What the stream tells

  data(bytes: Buffer): void {
    const { receiveBytesMax, room } = this.#options;
    this.#received.add(bytes);
    const { tooLarge } = this.#received;
    if (tooLarge !== undefined) {
      const details = tooLargeText(tooLarge, receiveBytesMax);
      this.fail({ code: status.RESOURCE_EXHAUSTED, details });
      return;
    }
    if (this.#received.bytes < countedBytesMin) return;
    this.#arriving ??= new ArrivingBytes(room);
    try {
      this.#arriving.are(this.#received.bytes);
    } catch (error) {
      this.fail(wireStatusOf(error));
    }
  }

  ended(): void {
    const message = this.#received.whole();
    this.#arriving?.over();
    if (message === undefined) {
      this.fail(NOT_ONE_MESSAGE);
      return;
    }
    this.request = message;
    this.#options.serve(this);
  }

  drained(): void {
    // There is one answer, and all of it was written.
  }

  closed(): void {
    this.#arriving?.over();
    for (const listener of this.#onClosed ?? []) listener();
  }

  // What the service sees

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
