/**
 * The server side of an HTTP/2 connection (RFC 9113). It demultiplexes frames into streams, and sends the streams' data
 * round-robin. node:http2 is not used because its allocations per request cost a member half of its CPU time.
 */
import { constants } from 'node:http2';
import type { Socket } from 'node:net';
import type { Clock, Timer } from '../../lib/clock.ts';
import type { ReadThrottle } from '../call/read-throttle.ts';
import { isClosedByRemote } from '../call/remote-close.ts';
import { isSliceUsedUp } from '../call/time-slices.ts';
import { ConnectionError, protocolError, windowOverflowError } from './connection-error.ts';
import {
  checkDependency,
  unpadPayload,
  flag,
  type Frame,
  FRAME_BYTES_MAX,
  frameSizeError,
  FrameSplitter,
  frameType,
  GOAWAY_STREAM_ID,
  PREFACE,
  PRIORITY_BYTES,
  WINDOW_MAX,
} from './frames.ts';
import { HEADER_PARTS_MAX, HeaderDecoder, tooManyHeaders } from './hpack-decoder.ts';
import { hasPseudoHeader, hasRequestPseudoHeaders, type RequestHeaders } from './header-rules.ts';
import { Keepalive, type KeepaliveMs } from './keepalive.ts';
import { WriteBuffer, UNREAD_BYTES_MAX } from './write-buffer.ts';
import { ResetLimit } from './reset-limit.ts';
import { RoundTrips } from './round-trips.ts';
import { readSettings, serverSettings } from './settings.ts';
import { type DataReader, INITIAL_WINDOW_BYTES, Http2Stream, type StreamTransport, windowFrame } from './stream.ts';

export interface ConnectionOptions {
  readonly clock: Clock;
  /** Maximum number of concurrent streams. */
  readonly streamsMax: number;
  /** The flow-control receive window, of each stream and of the connection. */
  readonly windowBytes: number;
  /** Throttles reading from a client that floods the member. Undefined disables throttling for this connection. */
  readonly throttle?: ReadThrottle | undefined;
  /** When to ping a silent client, and how long it has to respond. */
  readonly keepaliveMs: KeepaliveMs;
  /** For a connection that sends no request: the time until GOAWAY, then the grace period for a request in flight. */
  readonly unusedMs: { readonly timeout: number; readonly grace: number };
  /** Called for each new request. Returns the reader of its body, or undefined if the request was rejected. */
  readonly accept: (stream: Http2Stream, headers: RequestHeaders) => DataReader | undefined;
  /** Called when the server closes the connection because the client exceeded a limit or violated the protocol. */
  readonly onError?: (error: ConnectionError) => void;
}

const ANY_STREAM = 2 ** 31 - 1;
/**
 * An HPACK instruction that sets the dynamic table size to 0. It starts the first response's headers, because HPACK
 * requires a size update if the client has lowered SETTINGS_HEADER_TABLE_SIZE.
 */
const NO_TABLE = Buffer.of(0x20);
const NOTHING = Buffer.alloc(0);
/** Smaller reads are never throttled, so that light clients do not wait behind heavy ones. */
const THROTTLED_READ_BYTES_MIN = 4_096;
/** The number of frames processed between two checks of whether to yield to the event loop. */
const FRAMES_AT_ONCE = 32;
/** The minimum GOAWAY payload: the last stream ID and the error code. */
const GOAWAY_BYTES_MIN = 8;
/** How long the client has to close the socket after the server has ended its side. */
const LINGER_MS = 2_000;

/** A header block whose CONTINUATION frames have not all arrived. */
interface ArrivingHeaders {
  readonly stream: number;
  readonly endsStream: boolean;
  readonly parts: Buffer[];
}

