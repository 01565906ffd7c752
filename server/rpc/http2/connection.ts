/**
 * The serving end of a connection that speaks HTTP/2 (RFC 9113): what clients send becomes streams, and what is written to those leaves
 * fairly. Node.js has the same, but makes so many objects for each request that they cost a member half of its time.
 */
import { constants } from 'node:http2';
import type { Socket } from 'node:net';
import type { Clock, Timer } from '../../lib/clock.js';
import type { Pace } from '../transport/pace.js';
import { isTurnOver } from '../transport/turns.js';
import { ConnectionError } from './connection-error.js';
import { contentOf, flag, type Frame, FRAME_BYTES_MAX, FrameSplitter, frameType, PREFACE } from './frames.js';
import {
  HEADER_PARTS_MAX,
  HeaderDecoder,
  headerBytesMax,
  type RequestHeaders,
  tooManyHeaders,
} from './header-decoder.js';
import { Outbox } from './outbox.js';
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
  readonly keepaliveMs: { readonly interval: number; readonly timeout: number };
  /** For how long nobody may ask anything at first, and then for a call that was on its way when the caller was told to ask elsewhere. */
  readonly unusedMs: { readonly patience: number; readonly notice: number };
  /** Undefined: it was refused. */
  readonly accept: (stream: Http2Stream, headers: RequestHeaders) => DataReader | undefined;
}

const WINDOW_MAX = 2 ** 31 - 1;
const ANY_STREAM = 2 ** 31 - 1;
/** Tells the caller that no header refers to an earlier one, which it may have asked for. */
const NO_TABLE = Buffer.of(0x20);
const NOTHING = Buffer.alloc(0);
/** What costs this end far more than its caller. Clients that run out of time take back all their calls at once, and now and then some. */
const DEMANDS_MAX = 4_096;
const DEMANDS_PER_SECOND = 256;
/** Of streams: to look at so many windows costs as much as a call that is taken back. */
const WINDOWS_PER_DEMAND = 64;
/** Whoever sends less at a time is not made to wait for those who send more. */
const MUCH_BYTES = 4_096;
/** Read in one go, whatever else there is to do. */
const FRAMES_AT_ONCE = 32;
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
  readonly #socket: Socket;
  readonly #options: ConnectionOptions;
  readonly #splitter = new FrameSplitter();
  readonly #decoder = new HeaderDecoder();
  readonly #outbox: Outbox;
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
  #heardAt: number;
  /** Of late. */
  #demands = 0;
  #demandedAt = 0;
  #isOver = false;
  #lifeTimer: Timer;
  #unusedTimer: Timer | undefined;

  constructor(socket: Socket, options: ConnectionOptions) {
    const { clock, windowBytes, streamsMax, unusedMs } = options;
    this.#socket = socket;
    this.#options = options;
    this.windowBytes = windowBytes;
    this.#receiveWindow = windowBytes;
    this.#heardAt = clock.now();
    this.#outbox = new Outbox(socket, () => this.#pumpWaiting());
    this.#lifeTimer = this.#lookLater(options.keepaliveMs.interval);
    this.#unusedTimer = clock.setTimer(() => this.#endUnused(), unusedMs.patience);
    this.send({ type: frameType.settings, flags: 0, stream: 0, payload: settingsOf({ streamsMax, windowBytes }) });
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
    if (this.#outbox.isFull) this.#socket.destroy();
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
    this.#heardAt = this.#options.clock.now();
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
        expectBytes(frame, 4);
        this.#demand();
        this.#streamOf(frame)?.close();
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
        break;
      case frameType.window:
        this.#window(frame);
        break;
      // Priorities are no obligation, a client that goes away ends the connection, and other frames are to be ignored.
      default:
    }
    return !this.#isOver;
  };

  /** Undefined: it is over, and what comes for it is on its way since before. */
  #streamOf({ stream }: Frame): Http2Stream | undefined {
    if (stream === 0 || stream > this.#lastStream) throw protocolError('a frame for a stream that has not begun');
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
    if (stream === undefined || stream.isHeard) {
      this.taken(length);
      this.#blame(stream, constants.NGHTTP2_STREAM_CLOSED);
      return;
    }
    stream.receive(bytes, length);
    if ((frame.flags & flag.endStream) !== 0) this.#hearEnd(stream);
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
    // What a client says after its data is of no interest, only that it has said all.
    else if (isAll) this.#hearEnd(this.#streams.get(stream));
    else this.#blame(this.#streams.get(stream), constants.NGHTTP2_PROTOCOL_ERROR);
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
    else if (headers[':method'] === undefined) stream.reset(constants.NGHTTP2_PROTOCOL_ERROR);
    else stream.attend(this.#options.accept(stream, headers));
    if (isAll) this.#hearEnd(stream);
  }

  #hearEnd(stream: Http2Stream | undefined): void {
    if (stream?.isClosed === false) this.#asked.add(stream);
    stream?.receiveEnd();
  }

  /** Ends a stream for what the caller did: as good a way to take back a call as any other. */
  #blame(stream: Http2Stream | undefined, code: number): void {
    if (stream === undefined) return;
    this.#demand();
    stream.reset(code);
  }

  #demand(cost = 1): void {
    const now = this.#options.clock.now();
    this.#demands = cost + Math.max(0, this.#demands - ((now - this.#demandedAt) * DEMANDS_PER_SECOND) / 1_000);
    this.#demandedAt = now;
    if (this.#demands > DEMANDS_MAX) throw tooMuch('too many calls taken back, or settings changed, at once');
  }

  #settings({ flags, stream, payload }: Frame): void {
    if (stream !== 0) throw protocolError('settings of a stream');
    const isAnswer = (flags & flag.ack) !== 0;
    if (isAnswer ? payload.length > 0 : payload.length % 6 !== 0) throw sizeError();
    if (isAnswer) return;
    let window = this.#streamWindow;
    for (let at = 0; at < payload.length; at += 6) {
      const value = payload.readUInt32BE(at + 2);
      if (payload.readUInt16BE(at) === constants.NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE) window = value;
    }
    // First: until the client hears that, it takes no more than before.
    this.send({ type: frameType.settings, flags: flag.ack, stream: 0, payload: NOTHING });
    this.#setWindow(window);
  }

  #setWindow(bytes: number): void {
    if (bytes > WINDOW_MAX) throw windowError();
    const change = bytes - this.#streamWindow;
    if (change === 0) return;
    this.#demand(1 + this.#streams.size / WINDOWS_PER_DEMAND);
    this.#streamWindow = bytes;
    for (const stream of this.#streams.values()) if (!stream.widen(change)) throw windowError();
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
    if (this.#sendWindow > WINDOW_MAX) throw windowError();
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

  #fail({ code, message }: ConnectionError): void {
    this.#sayGoodbye(this.#lastStream, code, message);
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
    this.#lifeTimer.cancel();
    this.#unusedTimer?.cancel();
    for (const stream of this.#streams.values()) stream.close();
  }

  #endUnused(): void {
    this.#sayGoodbye(ANY_STREAM, constants.NGHTTP2_NO_ERROR);
    this.#unusedTimer = this.#options.clock.setTimer(() => this.drain(), this.#options.unusedMs.notice);
  }

  #lookLater(ms: number): Timer {
    return this.#options.clock.setTimer(() => this.#look(), ms);
  }

  #look(): void {
    const { clock, keepaliveMs } = this.#options;
    const silentMs = clock.now() - this.#heardAt;
    if (silentMs < keepaliveMs.interval) {
      this.#lifeTimer = this.#lookLater(keepaliveMs.interval - silentMs);
      return;
    }
    const heardAt = this.#heardAt;
    this.send({ type: frameType.ping, flags: 0, stream: 0, payload: Buffer.alloc(8) });
    this.#lifeTimer = clock.setTimer(() => {
      // Where this process stood still meanwhile, the answer is there and was not read yet.
      clock.defer(() => this.#judge(heardAt));
    }, keepaliveMs.timeout);
  }

  /** `heardAt`: when it was asked for a sign of life. */
  #judge(heardAt: number): void {
    if (this.#isOver) return;
    if (this.#heardAt === heardAt) this.#socket.destroy();
    else this.#look();
  }
}

