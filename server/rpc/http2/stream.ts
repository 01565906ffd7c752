/** One HTTP/2 stream: a request and its response, with flow control in both directions. */
import { constants } from 'node:http2';
import { keepPiece } from '../../lib/pieces.ts';
import { ConnectionError } from './connection-error.ts';
import { flag, FRAME_BYTES_MAX, type Frame, frameType, WINDOW_MAX } from './frames.ts';

/** Receives the incoming data and the events of a stream. */
export interface DataReader {
  /** Called with received data. `bytes` is a view of the read buffer, so copy it to keep it. */
  data(bytes: Buffer): void;
  /** Called when the remote end has finished sending. */
  ended(): void;
  /** Called when the stream accepts data again, after `write` returned false. */
  drained(): void;
  /** Called exactly once, as the last event, however the stream ended. */
  closed(): void;
}

/** The interface of the connection that a stream uses. */
export interface StreamTransport {
  /** The bytes of data that the connection can send now, across all streams. */
  readonly sendable: number;
  readonly windowBytes: number;
  send(frame: Frame): void;
  /** Sends an encoded header block. `endsStream` sets END_STREAM. */
  sendHeaders(stream: number, headers: Buffer, endsStream: boolean): void;
  /** Queues the stream, so that its `pump` is called when the connection can send more. */
  wait(stream: Http2Stream): void;
  /** Reports received bytes as consumed, which replenishes the connection's receive window. */
  taken(bytes: number): void;
  forget(stream: Http2Stream): void;
}

/** `write` signals backpressure once this many bytes are queued. */
const FULL_BYTES = 64 * 1024;
/** Maximum bytes that a stream sends at once before it yields to other streams. */
const BURST_BYTES = 64 * 1024;
/** The protocol's initial flow-control window, for each connection and each stream. */
export const INITIAL_WINDOW_BYTES = 65_535;
const NOTHING = Buffer.alloc(0);

export class Http2Stream {
  readonly id: number;
  readonly #transport: StreamTransport;
  #reader: DataReader | undefined;
  /** The bytes that the remote end's flow-control window still allows. */
  #sendWindow: number;
  #toSend: Buffer[] = [];
  #bytesToSend = 0;
  #isFull = false;
  /** The trailers to send after the queued data, possibly empty. Undefined until `end` is called. */
  #ending: Buffer | undefined;
  /** The bytes that the remote end may still send. */
  #receiveWindow: number;
  #consumed = 0;
  #isPaused = false;
  /** True during a call of `reader.data`, so that a reentrant `resume` cannot deliver chunks out of order. */
  #isDelivering = false;
  /** Data received while the stream was paused. */
  readonly #held: Buffer[] = [];
  /** True once END_STREAM has been processed. `#hasReportedEnd` is set when the reader has been notified of it. */
  #hasReceivedEnd = false;
  #hasReportedEnd = false;
  #isClosed = false;
  #isAnswered = false;
  /** The body bytes still expected according to content-length. Undefined if the request has no such header. */
  #bodyBytesLeft: number | undefined;
  /** True as soon as a frame with END_STREAM arrives, even before its data is delivered to the reader. */
  #isRemoteClosed = false;
  #wasLastDataEmpty = false;
  #isDisconnected = false;

  constructor(id: number, transport: StreamTransport, sendWindow: number) {
    this.id = id;
    this.#transport = transport;
    this.#sendWindow = sendWindow;
    this.#receiveWindow = transport.windowBytes;
  }

