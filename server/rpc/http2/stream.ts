/** A request and its answer on a connection of HTTP/2: data both ways, each no faster than the other end takes it. */
import { constants } from 'node:http2';
import { keepPiece } from '../../lib/pieces.js';
import { ConnectionError } from './connection-error.js';
import { flag, FRAME_BYTES_MAX, type Frame, frameType, WINDOW_MAX } from './frames.js';

/** Who takes what the caller says. */
export interface DataReader {
  /** Part of what was read from the network: whoever keeps it copies it. */
  data(bytes: Buffer): void;
  /** The caller says no more. */
  ended(): void;
  /** The stream takes more, after a write that said it did not. */
  drained(): void;
  /** Once, and the last thing, whatever ended it. */
  closed(): void;
}

/** What a stream needs of its connection. */
export interface StreamCarrier {
  /** Of data that may leave now, on all streams together. */
  readonly sendable: number;
  readonly windowBytes: number;
  send(frame: Frame): void;
  /** `isAll`: the answer ends with them. */
  sendHeaders(stream: number, headers: Buffer, isAll: boolean): void;
  /** `pump` is to be called when more may leave. */
  wait(stream: Http2Stream): void;
  /** The reader has taken so many bytes. */
  taken(bytes: number): void;
  forget(stream: Http2Stream): void;
}

/** So much may wait to leave before whoever writes is asked to stop. */
const FULL_BYTES = 64 * 1024;
/** Then other streams have their turn. */
const TURN_BYTES = 64 * 1024;
/** Of each connection and each stream, until somebody says something else. */
export const FIRST_WINDOW_BYTES = 65_535;
const NOTHING = Buffer.alloc(0);

export class Http2Stream {
  readonly id: number;
  readonly #carrier: StreamCarrier;
  #reader: DataReader | undefined;
  /** How much the caller takes. */
  #sendWindow: number;
  #toSend: Buffer[] = [];
  #bytesToSend = 0;
  #isFull = false;
  /** What comes after the data; undefined while there may be more. */
  #ending: Buffer | undefined;
  /** How much the caller may send. */
  #receiveWindow: number;
  #taken = 0;
  #isPaused = false;
  /** The reader is told of a piece right now: others come behind it. */
  #isTelling = false;
  /** What came while nobody wanted it. */
  readonly #held: Buffer[] = [];
  /** The caller has said all, and the reader knows. */
  #isHeard = false;
  #isHeardOut = false;
  #isClosed = false;
  #isAnswered = false;
  /** Bytes that the request's content-length still announces. Undefined without that header. */
  #bodyBytesLeft: number | undefined;
  /** END_STREAM has arrived. Unlike `#isHeard`, this is set before the reader sees the frame that carries the flag. */
  #isRemoteClosed = false;
  #wasLastDataEmpty = false;

