/** A streaming call of any service on a stream of HTTP/2. The services know such calls as those of clients in this process. */
import { Metadata } from '@grpc/grpc-js';
import type { Clock } from '../../lib/clock.js';
import { QuorateError } from '../../lib/quorate-error.js';
import type { Credentials } from '../../member/auth/auth-member.js';
import type { RequestHeaders } from '../http2/hpack-decoder.js';
import type { DataReader, Http2Stream } from '../http2/stream.js';
import { ArrivingBytes, type RequestRoom } from '../call/partial-message.js';
import { refusalOf } from '../call/message-stream.js';
import { wireStatusOf } from '../call/errors.js';
import type { LocalDoor, LocalStream, Refusal } from '../call/in-process.js';
import { MessageBundle } from '../framing/message-bundle.js';
import { FRAME_HEADER_BYTES, writeFramed } from '../framing/message-frame.js';
import { MessageSplitter } from '../framing/message-splitter.js';
import { answerHeaders, noMetadata, trailersOf } from './trailers.js';

export interface ServiceStreamOptions {
  readonly path: string;
  readonly headers: RequestHeaders;
  readonly credentials: Credentials;
  /** Infinity: for as long as it likes. */
  readonly timeoutMs: number;
  readonly receiveBytesMax: number;
  readonly room: RequestRoom;
  readonly door: LocalDoor;
  readonly clock: Clock;
}

/** Messages that the service has not taken yet. More are read once it has. */
const WAITING_MAX = 16;

export class ServiceStream implements DataReader {
  readonly #stream: Http2Stream;
  readonly #splitter: MessageSplitter;
  readonly #arriving: ArrivingBytes;
  readonly #call: LocalStream;
  readonly #forgetDeadline: () => void;
  #waiting = 0;
  #isOver = false;

  constructor(stream: Http2Stream, options: ServiceStreamOptions) {
    const { path, headers, credentials, timeoutMs, receiveBytesMax, room, door, clock } = options;
    this.#stream = stream;
    this.#splitter = new MessageSplitter(receiveBytesMax);
    this.#arriving = new ArrivingBytes(room);
    stream.respond(answerHeaders);
    this.#call = door.open(path, metadataOf(headers), credentials, {
      onChunk: (chunk) => {
        if (!this.#write(chunk)) this.#call.pause();
      },
      onEnd: (refusal) => this.#end(refusal),
    });
    const late = (): void => this.#giveUp(wireStatusOf(new QuorateError('DEADLINE_EXCEEDED')));
    const timer = timeoutMs === Infinity ? undefined : clock.setTimer(late, timeoutMs);
    this.#forgetDeadline = () => timer?.cancel();
  }

  data(bytes: Buffer): void {
    if (this.#isOver) return;
    try {
      for (const message of this.#splitter.add(bytes)) this.#send(message);
      this.#arriving.are(this.#splitter.bytes);
    } catch (error) {
      this.#giveUp({ ...refusalOf(error), metadata: noMetadata });
    }
  }

  ended(): void {
    try {
      this.#splitter.end();
      this.#call.end();
    } catch (error) {
      this.#giveUp({ ...refusalOf(error), metadata: noMetadata });
    }
  }

  drained(): void {
    this.#call.resume();
  }

  closed(): void {
    this.#isOver = true;
    this.#arriving.over();
    this.#forgetDeadline();
    this.#call.cancel();
  }

  #send(message: Buffer): void {
    this.#waiting += 1;
    if (this.#waiting >= WAITING_MAX) this.#stream.pause();
    this.#call.send(message, () => {
      this.#waiting -= 1;
      if (this.#waiting === 0) this.#stream.resume();
    });
  }

  #write(chunk: MessageBundle | Buffer): boolean {
    if (!(chunk instanceof MessageBundle)) return writeFramed(this.#stream, chunk);
    const bytes = Buffer.allocUnsafe(FRAME_HEADER_BYTES + chunk.byteLength);
    chunk.copy(bytes);
    return this.#stream.write(bytes);
  }

  #giveUp(refusal: NonNullable<Refusal>): void {
    this.#end(refusal);
    this.#call.cancel();
  }

  #end(refusal: Refusal): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#stream.end(trailersOf(refusal));
    // What was not read yet is of no interest.
    this.#stream.resume();
  }
}

/** All that services look at, besides who calls. */
function metadataOf({ hasleader }: RequestHeaders): Metadata {
  const metadata = new Metadata();
  if (hasleader === 'true') metadata.set('hasleader', hasleader);
  return metadata;
}
