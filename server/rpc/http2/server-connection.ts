/**
 * The serving end of a connection that speaks HTTP/2 (RFC 9113): what clients send becomes streams, and what is written to those leaves
 * fairly. Node.js has the same, but makes so many objects for each request that they cost a member half of its time.
 */
import { constants } from 'node:http2';
import type { Socket } from 'node:net';
import type { Clock, Timer } from '../../lib/clock.js';
import type { Pace } from '../call/read-throttle.js';
import { isTurnOver } from '../call/time-slices.js';
import { ConnectionError, frameSizeError, protocolError, windowOverflowError } from './connection-error.js';
import {
  checkDependency,
  contentOf,
  flag,
  type Frame,
  FRAME_BYTES_MAX,
  FrameSplitter,
  frameType,
  PREFACE,
  PRIORITY_BYTES,
  WINDOW_MAX,
} from './frames.js';
import { HEADER_PARTS_MAX, HeaderDecoder, tooManyHeaders } from './hpack-decoder.js';
import { hasPseudoHeader, hasRequestPseudoHeaders, type RequestHeaders } from './header-rules.js';
import { Keepalive, type KeepaliveMs } from './keepalive.js';
import { Outbox, UNREAD_BYTES_MAX } from './write-buffer.js';
import { ResetLimit } from './reset-limit.js';
import { RoundTrips } from './round-trips.js';
import { readSettings, serverSettings } from './settings.js';
import { type DataReader, FIRST_WINDOW_BYTES, Http2Stream, type StreamCarrier, windowFrame } from './stream.js';

export interface ConnectionOptions {
  readonly clock: Clock;
  /** At a time. */
  readonly streamsMax: number;
  /** How much may be on its way to this end before it says that it has read some: on a stream, and on the connection. */
  readonly windowBytes: number;
  /** Undefined: what this caller says must not wait for others. */
  readonly pace?: Pace | undefined;
  /** How often a silent caller is asked for a sign of life, and how long it has for that. */
  readonly keepaliveMs: KeepaliveMs;
  /** For how long nobody may ask anything at first, and then for a call that was on its way when the caller was told to ask elsewhere. */
  readonly unusedMs: { readonly timeout: number; readonly grace: number };
  /** Undefined: it was refused. */
  readonly accept: (stream: Http2Stream, headers: RequestHeaders) => DataReader | undefined;
  /** Called when the server closes the connection because the client exceeded a limit or violated the protocol. */
  readonly onError?: (error: ConnectionError) => void;
}

const ANY_STREAM = 2 ** 31 - 1;
/** Tells the caller that no header refers to an earlier one, which it may have asked for. */
const NO_TABLE = Buffer.of(0x20);
const NOTHING = Buffer.alloc(0);
/** Whoever sends less at a time is not made to wait for those who send more. */
const MUCH_BYTES = 4_096;
/** Read in one go, whatever else there is to do. */
const FRAMES_AT_ONCE = 32;
/** The last stream identifier and the error code. */
const GOAWAY_BYTES_MIN = 8;
/** For a caller to hang up once everything is said. */
const GOODBYE_MS = 2_000;

/** Of a request, until all of them are there. */
interface ArrivingHeaders {
  readonly stream: number;
  readonly isAll: boolean;
  readonly parts: Buffer[];
}

export class Http2Connection implements StreamCarrier {
  readonly windowBytes: number;
  readonly roundTrips: RoundTrips;
  readonly #socket: Socket;
  readonly #options: ConnectionOptions;
  readonly #splitter = new FrameSplitter();
  readonly #decoder = new HeaderDecoder();
  readonly #outbox: Outbox;
  readonly #resets: ResetLimit;
  readonly #keepalive: Keepalive;
  readonly #streams = new Map<number, Http2Stream>();
  /** Those that have more to say than could leave. */
  readonly #waiting = new Set<Http2Stream>();
  /** Those whose request became whole since this caller last waited for the cluster, until they are answered. */
  readonly #asked = new Set<Http2Stream>();
  #preface: Buffer | undefined = NOTHING;
  #arriving: ArrivingHeaders | undefined;
  #lastStream = 0;
  /** Later streams are refused. */
  #acceptedMax = ANY_STREAM;
  #sendWindow = FIRST_WINDOW_BYTES;
  #streamWindow = FIRST_WINDOW_BYTES;
  #receiveWindow: number;
  #taken = 0;
  #hasAnswered = false;
  #hasSettings = false;
  #isOver = false;
  #unusedTimer: Timer | undefined;