  constructor(id: number, carrier: StreamCarrier, sendWindow: number) {
    this.id = id;
    this.#carrier = carrier;
    this.#sendWindow = sendWindow;
    this.#receiveWindow = carrier.windowBytes;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Whether response data has been written. Headers do not count: streaming calls send them before they do any work. */
  get isAnswered(): boolean {
    return this.#isAnswered;
  }

  /** Whether the last DATA frame so far was empty. */
  get wasLastDataEmpty(): boolean {
    return this.#wasLastDataEmpty;
  }

  // What whoever answers sees of it

  /** Headers as `encodeHeaders` makes them. `isAll`: there is nothing else to say. */
  respond(headers: Buffer, isAll = false): void {
    if (this.#isClosed) return;
    this.#carrier.sendHeaders(this.id, headers, isAll);
    if (isAll) this.#said();
  }

  /** False: it wants no more before `drained`. */
  write(bytes: Buffer): boolean {
    if (this.#isClosed || this.#ending !== undefined || bytes.length === 0) return true;
    this.#isAnswered = true;
    this.#toSend.push(bytes);
    this.#bytesToSend += bytes.length;
    // Not told from here that there is room again: what it would write then would overtake the rest of what it is writing.
    if (this.#sendData() && this.#isFull) this.#carrier.wait(this);
    // Whoever was told to wait is waiting, also if another write finds room.
    if (this.#bytesToSend >= FULL_BYTES) this.#isFull = true;
    return !this.#isFull;
  }

  /** For data that leave at once beside `write`. False: they have to wait. */
  spend(bytes: number): boolean {
    if (this.#bytesToSend > 0 || bytes > this.#sendWindow || this.#isClosed) return false;
    this.#sendWindow -= bytes;
    return true;
  }

  /** `trailers`: as for `respond`. */
  end(trailers: Buffer = NOTHING): void {
    if (this.#isClosed || this.#ending !== undefined) return;
    this.#ending = trailers;
    this.pump();
  }

  /** Ends it for both sides. `code`: constants.NGHTTP2_... */
  reset(code: number): void {
    if (this.#isClosed) return;
    const payload = Buffer.alloc(4);
    payload.writeUInt32BE(code);
    this.#carrier.send({ type: frameType.reset, flags: 0, stream: this.id, payload });
    this.close();
  }

  /** The reader wants no more for now. */
  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    if (this.#isTelling) return;
    while (!this.#isPaused && this.#held.length > 0) this.#deliver(this.#held.shift() ?? NOTHING);
    this.#tellEnd();
  }

  // What the connection sees of it

  attend(reader: DataReader | undefined): void {
    this.#reader = reader;
    if (this.#isClosed) reader?.closed();
  }

  expectBody(contentLength: number): void {
    this.#bodyBytesLeft = contentLength;
  }

  /** Accounts for a frame of the request before it is delivered. Returns false if the body contradicts the content-length. */
  admit(bodyBytes: number, endsStream: boolean): boolean {
    this.#isRemoteClosed = endsStream;
    if (this.#bodyBytesLeft === undefined) return true;
    this.#bodyBytesLeft -= bodyBytes;
    return endsStream ? this.#bodyBytesLeft === 0 : this.#bodyBytesLeft >= 0;
  }

  /** `frameBytes`: with what filled the frame up. Throws ConnectionError for more than was allowed. */
  receive(bytes: Buffer, frameBytes: number): void {
    this.#receiveWindow -= frameBytes;
    if (this.#receiveWindow < 0) {
      throw new ConnectionError(constants.NGHTTP2_FLOW_CONTROL_ERROR, 'more data than the window of a stream');
    }
    this.#took(frameBytes - bytes.length);
    this.#wasLastDataEmpty = bytes.length === 0;
    // No window bounds how many of them come.
    if (bytes.length === 0) return;
    if (this.#isPaused || this.#held.length > 0) keepPiece(this.#held, bytes);
    else this.#deliver(bytes);
  }

  receiveEnd(): void {
    this.#isHeard = true;
    this.#tellEnd();
  }

  get isHeard(): boolean {
    return this.#isHeard;
  }

  /** False: that is more than a window may be. */
  widen(bytes: number): boolean {
    this.#sendWindow += bytes;
    if (this.#sendWindow > WINDOW_MAX) return false;
    this.pump();
    return true;
  }

  /** Sends what may leave now. */
  pump(): void {
    if (!this.#sendData()) return;
    if (this.#ending !== undefined) this.#sendEnding(this.#ending);
    else if (this.#isFull) {
      this.#isFull = false;
      this.#reader?.drained();
    }
  }

  /** False: some has to wait, or it was the last of all. */
  #sendData(): boolean {
    let left = TURN_BYTES;
    while (this.#bytesToSend > 0) {
      const [first = NOTHING] = this.#toSend;
      const bytes = Math.min(first.length, FRAME_BYTES_MAX, this.#sendWindow, this.#carrier.sendable);
      if (left <= 0 || (bytes <= 0 && this.#sendWindow > 0)) this.#carrier.wait(this);
      if (left <= 0 || bytes <= 0) return false;
      left -= bytes;
      this.#bytesToSend -= bytes;
      this.#sendWindow -= bytes;
      if (bytes === first.length) this.#toSend.shift();
      else this.#toSend[0] = first.subarray(bytes);
      const isLast = this.#bytesToSend === 0 && this.#ending?.length === 0;
      this.#sendFrame(first.subarray(0, bytes), isLast);
      if (isLast) {
        this.#said();
        return false;
      }
    }
    return true;
  }

  /** The caller has gone, or everything is said. Safe to call again. */
  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#toSend = [];
    this.#bytesToSend = 0;
    for (const bytes of this.#held.splice(0)) this.#carrier.taken(bytes.length);
    this.#carrier.forget(this);
    this.#reader?.closed();
  }

  #deliver(bytes: Buffer): void {
    this.#took(bytes.length);
    if (this.#isClosed) return;
    this.#isTelling = true;
    this.#reader?.data(bytes);
    this.#isTelling = false;
  }

  #took(bytes: number): void {
    if (bytes === 0) return;
    this.#carrier.taken(bytes);
    this.#taken += bytes;
    const { windowBytes } = this.#carrier;
    if (this.#isHeard || this.#isClosed || this.#taken < windowBytes / 2) return;
    this.#receiveWindow += this.#taken;
    this.#carrier.send(windowFrame(this.id, this.#taken));
    this.#taken = 0;
  }

  #tellEnd(): void {
    if (!this.#isHeard || this.#isHeardOut || this.#held.length > 0 || this.#isClosed) return;
    this.#isHeardOut = true;
    this.#reader?.ended();
  }

  #sendFrame(payload: Buffer, isLast: boolean): void {
    this.#carrier.send({ type: frameType.data, flags: isLast ? flag.endStream : 0, stream: this.id, payload });
  }

  #sendEnding(trailers: Buffer): void {
    if (trailers.length === 0) {
      this.#sendFrame(NOTHING, true);
      this.#said();
    } else this.respond(trailers, true);
  }

  /** A caller that goes on sending is asked to stop: nobody listens any more. */
  #said(): void {
    if (this.#isHeard || this.#isRemoteClosed) this.close();
    else this.reset(constants.NGHTTP2_NO_ERROR);
  }
}

export function windowFrame(stream: number, bytes: number): Frame {
  const payload = Buffer.allocUnsafe(4);
  payload.writeUInt32BE(bytes);
  return { type: frameType.window, flags: 0, stream, payload };
}
