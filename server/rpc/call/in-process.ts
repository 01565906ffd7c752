/**
 * The client door for clients in the same process: the same services, in bytes, without a connection. What a client of
 * the network is told by gRPC's status, this one is told by the same names. Other doors of this member use it as well, for
 * callers on connections of their own.
 */
import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { Metadata, type Server, type ServerDuplexStream, status } from '@grpc/grpc-js';
import type { Clock } from '../../lib/clock.js';
import { QuorateError } from '../../lib/quorate-error.js';
import type { Credentials } from '../../member/auth/auth-member.js';
import { credentialsOf, credentialsOn, type NamedCall } from './credentials.js';
import { codeTrailer, detailTrailer, type WireStatus, wireErrors, wireStatusOf } from './errors.js';
import { requiresLeader } from './leader-loss.js';
import { MessageBundle } from '../framing/message-bundle.js';
import type { ServeUnary, UnaryCall } from './unary-call.js';

/** How a call ended. */
export interface LocalStatus {
  /** As gRPC names it. */
  readonly name: keyof typeof status;
  readonly text: string;
  /** Whatever ended it, the member knew of the call. */
  readonly wasSent: true;
  readonly quorateCode?: string | undefined;
  readonly quorateDetail?: string | undefined;
}

export interface LocalStreamHandler {
  onMessage(bytes: Uint8Array): void;
  /** Once, and the last thing. */
  onEnd(status: LocalStatus): void;
}

export interface LocalStream {
  /** `done` is called when the member takes more. */
  send(bytes: Uint8Array, done?: () => void): void;
  pause(): void;
  resume(): void;
  /** The client says no more, and still listens. */
  end(): void;
  cancel(): void;
}

export interface LocalCallOptions {
  /** Default: the caller waits for as long as it takes. */
  readonly timeoutMs?: number | undefined;
  readonly metadata?: LocalMetadata | undefined;
  /** The connection on which somebody asked this process. Default: nobody did, the client is in here. */
  readonly from?: Socket | undefined;
}

/** What clients in this process see of a member. */
export type ClientDoor = Pick<LocalDoor, 'unary' | 'stream'>;

type LocalMetadata = Readonly<Record<string, string>>;
type LocalDone = (status: LocalStatus, answer: Uint8Array | undefined) => void;
type ServeStream = (call: ServerDuplexStream<Buffer, MessageBundle | Buffer>) => void;

/** What ends a call; undefined: it went well. */
export type Refusal = Pick<WireStatus, 'code' | 'details' | 'metadata'> | undefined;

/** Whoever carries a stream to a client, and need not take its messages apart. */
export interface ChunkHandler {
  onChunk(chunk: MessageBundle | Buffer): void;
  /** Once, and the last thing. */
  onEnd(refusal: Refusal): void;
}

interface ServedStream {
  readonly serve: ServeStream;
  /** They count what is said. */
  readonly serialize: (message: MessageBundle | Buffer) => unknown;
  readonly deserialize: (bytes: Buffer) => Buffer;
  /** The service wants the one request there is before anything else. */
  readonly hasOneRequest: boolean;
}

const OK: LocalStatus = { name: 'OK', text: '', wasSent: true };
const CANCELED = { code: status.CANCELLED, details: 'the client gave up', metadata: new Metadata() };
/** As grpc-js says it. */
const NO_REQUEST = { code: status.UNIMPLEMENTED, details: 'Received no request message', metadata: new Metadata() };

export class LocalDoor {
  readonly #clock: Clock;
  readonly #unary = new Map<string, ServeUnary>();
  readonly #streams = new Map<string, ServedStream>();
  readonly #open = new Set<LocalDuplex>();
  #isClosed = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  // What services see of it

  serve(path: string, serve: ServeUnary): void {
    this.#unary.set(path, serve);
  }

  /** As Server.register of grpc-js. Unary methods come through `serve`. */
  readonly register: Server['register'] = (path, handler, serialize, deserialize, type) => {
    const served = {
      serve: handler as unknown as ServeStream,
      serialize: serialize as unknown as ServedStream['serialize'],
      deserialize: deserialize as unknown as ServedStream['deserialize'],
      hasOneRequest: type === 'serverStream',
    };
    if (type !== 'unary') this.#streams.set(path, served);
    return true;
  };

  /** Whoever comes from now on is refused. */
  refuse(): void {
    this.#isClosed = true;
  }

