/** A call that streams both ways on a stream of HTTP/2: messages in and out, and back-pressure both ways. */
import { status } from '@grpc/grpc-js';
import type { MethodStats } from '../../stats/call-stats.js';
import type { Credentials } from '../../member/auth/auth-member.js';
import type { DataReader, Http2Stream } from '../http2/stream.js';
import { ArrivingBytes, type RequestRoom } from '../call/partial-message.js';
import { type MessageStream, refusalOf, type StreamReader, type StreamStatus } from '../call/message-stream.js';
import { writeFramed } from '../framing/message-frame.js';
import { MessageSplitter } from '../framing/message-splitter.js';
import { answerHeaders, noMetadata, okTrailers, trailersOf } from './trailers.js';

export interface MessageStreamOptions {
  readonly credentials: Credentials;
  readonly receiveBytesMax: number;
  readonly room: RequestRoom;
  readonly measure: MethodStats;
  readonly open: (stream: MessageStream) => StreamReader;
}

export class Http2MessageStream implements MessageStream, DataReader {
  readonly credentials: Credentials;
  readonly #stream: Http2Stream;
  readonly #splitter: MessageSplitter;
  readonly #arriving: ArrivingBytes;
  readonly #measure: MethodStats;
  readonly #reader: StreamReader;
  /** Undefined until this end has ended it. */
  #code: number | undefined;

  constructor(stream: Http2Stream, { credentials, receiveBytesMax, room, measure, open }: MessageStreamOptions) {
    this.#stream = stream;
    this.credentials = credentials;
    this.#splitter = new MessageSplitter(receiveBytesMax);
    this.#arriving = new ArrivingBytes(room);
    this.#measure = measure;
    measure.started += 1;
    stream.respond(answerHeaders);
    this.#reader = open(this);
  }

  // What whoever answers sees of it

  write(message: Buffer): boolean {
    this.#measure.sent += 1;
    return writeFramed(this.#stream, message);
  }

  pause(): void {
    this.#stream.pause();
  }

  resume(): void {
    this.#stream.resume();
  }

  end(why?: StreamStatus): void {
    if (this.#code !== undefined) return;
    this.#code = why?.code ?? status.OK;
    this.#stream.end(why === undefined ? okTrailers : trailersOf({ ...why, metadata: noMetadata }));
    // What was not read yet is of no interest.
    this.#stream.resume();
  }

  // What the stream tells

  data(bytes: Buffer): void {
    if (this.#code !== undefined) return;
    try {
      for (const message of this.#splitter.add(bytes)) {
        this.#measure.received += 1;
        this.#reader.message(message);
      }
      this.#arriving.are(this.#splitter.bytes);
    } catch (error) {
      this.#fail(error);
    }
  }

  ended(): void {
    try {
      this.#splitter.end();
    } catch (error) {
      this.#fail(error);
      return;
    }
    this.#reader.halfClosed();
  }

  drained(): void {
    this.#reader.drained();
  }

  closed(): void {
    this.#arriving.over();
    // Whoever hangs up has cancelled: that is no failure of this member.
    this.#measure.endStream(this.#code ?? status.CANCELLED);
    this.#reader.closed();
  }

  #fail(error: unknown): void {
    this.end(refusalOf(error));
    this.#reader.closed();
  }
}