function settingsOf({ streamsMax, windowBytes }: Pick<ConnectionOptions, 'streamsMax' | 'windowBytes'>): Buffer {
  const settings = [
    [constants.NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, streamsMax],
    [constants.NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, windowBytes],
    [constants.NGHTTP2_SETTINGS_MAX_HEADER_LIST_SIZE, headerBytesMax],
  ] as const;
  const payload = Buffer.alloc(6 * settings.length);
  for (const [index, [name, value]] of settings.entries()) {
    payload.writeUInt16BE(name, 6 * index);
    payload.writeUInt32BE(value, 6 * index + 2);
  }
  return payload;
}

function expectBytes({ payload }: Frame, bytes: number): void {
  if (payload.length !== bytes) throw sizeError();
}

function protocolError(message: string): ConnectionError {
  return new ConnectionError(constants.NGHTTP2_PROTOCOL_ERROR, message);
}

function tooMuch(message: string): ConnectionError {
  return new ConnectionError(constants.NGHTTP2_ENHANCE_YOUR_CALM, message);
}

function sizeError(): ConnectionError {
  return new ConnectionError(constants.NGHTTP2_FRAME_SIZE_ERROR, 'a frame of the wrong size');
}

function windowError(): ConnectionError {
  return new ConnectionError(constants.NGHTTP2_FLOW_CONTROL_ERROR, 'a window that is too large');
}