  /** Ends what is left. */
  close(): void {
    this.#isClosed = true;
    for (const stream of this.#open) stream.close(wireStatusOf(new QuorateError('STOPPED')));
  }

  // What clients see of it

  /**
   * `done` is called once, never before this returns. Returns what gives the call up. With `from` it must be called in any case: an answer
   * counts as held until it was sent there.
   */
  unary(method: string, request: Uint8Array, options: LocalCallOptions, done: LocalDone): () => void {
    const { timeoutMs } = options;
    const deadline = timeoutMs === undefined ? undefined : this.#clock.now() + timeoutMs;
    const call = new LocalCall(bufferOf(request), options, deadline, (end, answer) => {
      this.#clock.defer(() => done(end, answer));
    });
    const serve = this.#unary.get(method);
    this.#clock.defer(() => {
      if (this.#isClosed) call.refuse(wireStatusOf(new QuorateError('STOPPED')));
      else if (serve === undefined) call.refuse(wireStatusOf(new QuorateError('UNIMPLEMENTED', method)));
      else serve(call);
    });
    return () => call.cancel();
  }

  /** `from`: as in LocalCallOptions. */
  stream(method: string, metadata: LocalMetadata, handler: LocalStreamHandler, from?: Socket): LocalStream {
    const named = grpcMetadata(metadata);
    const credentials = from === undefined ? undefined : credentialsOn(from, named);
    return this.open(method, named, credentials, {
      onChunk: (chunk) => {
        for (const bytes of chunk instanceof MessageBundle ? chunk.messages() : [chunk]) handler.onMessage(bytes);
      },
      onEnd: (refusal) => handler.onEnd(refusal === undefined ? OK : localStatus(refusal)),
    });
  }

  hasStream(method: string): boolean {
    return this.#streams.has(method);
  }

  /** `credentials`: of whoever asks; default: a client in this process, as `metadata` says. */
  open(method: string, metadata: Metadata, credentials: Credentials | undefined, handler: ChunkHandler): LocalStream {
    const served = this.#streams.get(method);
    const call: LocalDuplex = new LocalDuplex({ metadata, credentials }, served, this.#clock, {
      onChunk: (chunk) => handler.onChunk(chunk),
      onEnd: (refusal) => {
        this.#open.delete(call);
        handler.onEnd(refusal);
      },
    });
    this.#open.add(call);
    const serve = (): void => served?.serve(call as unknown as ServerDuplexStream<Buffer, MessageBundle | Buffer>);
    this.#clock.defer(() => {
      if (this.#isClosed) call.emit('error', wireStatusOf(new QuorateError('STOPPED')));
      else if (served === undefined) call.emit('error', wireStatusOf(new QuorateError('UNIMPLEMENTED', method)));
      else if (served.hasOneRequest) call.takeRequest(serve);
      else serve();
    });
    return call.client;
  }
}

class LocalCall implements UnaryCall {
  readonly request: Buffer;
  readonly credentials: Credentials;
  readonly requiresLeader: boolean;
  readonly deadline: number | undefined;
  readonly #done: LocalDone;
  readonly #onClosed: (() => void)[] = [];
  /** It is answered, and the answer is on its way to a connection. */
  #isSending = false;
  readonly #isSentOn: boolean;
  isClosed = false;

  constructor(
    request: Buffer,
    { metadata: named = {}, from }: LocalCallOptions,
    deadline: number | undefined,
    done: LocalDone,
  ) {
    this.request = request;
    const metadata = grpcMetadata(named);
    this.credentials = from === undefined ? credentialsOf({ metadata }) : credentialsOn(from, metadata);
    this.requiresLeader = requiresLeader(metadata);
    this.deadline = deadline;
    this.#isSentOn = from !== undefined;
    this.#done = done;
  }

  onClosed(listener: () => void): void {
    this.#onClosed.push(listener);
  }