  get unsentBytes(): number {
    return this.#bytesToSend;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /**
   * Whether response data has been written, after which a reset by the client does not count toward the rapid-reset
   * limit. Headers are not enough, because streaming calls send them before they do any work.
   */
  get isAnswered(): boolean {
    return this.#isAnswered;
  }

  /** Whether the remote end reset the stream or closed the connection before it had sent END_STREAM. */
  get isDisconnected(): boolean {
    return this.#isDisconnected;
  }

  /** Whether the last DATA frame so far was empty. */
  get wasLastDataEmpty(): boolean {
    return this.#wasLastDataEmpty;
  }

  // The methods that the handler of a gRPC call uses.

  /** Sends headers encoded by `encodeHeaders`. With `endsStream`, they are the end of the response. */
  respond(headers: Buffer, endsStream = false): void {
    if (this.#isClosed) return;
    this.#transport.sendHeaders(this.id, headers, endsStream);
    if (endsStream) this.#finish();
  }

  /** Queues data for sending. Returns false on backpressure: the caller should wait for `drained`. */
  write(bytes: Buffer): boolean {
    if (this.#isClosed || this.#ending !== undefined || bytes.length === 0) return true;
    this.#isAnswered = true;
    this.#toSend.push(bytes);
    this.#bytesToSend += bytes.length;
    // Schedule `drained` instead of calling it here. The handler may be partway through a message that takes several
    // writes, and data that it wrote from `drained` would land in the middle of that message.
    if (this.#sendData() && this.#isFull) this.#transport.wait(this);
    // Once `#isFull` is set, it stays set until `drained` is called, even if a later write finds room: the handler has
    // stopped writing and waits for that callback.
    if (this.#bytesToSend >= FULL_BYTES) this.#isFull = true;
    return !this.#isFull;
  }

  /** Reserves send window for data that bypasses `write`. Returns false if the data cannot be sent immediately. */
  spend(bytes: number): boolean {
    if (this.#bytesToSend > 0 || bytes > this.#sendWindow || this.#isClosed) return false;
    this.#sendWindow -= bytes;
    return true;
  }

  /** Ends the stream after the queued data, with optional trailers encoded by `encodeHeaders`. */
  end(trailers: Buffer = NOTHING): void {
    if (this.#isClosed || this.#ending !== undefined) return;
    this.#ending = trailers;
    this.pump();
  }

  /** Sends RST_STREAM with `code`, one of `constants.NGHTTP2_*`, and closes the stream. */
  reset(code: number): void {
    if (this.#isClosed) return;
    const payload = Buffer.alloc(4);
    payload.writeUInt32BE(code);
    this.#transport.send({ type: frameType.reset, flags: 0, stream: this.id, payload });
    this.close();
  }

  /** Buffers incoming data until `resume`. The window is not replenished meanwhile, which stops the sender. */
  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    if (this.#isDelivering) return;
    while (!this.#isPaused && this.#held.length > 0) this.#deliver(this.#held.shift() ?? NOTHING);
    this.#reportEnd();
  }

  // The methods that the HTTP/2 connection calls.

  setReader(reader: DataReader | undefined): void {
    this.#reader = reader;
    if (this.#isClosed) reader?.closed();
  }

  expectBody(contentLength: number): void {
    this.#bodyBytesLeft = contentLength;
  }

  /** Counts a frame's bytes against `content-length`. Returns false if the body is too long or ends too early. */
  admit(bodyBytes: number, endsStream: boolean): boolean {
    this.#isRemoteClosed = endsStream;
    if (this.#bodyBytesLeft === undefined) return true;
    this.#bodyBytesLeft -= bodyBytes;
    return endsStream ? this.#bodyBytesLeft === 0 : this.#bodyBytesLeft >= 0;
  }

  /** Handles a DATA frame. `frameBytes` includes padding. Throws ConnectionError if it exceeds the stream's window. */
  receive(bytes: Buffer, frameBytes: number): void {
    this.#receiveWindow -= frameBytes;
    if (this.#receiveWindow < 0) {
      throw new ConnectionError(constants.NGHTTP2_FLOW_CONTROL_ERROR, 'DATA exceeds the stream flow-control window');
    }
    this.#consume(frameBytes - bytes.length);
    this.#wasLastDataEmpty = bytes.length === 0;
    // Do not buffer empty frames: flow control does not limit their number.
    if (bytes.length === 0) return;
    if (this.#isPaused || this.#held.length > 0) keepPiece(this.#held, bytes);
    else this.#deliver(bytes);
  }

  receiveEnd(): void {
    this.#hasReceivedEnd = true;
    this.#reportEnd();
  }

  get hasReceivedEnd(): boolean {
    return this.#hasReceivedEnd;
  }

  /** Adjusts the send window by `bytes` and sends what now fits. Returns false if the window overflows. */
  widen(bytes: number): boolean {
    this.#sendWindow += bytes;
    if (this.#sendWindow > WINDOW_MAX) return false;
    this.pump();
    return true;
  }

  /** Sends the queued data and the trailers, as far as flow control allows. */
  pump(): void {
    if (!this.#sendData()) return;
    if (this.#ending !== undefined) this.#sendEnding(this.#ending);
    else if (this.#isFull) {
      this.#isFull = false;
      this.#reader?.drained();
    }
  }

  /** Sends queued data. Returns false if some remains queued, or if the last frame ended the stream. */
  #sendData(): boolean {
    let left = BURST_BYTES;
    while (this.#bytesToSend > 0) {
      const [first = NOTHING] = this.#toSend;
      const bytes = Math.min(first.length, FRAME_BYTES_MAX, this.#sendWindow, this.#transport.sendable);
      if (left <= 0 || (bytes <= 0 && this.#sendWindow > 0)) this.#transport.wait(this);
      if (left <= 0 || bytes <= 0) return false;
      left -= bytes;
      this.#bytesToSend -= bytes;
      this.#sendWindow -= bytes;
      if (bytes === first.length) this.#toSend.shift();
      else this.#toSend[0] = first.subarray(bytes);
      const isLast = this.#bytesToSend === 0 && this.#ending?.length === 0;
      this.#sendFrame(first.subarray(0, bytes), isLast);
      if (isLast) {
        this.#finish();
        return false;
      }
    }
    return true;
  }

  /** Closes the stream, drops its buffers and notifies the reader. Idempotent. */
  close(isByRemote = false): void {
    if (this.#isClosed) return;
    this.#isDisconnected = isByRemote && !this.#hasReceivedEnd;
    this.#isClosed = true;
    this.#toSend = [];
    this.#bytesToSend = 0;
    for (const bytes of this.#held.splice(0)) this.#transport.taken(bytes.length);
    this.#transport.forget(this);
    this.#reader?.closed();
  }

  #deliver(bytes: Buffer): void {
    this.#consume(bytes.length);
    if (this.#isClosed) return;
    this.#isDelivering = true;
    this.#reader?.data(bytes);
    this.#isDelivering = false;
  }

  #consume(bytes: number): void {
    if (bytes === 0) return;
    this.#transport.taken(bytes);
    this.#consumed += bytes;
    const { windowBytes } = this.#transport;
    if (this.#hasReceivedEnd || this.#isClosed || this.#consumed < windowBytes / 2) return;
    this.#receiveWindow += this.#consumed;
    this.#transport.send(windowFrame(this.id, this.#consumed));
    this.#consumed = 0;
  }

  #reportEnd(): void {
    if (!this.#hasReceivedEnd || this.#hasReportedEnd || this.#held.length > 0 || this.#isClosed) return;
    this.#hasReportedEnd = true;
    this.#reader?.ended();
  }

  #sendFrame(payload: Buffer, isLast: boolean): void {
    this.#transport.send({ type: frameType.data, flags: isLast ? flag.endStream : 0, stream: this.id, payload });
  }

  #sendEnding(trailers: Buffer): void {
    if (trailers.length === 0) {
      this.#sendFrame(NOTHING, true);
      this.#finish();
    } else this.respond(trailers, true);
  }

  /** Closes the stream after its last frame. If the client is still sending, RST_STREAM(NO_ERROR) makes it stop. */
  #finish(): void {
    if (this.#hasReceivedEnd || this.#isRemoteClosed) this.close();
    else this.reset(constants.NGHTTP2_NO_ERROR);
  }
}

export function windowFrame(stream: number, bytes: number): Frame {
  const payload = Buffer.allocUnsafe(4);
  payload.writeUInt32BE(bytes);
  return { type: frameType.window, flags: 0, stream, payload };
}