export class Http2Connection implements StreamTransport {
  readonly windowBytes: number;
  readonly roundTrips: RoundTrips;
  readonly #socket: Socket;
  readonly #options: ConnectionOptions;
  readonly #splitter = new FrameSplitter();
  readonly #decoder = new HeaderDecoder();
  readonly #writeBuffer: WriteBuffer;
  readonly #resets: ResetLimit;
  readonly #keepalive: Keepalive;
  readonly #streams = new Map<number, Http2Stream>();
  /** Streams with data that could not be sent yet, in round-robin order. */
  readonly #waiting = new Set<Http2Stream>();
  /**
   * The calls that count toward throttling this connection's reads: open streams whose request has fully arrived since
   * the connection was last throttled.
   */
  readonly #unanswered = new Set<Http2Stream>();
  #preface: Buffer | undefined = NOTHING;
  #arriving: ArrivingHeaders | undefined;
  #lastStream = 0;
  /** The highest stream ID accepted. `drain` lowers it, and later streams are refused. */
  #acceptedMax = ANY_STREAM;
  #sendWindow = INITIAL_WINDOW_BYTES;
  #streamWindow = INITIAL_WINDOW_BYTES;
  #receiveWindow: number;
  #consumed = 0;
  #hasAnswered = false;
  #hasSettings = false;
  #isClosed = false;
  #unusedTimer: Timer | undefined;