  answer(message: Buffer): void {
    if (!this.#isSentOn) {
      this.#close(OK, message);
      return;
    }
    if (this.isClosed || this.#isSending) return;
    this.#isSending = true;
    this.#done(OK, message);
  }

  refuse(refusal: WireStatus): void {
    this.#close(localStatus(refusal), undefined);
  }

  cancel(): void {
    this.#close(localStatus(CANCELED), undefined);
  }

  #close(end: LocalStatus, answer: Buffer | undefined): void {
    if (this.isClosed) return;
    this.isClosed = true;
    for (const listener of this.#onClosed) listener();
    if (!this.#isSending) this.#done(end, answer);
  }
}

/** A stream as services know it from grpc-js: they read and write it, end it, or emit the error that ends it. */
class LocalDuplex extends Duplex {
  readonly metadata: Metadata;
  readonly credentials: Credentials | undefined;
  /** Where there is only one. */
  request: Buffer | undefined;
  readonly client: LocalStream;
  readonly #served: ServedStream | undefined;
  readonly #clock: Clock;
  readonly #handler: ChunkHandler;
  /** Calls of `send` whose bytes wait to be read. */
  #waiting: (() => void)[] = [];
  #isPaused = false;
  /** What was written while the client reads nothing. */
  #held: (() => void) | undefined;
  /** What ends it, behind what was written before. */
  #refusal: Refusal;
  #isOver = false;

  constructor(
    { metadata, credentials }: NamedCall,
    served: ServedStream | undefined,
    clock: Clock,
    handler: ChunkHandler,
  ) {
    super({ objectMode: true });
    this.metadata = metadata;
    this.credentials = credentials;
    this.#served = served;
    this.#clock = clock;
    this.#handler = handler;
    this.on('error', (refusal: WireStatus) => {
      this.#refusal ??= refusal;
      this.#refuseOnceWritten();
    });
    this.on('finish', () => this.close(undefined));
    this.client = {
      send: (bytes, done) => this.#received(bytes, done),
      pause: () => {
        this.#isPaused = true;
      },
      resume: () => {
        this.#isPaused = false;
        this.#held?.();
      },
      end: () => {
        this.#clock.defer(() => {
          if (!this.#isOver) this.push(null);
        });
      },
      cancel: () => this.close(CANCELED),
    };
  }

  /** Calls `serve` once it is there. */
  takeRequest(serve: () => void): void {
    this.once('data', (bytes: Buffer) => {
      this.request = bytes;
      serve();
    });
    this.once('end', () => {
      if (this.request === undefined) this.close(NO_REQUEST);
    });
  }

  /** Ends it for both sides. */
  close(refusal: Refusal): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#clock.defer(() => {
      this.emit('cancelled');
      this.#handler.onEnd(refusal);
    });
  }

  #received(bytes: Uint8Array, done: (() => void) | undefined): void {
    this.#clock.defer(() => {
      if (this.#isOver) return;
      const received = bufferOf(bytes);
      const wantsMore = this.push(this.#served?.deserialize(received) ?? received);
      if (done === undefined) return;
      if (wantsMore) done();
      else this.#waiting.push(done);
    });
  }

  #refuseOnceWritten(): void {
    if (this.#refusal !== undefined && this.writableLength === 0) this.close(this.#refusal);
  }

  override _read(): void {
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const done of waiting) done();
  }

  override _write(chunk: MessageBundle | Buffer, _encoding: string, callback: () => void): void {
    const deliver = (): void => {
      this.#held = undefined;
      this.#clock.defer(() => {
        if (!this.#isOver) {
          this.#served?.serialize(chunk);
          this.#handler.onChunk(chunk);
        }
        callback();
        this.#refuseOnceWritten();
      });
    };
    if (this.#isPaused) this.#held = deliver;
    else deliver();
  }
}

function localStatus({ code, details, metadata }: NonNullable<Refusal>): LocalStatus {
  const detail = textOf(metadata, detailTrailer);
  return {
    name: (status[code] ?? 'UNKNOWN') as keyof typeof status,
    text: details,
    wasSent: true,
    quorateCode: textOf(metadata, codeTrailer),
    quorateDetail: detail === undefined ? undefined : decodeURIComponent(detail),
  };
}

/** A watch that ends is told why in words alone, some of them as Go writes an error of gRPC. */
export function statusInWords(words: string): Pick<LocalStatus, 'name' | 'text' | 'quorateCode'> {
  const text = words.replace(/^rpc error: code = \w+ desc = /, '');
  const [quorateCode, error] = Object.entries(wireErrors).find(([, known]) => known.text === text) ?? [];
  return { name: status[error?.status ?? status.UNKNOWN] as LocalStatus['name'], text, quorateCode };
}

function textOf(metadata: Metadata, name: string): string | undefined {
  const [value] = metadata.get(name);
  return typeof value === 'string' ? value : undefined;
}

function grpcMetadata(values: LocalMetadata): Metadata {
  const metadata = new Metadata();
  for (const [name, value] of Object.entries(values)) metadata.set(name, value);
  return metadata;
}

function bufferOf(bytes: Uint8Array): Buffer {
  return Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}