  constructor(socket: Socket, options: ConnectionOptions) {
    const { clock, windowBytes, streamsMax, unusedMs } = options;
    this.#socket = socket;
    this.#options = options;
    this.windowBytes = windowBytes;
    this.#receiveWindow = windowBytes;
    this.#resets = new ResetLimit(clock);
    this.#outbox = new Outbox(socket, () => this.#pumpWaiting());
    const ping = (payload: Buffer): void => this.send({ type: frameType.ping, flags: 0, stream: 0, payload });
    this.roundTrips = new RoundTrips(clock, ping);
    this.#keepalive = new Keepalive(clock, options.keepaliveMs, {
      ping: () => ping(Buffer.alloc(8)),
      expire: () => socket.destroy(),
    });
    this.#unusedTimer = clock.setTimer(() => this.#endUnused(), unusedMs.timeout);
    this.send(serverSettings(streamsMax, windowBytes));
    this.send(windowFrame(0, windowBytes - FIRST_WINDOW_BYTES));
    socket.on('error', () => undefined);
    socket.on('close', () => this.#over());
    socket.on('data', (chunk: Buffer) => {
      const pace = chunk.length < MUCH_BYTES ? undefined : options.pace;
      this.#read(chunk, pace);
      if (pace !== undefined) this.#readOn(pace);
    });
  }

  /** Tells the caller to ask elsewhere. What it has asked is answered, and then the connection ends. */
  drain(): void {
    if (this.#acceptedMax !== ANY_STREAM || this.#isOver) return;
    this.#acceptedMax = this.#lastStream;
    this.#sayGoodbye(this.#lastStream, constants.NGHTTP2_NO_ERROR);
    this.#endIfIdle();
  }

  // What its streams see of it

  get sendable(): number {
    return this.#outbox.takesData ? this.#sendWindow : 0;
  }

  send(frame: Frame): void {
    if (this.#isOver) return;
    if (frame.type === frameType.data) this.#sendWindow -= frame.payload.length;
    this.#outbox.add(frame);
    if (!this.#outbox.isFull || this.#socket.destroyed) return;
    const message = `the client has left more than ${UNREAD_BYTES_MAX} bytes unread`;
    this.#options.onError?.(new ConnectionError(constants.NGHTTP2_ENHANCE_YOUR_CALM, message));
    this.#socket.destroy();
  }

  sendHeaders(stream: number, headers: Buffer, isAll: boolean): void {
    let rest = this.#hasAnswered ? headers : Buffer.concat([NO_TABLE, headers]);
    this.#hasAnswered = true;
    let type: number = frameType.headers;
    let flags = isAll ? flag.endStream : 0;
    for (; rest.length > FRAME_BYTES_MAX; rest = rest.subarray(FRAME_BYTES_MAX)) {
      this.send({ type, flags, stream, payload: rest.subarray(0, FRAME_BYTES_MAX) });
      type = frameType.continuation;
      flags = 0;
    }
    this.send({ type, flags: flags | flag.endHeaders, stream, payload: rest });
  }

  /** Whoever waits already keeps its place. */
  wait(stream: Http2Stream): void {
    this.#waiting.add(stream);
  }

  taken(bytes: number): void {
    this.#taken += bytes;
    if (this.#taken < this.windowBytes / 2) return;
    this.#receiveWindow += this.#taken;
    this.send(windowFrame(0, this.#taken));
    this.#taken = 0;
  }

  forget(stream: Http2Stream): void {
    this.#streams.delete(stream.id);
    this.#waiting.delete(stream);
    this.#asked.delete(stream);
    this.#endIfIdle();
  }

  // What comes in

  /** With a `pace` it stops when others should have their turn. */
  #read(chunk: Buffer, pace?: Pace): void {
    if (this.#isOver) return;
    this.#keepalive.noteActivity();
    try {
      const frames = this.#preface === undefined ? chunk : this.#afterPreface(chunk);
      this.#splitter.add(frames, pace === undefined ? this.#take : this.#takeInTurns());
    } catch (error) {
      if (!(error instanceof ConnectionError)) throw error;
      this.#fail(error);
    }
  }

  /** Reads on once others have had their turn, and the cluster is no longer behind with the many requests that came from here. */
  #readOn(pace: Pace): void {
    const isBehind = pace.isBehind(this.#asked.size);
    if (!isBehind && !isTurnOver()) {
      this.#socket.resume();
      return;
    }
    this.#socket.pause();
    const open = (): number => this.#asked.size;
    void pace.caughtUp(open).then(() => {
      // What is still open may stay so for long, like a call for a lock. Nobody waits for it twice.
      if (isBehind) this.#asked.clear();
      this.#read(NOTHING, pace);
      this.#readOn(pace);
    });
  }

  #afterPreface(chunk: Buffer): Buffer {
    const begun = Buffer.concat([this.#preface ?? NOTHING, chunk]);
    const length = Math.min(begun.length, PREFACE.length);
    if (!begun.subarray(0, length).equals(PREFACE.subarray(0, length))) throw protocolError('no preface of HTTP/2');
    if (length < PREFACE.length) {
      this.#preface = begun;
      return NOTHING;
    }
    this.#preface = undefined;
    return begun.subarray(length);
  }

  #takeInTurns(): (frame: Frame) => boolean {
    // A turn counts from the first question.
    isTurnOver();
    let count = 0;
    return (frame) => {
      count += 1;
      return this.#take(frame) && (count % FRAMES_AT_ONCE !== 0 || !isTurnOver());
    };
  }

  readonly #take = (frame: Frame): boolean => {
    if (this.#arriving !== undefined && frame.type !== frameType.continuation) {
      throw protocolError('headers that do not end');
    }
    if (!this.#hasSettings && (frame.type !== frameType.settings || (frame.flags & flag.ack) !== 0)) {
      throw protocolError('the connection preface must end with a SETTINGS frame');
    }
    this.#hasSettings = true;
    switch (frame.type) {
      case frameType.data:
        this.#data(frame);
        break;
      case frameType.headers:
        this.#headers(frame);
        break;
      case frameType.continuation:
        this.#continuation(frame);
        break;
      case frameType.reset:
        this.#reset(frame);
        break;
      case frameType.priority:
        this.#priority(frame);
        break;
      case frameType.settings:
        this.#settings(frame);
        break;
      case frameType.promise:
        throw protocolError('a promise of a client');
      case frameType.ping:
        expectBytes(frame, 8);
        if (frame.stream !== 0) throw protocolError('a ping on a stream');
        if ((frame.flags & flag.ack) === 0) this.send({ ...frame, flags: flag.ack });
        else this.roundTrips.acknowledge(frame.payload);
        break;
      case frameType.window:
        this.#window(frame);
        break;
      case frameType.goAway:
        // No action is needed: the server opens no streams, and the client closes the connection.
        if (frame.stream !== 0) throw protocolError(`GOAWAY on stream ${frame.stream}`);
        if (frame.payload.length < GOAWAY_BYTES_MIN) throw frameSizeError(frame);
        break;
      // Frames of unknown types are ignored.
      default:
    }
    return !this.#isOver;
  };

  /** Undefined: it is over, and what comes for it is on its way since before. */
  #streamOf({ stream }: Frame): Http2Stream | undefined {
    if (stream % 2 === 0 || stream > this.#lastStream) throw protocolError('a frame for a stream that has not begun');
    return this.#streams.get(stream);
  }

  #data(frame: Frame): void {
    const stream = this.#streamOf(frame);
    const { length } = frame.payload;
    this.#receiveWindow -= length;
    if (this.#receiveWindow < 0) {
      throw new ConnectionError(constants.NGHTTP2_FLOW_CONTROL_ERROR, 'more data than the window of the connection');
    }
    const bytes = contentOf(frame);
    const isLast = (frame.flags & flag.endStream) !== 0;
    if (stream === undefined || stream.isHeard || !stream.admit(bytes.length, isLast)) {
      this.taken(length);
      this.#blame(
        stream,
        stream?.isHeard === true ? constants.NGHTTP2_STREAM_CLOSED : constants.NGHTTP2_PROTOCOL_ERROR,
      );
      return;
    }
    stream.receive(bytes, length);
    if (isLast) this.#hearEnd(stream);
  }

  #headers(frame: Frame): void {
    const { stream, flags } = frame;
    if (stream % 2 === 0) throw protocolError('a stream of a client has an odd number');
    this.#arriving = { stream, isAll: (flags & flag.endStream) !== 0, parts: [] };
    this.#addHeaders(contentOf(frame), flags);
  }

  #continuation(frame: Frame): void {
    if (this.#arriving?.stream !== frame.stream) throw protocolError('headers that have not begun');
    this.#addHeaders(frame.payload, frame.flags);
  }

  #addHeaders(part: Buffer, flags: number): void {
    const arriving = this.#arriving;
    if (arriving === undefined) return;
    arriving.parts.push(part);
    if (arriving.parts.length > HEADER_PARTS_MAX) throw tooManyHeaders();
    if ((flags & flag.endHeaders) === 0) return;
    this.#arriving = undefined;
    const { parts, stream, isAll } = arriving;
    const headers = this.#decoder.decode(parts.length === 1 ? part : Buffer.concat(parts));
    if (stream > this.#lastStream) this.#open(stream, headers, isAll);
    else this.#trailers(stream, headers, isAll);
  }

  #open(id: number, headers: RequestHeaders | number, isAll: boolean): void {
    this.#lastStream = id;
    this.#unusedTimer?.cancel();
    this.#unusedTimer = undefined;
    const isRefused = id > this.#acceptedMax || this.#streams.size >= this.#options.streamsMax;
    const stream = new Http2Stream(id, this, this.#streamWindow);
    this.#streams.set(id, stream);
    if (isRefused) stream.reset(constants.NGHTTP2_REFUSED_STREAM);
    else if (typeof headers === 'number') stream.reset(headers);
    else this.#accept(stream, headers, isAll);
    if (isAll) this.#hearEnd(stream);
  }

  #accept(stream: Http2Stream, headers: RequestHeaders, isAll: boolean): void {
    const { 'content-length': contentLength } = headers;
    if (contentLength !== undefined) stream.expectBody(Number(contentLength));
    if (hasRequestPseudoHeaders(headers) && stream.admit(0, isAll))
      stream.attend(this.#options.accept(stream, headers));
    else stream.reset(constants.NGHTTP2_PROTOCOL_ERROR);
  }

  /** Handles a header block that opens no stream. Valid trailers end the request, and their fields are discarded. */
  #trailers(id: number, fields: RequestHeaders | number, isAll: boolean): void {
    const stream = this.#streams.get(id);
    const isRequest = typeof fields !== 'number' && hasPseudoHeader(fields);
    if (stream === undefined) {
      // Trailers may have been in flight when the stream was reset, but a new request needs a new identifier.
      if (isRequest) throw protocolError(`a request on stream ${id} after stream ${this.#lastStream}`);
    } else if (stream.isHeard) this.#blame(stream, constants.NGHTTP2_STREAM_CLOSED);
    else if (typeof fields === 'number') this.#blame(stream, fields);
    else if (isAll && !isRequest && stream.admit(0, true)) this.#hearEnd(stream);
    else this.#blame(stream, constants.NGHTTP2_PROTOCOL_ERROR);
  }

  #hearEnd(stream: Http2Stream | undefined): void {
    if (stream?.isClosed === false) this.#asked.add(stream);
    stream?.receiveEnd();
  }

  /** Ends a stream for what the caller did: as good a way to take back a call as any other. */
  #blame(stream: Http2Stream | undefined, code: number): void {
    if (stream === undefined) return;
    this.#resets.chargeReset();
    stream.reset(code);
  }

  #settings(frame: Frame): void {
    const window = readSettings(frame) ?? this.#streamWindow;
    if ((frame.flags & flag.ack) !== 0) return;
    // First: until the client hears that, it takes no more than before.
    this.send({ type: frameType.settings, flags: flag.ack, stream: 0, payload: NOTHING });
    const change = window - this.#streamWindow;
    if (change === 0) return;
    this.#resets.chargeWindowChange(this.#streams.size);
    this.#streamWindow = window;
    for (const stream of this.#streams.values()) if (!stream.widen(change)) throw windowOverflowError();
  }

  /** Priorities are validated and then ignored. */
  #priority(frame: Frame): void {
    if (frame.stream === 0) throw protocolError('PRIORITY on stream 0');
    const stream = this.#streams.get(frame.stream);
    if (frame.payload.length === PRIORITY_BYTES) checkDependency(frame, 0);
    else if (stream !== undefined) this.#blame(stream, constants.NGHTTP2_FRAME_SIZE_ERROR);
    // An idle or closed stream must not be reset.
    else throw frameSizeError(frame);
  }

  #reset(frame: Frame): void {
    expectBytes(frame, 4);
    const stream = this.#streamOf(frame);
    if (stream?.isAnswered === false) this.#resets.chargeReset();
    stream?.close();
  }

  #window(frame: Frame): void {
    expectBytes(frame, 4);
    const bytes = frame.payload.readUInt32BE(0) & WINDOW_MAX;
    if (frame.stream !== 0) {
      const stream = this.#streamOf(frame);
      if (bytes === 0) this.#blame(stream, constants.NGHTTP2_PROTOCOL_ERROR);
      else if (stream?.widen(bytes) === false) this.#blame(stream, constants.NGHTTP2_FLOW_CONTROL_ERROR);
      return;
    }
    if (bytes === 0) throw protocolError('a window that grows by nothing');
    this.#sendWindow += bytes;
    if (this.#sendWindow > WINDOW_MAX) throw windowOverflowError();
    this.#pumpWaiting();
  }

  /** Whoever has more to say after its turn waits again, behind the others. */
  #pumpWaiting(): void {
    for (const stream of this.#waiting) {
      if (this.sendable <= 0) return;
      this.#waiting.delete(stream);
      stream.pump();
    }
  }

  // How it ends

  #fail(error: ConnectionError): void {
    this.#options.onError?.(error);
    // The last stream identifier must not exceed that of an earlier GOAWAY.
    this.#sayGoodbye(Math.min(this.#lastStream, this.#acceptedMax), error.code, error.message);
    this.#end();
  }

  #sayGoodbye(lastStream: number, code: number, why = ''): void {
    const payload = Buffer.alloc(8 + why.length);
    payload.writeUInt32BE(lastStream);
    payload.writeUInt32BE(code, 4);
    payload.write(why, 8, 'latin1');
    this.send({ type: frameType.goAway, flags: 0, stream: 0, payload });
  }

  #endIfIdle(): void {
    if (this.#acceptedMax !== ANY_STREAM && this.#streams.size === 0) this.#end();
  }

  #end(): void {
    if (this.#isOver) return;
    this.#outbox.flush();
    // Not closed at once: a caller that still sends something would lose what it has not read yet.
    this.#socket.end();
    this.#over();
    const timer = this.#options.clock.setTimer(() => this.#socket.destroy(), GOODBYE_MS);
    this.#socket.once('close', () => timer.cancel());
  }

  #over(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#keepalive.stop();
    this.#unusedTimer?.cancel();
    for (const stream of this.#streams.values()) stream.close();
  }

  #endUnused(): void {
    const message = `no request within ${this.#options.unusedMs.timeout} ms`;
    this.#options.onError?.(new ConnectionError(constants.NGHTTP2_NO_ERROR, message));
    this.#sayGoodbye(ANY_STREAM, constants.NGHTTP2_NO_ERROR);
    this.#unusedTimer = this.#options.clock.setTimer(() => this.drain(), this.#options.unusedMs.grace);
  }
}

function expectBytes(frame: Frame, bytes: number): void {
  if (frame.payload.length !== bytes) throw frameSizeError(frame);
}
