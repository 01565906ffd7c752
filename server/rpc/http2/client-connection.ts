/**
 * The calling end of a connection that speaks HTTP/2. It carries one request, which lasts as long as the connection. Node.js has the same,
 * but takes longer over a small message than everything else that a member does with it.
 */
import { constants, type OutgoingHttpHeaders } from 'node:http2';
import type { Socket } from 'node:net';
import { soon } from '../../lib/soon.js';
import { ConnectionError } from './connection-error.js';
import {
  contentOf,
  flag,
  type Frame,
  FRAME_BYTES_MAX,
  FRAME_HEAD_BYTES,
  FrameSplitter,
  frameType,
  PREFACE,
  writeFrameHead,
} from './frames.js';
import { HEADER_PARTS_MAX, HeaderDecoder, type RequestHeaders, tooManyHeaders } from './hpack-decoder.js';
import { encodeHeaders } from './hpack-encoder.js';
import { Outbox } from './write-buffer.js';
import { type DataReader, FIRST_WINDOW_BYTES, Http2Stream, type StreamCarrier, windowFrame } from './stream.js';

/** Who takes what is answered. */
export interface ResponseReader extends DataReader {
  /** Before the data, or behind them. */
  headers(headers: RequestHeaders): void;
  /** The answer to a ping. */
  pong(): void;
}

/** The first one that a caller opens. */
const STREAM = 1;
const NOTHING = Buffer.alloc(0);

export class ClientConnection implements StreamCarrier {
  readonly windowBytes = FIRST_WINDOW_BYTES;
  readonly stream: Http2Stream;
  readonly #socket: Socket;
  readonly #reader: ResponseReader;
  readonly #splitter = new FrameSplitter();
  readonly #decoder = new HeaderDecoder();
  readonly #outbox: Outbox;
  /** Of an answer, until all of them are there. */
  #headerParts: Buffer[] = [];
  #hasBegun = false;
  #sendWindow = FIRST_WINDOW_BYTES;
  #streamWindow = FIRST_WINDOW_BYTES;
  #taken = 0;

  constructor(socket: Socket, reader: ResponseReader) {
    this.#socket = socket;
    this.#reader = reader;
    // Not at the end of the turn: the other end can begin while this one goes on.
    this.#outbox = new Outbox(socket, () => this.#pump(), soon);
    this.stream = new Http2Stream(STREAM, this, FIRST_WINDOW_BYTES);
    this.stream.attend(reader);
  }

  /** Once it is known who is there. `headers`: of the request. What was written to the stream until then follows. */
  begin(headers: OutgoingHttpHeaders): void {
    this.#hasBegun = true;
    this.#socket.write(PREFACE);
    this.send({ type: frameType.settings, flags: 0, stream: 0, payload: NOTHING });
    this.sendHeaders(STREAM, encodeHeaders(headers));
    this.#pump();
  }

  get hasBegun(): boolean {
    return this.#hasBegun;
  }

  get sendable(): number {
    return this.#hasBegun && this.#outbox.takesData ? this.#sendWindow : 0;
  }

  send(frame: Frame): void {
    if (frame.type === frameType.data) this.#sendWindow -= frame.payload.length;
    this.#outbox.add(frame);
  }

  sendHeaders(stream: number, headers: Buffer): void {
    this.send({ type: frameType.headers, flags: flag.endHeaders, stream, payload: headers });
  }

  wait(): void {
    // There is no other one: it is asked whenever more may leave.
  }

  taken(bytes: number): void {
    this.#taken += bytes;
    if (this.#taken < this.windowBytes / 2) return;
    this.send(windowFrame(0, this.#taken));
    this.#taken = 0;
  }

  forget(): void {
    // The connection ends with it.
  }

  ping(): void {
    this.send({ type: frameType.ping, flags: 0, stream: 0, payload: Buffer.alloc(8) });
  }

  /** A frame for so much data that can leave now: it is to be filled behind its head, and given to `leave`. Undefined: it has to wait. */
  frameFor(bytes: number): Buffer | undefined {
    const canLeave = bytes <= FRAME_BYTES_MAX && bytes <= this.sendable && this.#outbox.isEmpty;
    if (!canLeave || !this.stream.spend(bytes)) return undefined;
    this.#sendWindow -= bytes;
    const frame = Buffer.allocUnsafe(FRAME_HEAD_BYTES + bytes);
    writeFrameHead(frame, 0, { type: frameType.data, flags: 0, stream: STREAM }, bytes);
    return frame;
  }

  writeFrame(frame: Buffer): void {
    this.#socket.write(frame);
  }

  /** What was read from the socket. Throws ConnectionError when that is not HTTP/2, and then the connection is of no use any more. */
  read(chunk: Buffer): void {
    this.#splitter.add(chunk, this.#take);
  }

  readonly #take = (frame: Frame): boolean => {
    const { type, flags, payload } = frame;
    switch (type) {
      case frameType.data:
        this.stream.receive(contentOf(frame), payload.length);
        if ((flags & flag.endStream) !== 0) this.stream.receiveEnd();
        break;
      case frameType.headers:
      case frameType.continuation:
        this.#headerParts.push(contentOf(frame));
        if (this.#headerParts.length > HEADER_PARTS_MAX) throw tooManyHeaders();
        if ((flags & flag.endHeaders) !== 0) this.#headers();
        if (type === frameType.headers && (flags & flag.endStream) !== 0) this.stream.receiveEnd();
        break;
      case frameType.reset:
        this.stream.close();
        break;
      case frameType.settings:
        if ((flags & flag.ack) === 0) this.#settings(payload);
        break;
      case frameType.ping:
        if ((flags & flag.ack) === 0) this.send({ ...frame, flags: flag.ack });
        else this.#reader.pong();
        break;
      case frameType.window:
        this.#widen(frame);
        break;
      default:
    }
    return !this.stream.isClosed;
  };

  #headers(): void {
    const headers = this.#decoder.decode(Buffer.concat(this.#headerParts));
    this.#headerParts = [];
    if (typeof headers === 'number') throw new ConnectionError(headers, 'an answer with malformed headers');
    this.#reader.headers(headers);
  }

  #settings(payload: Buffer): void {
    // First: until the other end hears that, it takes no more than before.
    this.send({ type: frameType.settings, flags: flag.ack, stream: 0, payload: NOTHING });
    for (let at = 0; at + 6 <= payload.length; at += 6) {
      if (payload.readUInt16BE(at) !== constants.NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE) continue;
      const window = payload.readUInt32BE(at + 2);
      this.stream.widen(window - this.#streamWindow);
      this.#streamWindow = window;
    }
  }

  #widen({ stream, payload }: Frame): void {
    const bytes = payload.length === 4 ? payload.readUInt32BE(0) : 0;
    if (stream === STREAM) this.stream.widen(bytes);
    else {
      this.#sendWindow += bytes;
      this.#pump();
    }
  }

  #pump(): void {
    this.stream.pump();
  }
}
