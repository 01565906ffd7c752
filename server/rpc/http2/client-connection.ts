/**
 * A minimal HTTP/2 client for peer links. It carries one request, which lasts as long as the connection. node:http2 is
 * not used because it spends more time on a small message than the rest of the member does.
 */
import { constants, type OutgoingHttpHeaders } from 'node:http2';
import type { Socket } from 'node:net';
import { soon } from '../../lib/soon.ts';
import { ConnectionError } from './connection-error.ts';
import {
  unpadPayload,
  flag,
  type Frame,
  FRAME_BYTES_MAX,
  FRAME_HEAD_BYTES,
  FrameSplitter,
  frameType,
  PREFACE,
  writeFrameHead,
} from './frames.ts';
import { HEADER_PARTS_MAX, HeaderDecoder, type RequestHeaders, tooManyHeaders } from './hpack-decoder.ts';
import { encodeHeaders } from './hpack-encoder.ts';
import { WriteBuffer } from './write-buffer.ts';
import { type DataReader, INITIAL_WINDOW_BYTES, Http2Stream, type StreamTransport, windowFrame } from './stream.ts';

export interface ResponseReader extends DataReader {
  /** Called for the response headers, and again for the trailers. */
  headers(headers: RequestHeaders): void;
  /** Called when a PING is acknowledged. */
  pong(): void;
}

/** The ID of the only stream: the first that a client may open. */
const STREAM = 1;
const NOTHING = Buffer.alloc(0);

export class ClientConnection implements StreamTransport {
  readonly windowBytes = INITIAL_WINDOW_BYTES;
  readonly stream: Http2Stream;
  readonly #socket: Socket;
  readonly #reader: ResponseReader;
  readonly #splitter = new FrameSplitter();
  readonly #decoder = new HeaderDecoder();
  readonly #writeBuffer: WriteBuffer;
  /** The fragments of a header block that has not ended yet. */
  #headerParts: Buffer[] = [];
  #hasBegun = false;
  #sendWindow = INITIAL_WINDOW_BYTES;
  #streamWindow = INITIAL_WINDOW_BYTES;
  #consumed = 0;

  constructor(socket: Socket, reader: ResponseReader) {
    this.#socket = socket;
    this.#reader = reader;
    // Flush in a microtask, not after this event loop iteration, so that the peer can work while this member continues.
    this.#writeBuffer = new WriteBuffer(socket, () => this.stream.pump(), soon);
    this.stream = new Http2Stream(STREAM, this, INITIAL_WINDOW_BYTES);
    this.stream.setReader(reader);
  }

  /** Sends the preface and the request headers, then any data written so far. Call it once the socket is connected. */
  begin(headers: OutgoingHttpHeaders): void {
    this.#hasBegun = true;
    this.#socket.write(PREFACE);
    this.send({ type: frameType.settings, flags: 0, stream: 0, payload: NOTHING });
    this.sendHeaders(STREAM, encodeHeaders(headers));
    this.stream.pump();
  }

  get hasBegun(): boolean {
    return this.#hasBegun;
  }

  get sendable(): number {
    return this.#hasBegun && this.#writeBuffer.takesData ? this.#sendWindow : 0;
  }

  send(frame: Frame): void {
    if (frame.type === frameType.data) this.#sendWindow -= frame.payload.length;
    this.#writeBuffer.add(frame);
  }

  sendHeaders(stream: number, headers: Buffer): void {
    this.send({ type: frameType.headers, flags: flag.endHeaders, stream, payload: headers });
  }

  wait(): void {
    // No queue of streams is needed: the only stream sends its data whenever the connection has room.
  }

  taken(bytes: number): void {
    this.#consumed += bytes;
    if (this.#consumed < this.windowBytes / 2) return;
    this.send(windowFrame(0, this.#consumed));
    this.#consumed = 0;
  }

  forget(): void {
    // Nothing to remove: the connection ends with its only stream.
  }

  ping(): void {
    this.send({ type: frameType.ping, flags: 0, stream: 0, payload: Buffer.alloc(8) });
  }

  /**
   * Fast path: allocates a DATA frame with `bytes` of payload, for the caller to fill and pass to `writeFrame`. Returns
   * undefined if the data cannot be sent immediately.
   */
  frameFor(bytes: number): Buffer | undefined {
    const canLeave = bytes <= FRAME_BYTES_MAX && bytes <= this.sendable && this.#writeBuffer.isEmpty;
    if (!canLeave || !this.stream.spend(bytes)) return undefined;
    this.#sendWindow -= bytes;
    const frame = Buffer.allocUnsafe(FRAME_HEAD_BYTES + bytes);
    writeFrameHead(frame, 0, { type: frameType.data, flags: 0, stream: STREAM }, bytes);
    return frame;
  }

  writeFrame(frame: Buffer): void {
    this.#socket.write(frame);
  }

  /** Processes bytes from the socket. Throws ConnectionError on a protocol violation, which is fatal. */
  read(chunk: Buffer): void {
    this.#splitter.add(chunk, this.#take);
  }

  readonly #take = (frame: Frame): boolean => {
    const { type, flags, payload } = frame;
    switch (type) {
      case frameType.data:
        this.stream.receive(unpadPayload(frame), payload.length);
        if ((flags & flag.endStream) !== 0) this.stream.receiveEnd();
        break;
      case frameType.headers:
      case frameType.continuation:
        this.#headerParts.push(unpadPayload(frame));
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
    if (typeof headers === 'number') throw new ConnectionError(headers, 'malformed response headers');
    this.#reader.headers(headers);
  }

  #settings(payload: Buffer): void {
    // Ack the SETTINGS before using the new window size: the peer enforces the old one until it gets the ack.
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
      this.stream.pump();
    }
  }
}