  constructor(socket: Socket, options: ConnectionOptions) {
    const { clock, windowBytes, streamsMax, unusedMs } = options;
    this.#socket = socket;
    this.#options = options;
    this.windowBytes = windowBytes;
    this.#receiveWindow = windowBytes;
    this.#resets = new ResetLimit(clock);
    this.#writeBuffer = new WriteBuffer(socket, () => this.#pumpWaiting());
    this.roundTrips = new RoundTrips(clock, (payload) => this.ping(payload));
    this.#keepalive = new Keepalive(clock, options.keepaliveMs, {
      ping: () => this.ping(),
      expire: () => socket.destroy(),
    });
    this.#unusedTimer = clock.setTimer(() => this.#endUnused(), unusedMs.timeout);
    this.send(serverSettings(streamsMax, windowBytes));
    this.send(windowFrame(0, windowBytes - INITIAL_WINDOW_BYTES));
    socket.on('error', () => undefined);
    socket.on('close', () => this.#close(isClosedByRemote(socket)));
    socket.on('data', (chunk: Buffer) => {
      const throttle = chunk.length < THROTTLED_READ_BYTES_MIN ? undefined : options.throttle;
      this.#read(chunk, throttle);
      if (throttle !== undefined) this.#resumeReading(throttle);
    });
  }

  /** Shuts down gracefully: sends GOAWAY, finishes the open streams, and then closes the connection. */
  drain(): void {
    if (this.#acceptedMax !== ANY_STREAM || this.#isClosed) return;
    this.#acceptedMax = this.#lastStream;
    this.#sendGoAway(this.#lastStream, constants.NGHTTP2_NO_ERROR);
    this.#endIfIdle();
  }

  ping(payload: Buffer = Buffer.alloc(8)): void {
    this.send({ type: frameType.ping, flags: 0, stream: 0, payload });
  }

  // StreamTransport: the methods that the streams call.

  get sendable(): number {
    return this.#writeBuffer.takesData ? this.#sendWindow : 0;
  }

  send(frame: Frame): void {
    if (this.#isClosed) return;
    if (frame.type === frameType.data) this.#sendWindow -= frame.payload.length;
    this.#writeBuffer.add(frame);
    if (!this.#writeBuffer.isFull || this.#socket.destroyed) return;
    const message = `the client has left more than ${UNREAD_BYTES_MAX} bytes unread`;
    this.#options.onError?.(new ConnectionError(constants.NGHTTP2_ENHANCE_YOUR_CALM, message));
    this.#socket.destroy();
  }

  sendHeaders(stream: number, headers: Buffer, endsStream: boolean): void {
    let rest = this.#hasAnswered ? headers : Buffer.concat([NO_TABLE, headers]);
    this.#hasAnswered = true;
    let type: number = frameType.headers;
    let flags = endsStream ? flag.endStream : 0;
    for (; rest.length > FRAME_BYTES_MAX; rest = rest.subarray(FRAME_BYTES_MAX)) {
      this.send({ type, flags, stream, payload: rest.subarray(0, FRAME_BYTES_MAX) });
      type = frameType.continuation;
      flags = 0;
    }
    this.send({ type, flags: flags | flag.endHeaders, stream, payload: rest });
  }

  /** Queues a stream for sending. A stream that is already queued keeps its position. */
  wait(stream: Http2Stream): void {
    this.#waiting.add(stream);
  }

  taken(bytes: number): void {
    this.#consumed += bytes;
    if (this.#consumed < this.windowBytes / 2) return;
    this.#receiveWindow += this.#consumed;
    this.send(windowFrame(0, this.#consumed));
    this.#consumed = 0;
  }

  forget(stream: Http2Stream): void {
    this.#streams.delete(stream.id);
    this.#waiting.delete(stream);
    this.#unanswered.delete(stream);
    this.#endIfIdle();
  }

  // Incoming frames.

  /**
   * Processes received bytes. With `throttle`, it stops once this event loop iteration's time budget for reading is
   * used up, and keeps the remaining frames for the next call.
   */
  #read(chunk: Buffer, throttle?: ReadThrottle): void {
    if (this.#isClosed) return;
    this.#keepalive.noteActivity();
    try {
      const frames = this.#preface === undefined ? chunk : this.#afterPreface(chunk);
      this.#splitter.add(frames, throttle === undefined ? this.#take : this.#takeInSlices());
    } catch (error) {
      if (!(error instanceof ConnectionError)) throw error;
      this.#fail(error);
    }
  }

  /**
   * Resumes reading the socket. It first waits if this event loop iteration has spent too long on reading requests, or
   * if this client has too many pending calls.
   */
  #resumeReading(throttle: ReadThrottle): void {
    const isBehind = throttle.isBehind(this.#unanswered.size);
    if (!isBehind && !isSliceUsedUp()) {
      this.#socket.resume();
      return;
    }
    this.#socket.pause();
    const open = (): number => this.#unanswered.size;
    void throttle.caughtUp(open).then(() => {
      // Calls that are still pending no longer count toward throttling. Some, such as lock waits, stay open for a long
      // time and would otherwise throttle the client again and again.
      if (isBehind) this.#unanswered.clear();
      this.#read(NOTHING, throttle);
      this.#resumeReading(throttle);
    });
  }

  #afterPreface(chunk: Buffer): Buffer {
    const begun = Buffer.concat([this.#preface ?? NOTHING, chunk]);
    const length = Math.min(begun.length, PREFACE.length);
    if (!begun.subarray(0, length).equals(PREFACE.subarray(0, length)))
      throw protocolError('invalid HTTP/2 connection preface');
    if (length < PREFACE.length) {
      this.#preface = begun;
      return NOTHING;
    }
    this.#preface = undefined;
    return begun.subarray(length);
  }

  #takeInSlices(): (frame: Frame) => boolean {
    // The result is ignored: the call only starts timing how long this event loop iteration spends on reading.
    isSliceUsedUp();
    let count = 0;
    return (frame) => {
      count += 1;
      return this.#take(frame) && (count % FRAMES_AT_ONCE !== 0 || !isSliceUsedUp());
    };
  }

  readonly #take = (frame: Frame): boolean => {
    if (this.#arriving !== undefined && frame.type !== frameType.continuation) {
      throw protocolError('expected a CONTINUATION frame');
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
        throw protocolError('PUSH_PROMISE from a client');
      case frameType.ping:
        expectBytes(frame, 8);
        if (frame.stream !== 0) throw protocolError('PING on a stream other than 0');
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
    return !this.#isClosed;
  };

  /** Returns the frame's stream, or undefined if it has closed and the frame was already in flight. */
  #streamOf({ stream }: Frame): Http2Stream | undefined {
    if (stream % 2 === 0 || stream > this.#lastStream) throw protocolError('frame on an idle stream');
    return this.#streams.get(stream);
  }

  #data(frame: Frame): void {
    const stream = this.#streamOf(frame);
    const { length } = frame.payload;
    this.#receiveWindow -= length;
    if (this.#receiveWindow < 0) {
      throw new ConnectionError(
        constants.NGHTTP2_FLOW_CONTROL_ERROR,
        'DATA exceeds the connection flow-control window',
      );
    }
    const bytes = unpadPayload(frame);
    const isLast = (frame.flags & flag.endStream) !== 0;
    if (stream === undefined || stream.hasReceivedEnd || !stream.admit(bytes.length, isLast)) {
      this.taken(length);
      this.#resetForError(
        stream,
        stream?.hasReceivedEnd === true ? constants.NGHTTP2_STREAM_CLOSED : constants.NGHTTP2_PROTOCOL_ERROR,
      );
      return;
    }
    stream.receive(bytes, length);
    if (isLast) this.#receiveEnd(stream);
  }

  #headers(frame: Frame): void {
    const { stream, flags } = frame;
    if (stream % 2 === 0) throw protocolError('a client stream ID must be odd');
    this.#arriving = { stream, endsStream: (flags & flag.endStream) !== 0, parts: [] };
    this.#addHeaders(this.#arriving, unpadPayload(frame), flags);
  }

  #continuation(frame: Frame): void {
    if (this.#arriving?.stream !== frame.stream) throw protocolError('unexpected CONTINUATION frame');
    this.#addHeaders(this.#arriving, frame.payload, frame.flags);
  }

  #addHeaders(arriving: ArrivingHeaders, part: Buffer, flags: number): void {
    arriving.parts.push(part);
    if (arriving.parts.length > HEADER_PARTS_MAX) throw tooManyHeaders();
    if ((flags & flag.endHeaders) === 0) return;
    this.#arriving = undefined;
    const { parts, stream, endsStream } = arriving;
    const headers = this.#decoder.decode(parts.length === 1 ? part : Buffer.concat(parts));
    if (stream > this.#lastStream) this.#open(stream, headers, endsStream);
    else this.#trailers(stream, headers, endsStream);
  }

  #open(id: number, headers: RequestHeaders | number, endsStream: boolean): void {
    if (id >= GOAWAY_STREAM_ID && this.#lastStream < GOAWAY_STREAM_ID)
      this.#sendGoAway(this.#acceptedMax, constants.NGHTTP2_NO_ERROR);
    this.#lastStream = id;
    this.#unusedTimer?.cancel();
    this.#unusedTimer = undefined;
    const isRefused = id > this.#acceptedMax || this.#streams.size >= this.#options.streamsMax;
    const stream = new Http2Stream(id, this, this.#streamWindow);
    this.#streams.set(id, stream);
    if (isRefused) stream.reset(constants.NGHTTP2_REFUSED_STREAM);
    else if (typeof headers === 'number') stream.reset(headers);
    else this.#accept(stream, headers, endsStream);
    if (endsStream) this.#receiveEnd(stream);
  }

  #accept(stream: Http2Stream, headers: RequestHeaders, endsStream: boolean): void {
    const { 'content-length': contentLength } = headers;
    if (contentLength !== undefined) stream.expectBody(Number(contentLength));
    if (hasRequestPseudoHeaders(headers) && stream.admit(0, endsStream))
      stream.setReader(this.#options.accept(stream, headers));
    else stream.reset(constants.NGHTTP2_PROTOCOL_ERROR);
  }

  /** Handles a header block that opens no stream. Valid trailers end the request, and their fields are discarded. */
  #trailers(id: number, fields: RequestHeaders | number, endsStream: boolean): void {
    const stream = this.#streams.get(id);
    const isRequest = typeof fields !== 'number' && hasPseudoHeader(fields);
    if (stream === undefined) {
      // Ignore late trailers of a closed stream, but reject a new request that reuses an old stream ID.
      if (isRequest) throw protocolError(`a request on stream ${id} after stream ${this.#lastStream}`);
    } else if (stream.hasReceivedEnd) this.#resetForError(stream, constants.NGHTTP2_STREAM_CLOSED);
    else if (typeof fields === 'number') this.#resetForError(stream, fields);
    else if (endsStream && !isRequest && stream.admit(0, true)) this.#receiveEnd(stream);
    else this.#resetForError(stream, constants.NGHTTP2_PROTOCOL_ERROR);
  }

  #receiveEnd(stream: Http2Stream): void {
    if (!stream.isClosed) this.#unanswered.add(stream);
    stream.receiveEnd();
  }

  /**
   * Resets a stream because of a client's error. This counts toward the client's limit of stream resets; otherwise a
   * client could mount a Rapid Reset attack by provoking errors.
   */
  #resetForError(stream: Http2Stream | undefined, code: number): void {
    if (stream === undefined) return;
    this.#resets.chargeReset();
    stream.reset(code);
  }

  #settings(frame: Frame): void {
    const window = readSettings(frame) ?? this.#streamWindow;
    if ((frame.flags & flag.ack) !== 0) return;
    // Ack the SETTINGS before using the new window size: the client enforces the old one until it gets the ack.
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
    else if (stream !== undefined) this.#resetForError(stream, constants.NGHTTP2_FRAME_SIZE_ERROR);
    // A PRIORITY frame of the wrong size normally resets only its stream. This stream is idle or closed, where
    // RST_STREAM is not allowed, so the whole connection fails.
    else throw frameSizeError(frame);
  }

  #reset(frame: Frame): void {
    expectBytes(frame, 4);
    const stream = this.#streamOf(frame);
    if (stream?.isAnswered === false) this.#resets.chargeReset();
    stream?.close(true);
  }

  #window(frame: Frame): void {
    expectBytes(frame, 4);
    const bytes = frame.payload.readUInt32BE(0) & WINDOW_MAX;
    if (frame.stream !== 0) {
      const stream = this.#streamOf(frame);
      if (bytes === 0) this.#resetForError(stream, constants.NGHTTP2_PROTOCOL_ERROR);
      else if (stream?.widen(bytes) === false) this.#resetForError(stream, constants.NGHTTP2_FLOW_CONTROL_ERROR);
      return;
    }
    if (bytes === 0) throw protocolError('WINDOW_UPDATE with an increment of 0');
    this.#sendWindow += bytes;
    if (this.#sendWindow > WINDOW_MAX) throw windowOverflowError();
    this.#pumpWaiting();
  }

  /** Lets the queued streams send in order. A stream with more data afterward rejoins the end of the queue. */
  #pumpWaiting(): void {
    for (const stream of this.#waiting) {
      if (this.sendable <= 0) return;
      this.#waiting.delete(stream);
      stream.pump();
    }
  }

  // Shutdown.

  #fail(error: ConnectionError): void {
    this.#options.onError?.(error);
    // The last stream identifier must not exceed that of an earlier GOAWAY.
    this.#sendGoAway(Math.min(this.#lastStream, this.#acceptedMax), error.code, error.message);
    this.#end();
  }

  #sendGoAway(lastStream: number, code: number, why = ''): void {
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
    if (this.#isClosed) return;
    this.#writeBuffer.flush();
    // Half-close first: after a full close, more data from the client would cause a TCP reset and discard unread
    // responses.
    this.#socket.end();
    this.#close();
    const timer = this.#options.clock.setTimer(() => this.#socket.destroy(), LINGER_MS);
    this.#socket.once('close', () => timer.cancel());
  }

  #close(isByRemote = false): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#keepalive.stop();
    this.#unusedTimer?.cancel();
    for (const stream of this.#streams.values()) stream.close(isByRemote);
  }

  #endUnused(): void {
    const message = `no request within ${this.#options.unusedMs.timeout} ms`;
    this.#options.onError?.(new ConnectionError(constants.NGHTTP2_NO_ERROR, message));
    this.#sendGoAway(ANY_STREAM, constants.NGHTTP2_NO_ERROR);
    this.#unusedTimer = this.#options.clock.setTimer(() => this.drain(), this.#options.unusedMs.grace);
  }
}

function expectBytes(frame: Frame, bytes: number): void {
  if (frame.payload.length !== bytes) throw frameSizeError(frame);
}
