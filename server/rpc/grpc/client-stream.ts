/**
 * The calling end of a direct stream, on a connection of its own: what members say to each other all the time. Speaks gRPC on
 * the wire without grpc-js, whose layers cost a member that is woken for a single message more than the message does.
 */
import { connect, isIP, type Socket } from 'node:net';
import { connect as connectTls, type ConnectionOptions } from 'node:tls';
import { status } from '@grpc/grpc-js';
import type { Clock, Timer } from '../../lib/clock.js';
import { addressOf, type EndpointUrl, isSecure, parseEndpointUrl, schemeOf } from '../../lib/endpoint-url.js';
import { dialProblem } from '../../tls/dial-problems.js';
import { type ResponseReader, ClientConnection } from '../http2/client-connection.js';
import { FRAME_HEAD_BYTES } from '../http2/frames.js';
import type { RequestHeaders } from '../http2/hpack-decoder.js';
import { bytesOf, fill, FRAME_HEADER_BYTES, writeFramed, writeFrameHeader } from '../framing/message-frame.js';
import { MessageSplitter } from '../framing/message-splitter.js';

export interface DialOptions {
  /** http://host:port or https://host:port. */
  readonly url: string;
  /** For the latter. */
  readonly tls?: ConnectionOptions | undefined;
  /** /package.Service/Method. */
  readonly path: string;
  readonly receiveBytesMax: number;
  readonly clock: Clock;
  /** How often the other end is asked for a sign of life, and how long it has for that. */
  readonly keepaliveMs: number;
}

export interface DialHandler {
  message(bytes: Buffer): void;
  /** The stream takes more, after a write that said it did not. */
  drained(): void;
  /** A ping was answered, which no data and no disk delays on a connection with little to say. */
  answered?(roundTripMs: number): void;
  /** Once, and the last thing; not after `close`. `isRefusal`: trying again helps only once somebody has changed something. */
  ended(reason: string, isRefusal: boolean): void;
}

export class DialledStream implements ResponseReader {
  readonly #socket: Socket;
  readonly #connection: ClientConnection;
  readonly #splitter: MessageSplitter;
  readonly #options: DialOptions;
  readonly #handler: DialHandler;
  #refusal: string | undefined;
  #isTurnedAway = false;
  #keepalive: Timer;
  #isOver = false;
  /** When the other end was asked for a sign of life; undefined: it owes none. */
  #askedAt: number | undefined;

  constructor(options: DialOptions, handler: DialHandler) {
    this.#options = options;
    this.#handler = handler;
    this.#splitter = new MessageSplitter(options.receiveBytesMax);
    const endpoint = parseEndpointUrl(options.url);
    this.#socket = isSecure(endpoint) ? dialSecurely(endpoint, options.tls) : connect(endpoint);
    this.#connection = new ClientConnection(this.#socket, this);
    this.#socket.setNoDelay();
    this.#socket.on('data', (chunk: Buffer) => this.#read(chunk));
    // An answer to a ping may wait behind data, which a slow line takes its time for.
    this.#socket.on('drain', () => this.#heard());
    this.#socket.on('error', (error: Error) => this.#fail(error));
    this.#socket.on('close', () => this.closed());
    this.#socket.once(isSecure(endpoint) ? 'secureConnect' : 'connect', () => {
      this.#connection.begin({
        ':method': 'POST',
        ':scheme': schemeOf(endpoint),
        ':authority': addressOf(endpoint),
        ':path': options.path,
        'content-type': 'application/grpc+proto',
        te: 'trailers',
      });
    });
    this.#keepalive = this.#lookLater();
  }

  /** One message, in pieces. False: it wants no more before `drained`. */
  write(...message: readonly Buffer[]): boolean {
    if (this.#isOver) return true;
    const length = bytesOf(message);
    const frame = this.#connection.frameFor(FRAME_HEADER_BYTES + length);
    if (frame === undefined) return writeFramed(this.#connection.stream, ...message);
    fill(frame, writeFrameHeader(frame, FRAME_HEAD_BYTES, length), message);
    this.#connection.writeFrame(frame);
    return true;
  }

  /** From here, and without a word. Safe to call again. */
  close(): void {
    this.#isOver = true;
    this.#keepalive.cancel();
    this.#socket.destroy();
    // What came with the last word, or waits to leave, is of no interest.
    this.#connection.stream.close();
  }

  // What the connection tells

  headers(said: RequestHeaders): void {
    const { 'grpc-message': message, 'grpc-status': code } = said;
    this.#refusal ??= message === undefined ? undefined : textFrom(message);
    this.#isTurnedAway ||= code === String(status.UNAUTHENTICATED);
  }

  data(bytes: Buffer): void {
    for (const message of this.#splitter.add(bytes)) if (!this.#isOver) this.#handler.message(message);
  }

  drained(): void {
    this.#handler.drained();
  }

  pong(): void {
    if (this.#askedAt !== undefined) this.#handler.answered?.(this.#options.clock.now() - this.#askedAt);
    this.#heard();
  }

  ended(): void {
    this.#end(this.#refusal ?? 'closed by the peer', this.#isTurnedAway);
  }

  closed(): void {
    this.ended();
  }

  #read(chunk: Buffer): void {
    if (this.#isOver) return;
    try {
      this.#connection.read(chunk);
    } catch (error) {
      this.#end(String(error));
    }
  }

  #fail(error: Error): void {
    const problem = dialProblem(error);
    this.#end(problem ?? error.message, problem !== undefined);
  }

  #end(reason: string, isRefusal = false): void {
    if (this.#isOver) return;
    this.close();
    this.#handler.ended(reason, isRefusal);
  }

  #lookLater(): Timer {
    const { clock, keepaliveMs } = this.#options;
    return clock.setTimer(() => {
      // While it is still connecting, whoever dialled keeps the time.
      if (!this.#connection.hasBegun) {
        this.#keepalive = this.#lookLater();
        return;
      }
      const askedAt = clock.now();
      this.#askedAt = askedAt;
      this.#connection.ping();
      this.#keepalive = clock.setTimer(() => {
        // Where this process stood still meanwhile, the answer is there and was not read yet.
        clock.defer(() => {
          if (this.#askedAt === askedAt) this.#end('no sign of life');
        });
      }, keepaliveMs);
    }, keepaliveMs);
  }

  #heard(): void {
    if (this.#isOver || this.#askedAt === undefined) return;
    this.#askedAt = undefined;
    this.#keepalive.cancel();
    this.#keepalive = this.#lookLater();
  }
}

function dialSecurely(endpoint: EndpointUrl, tls: ConnectionOptions | undefined): Socket {
  const { host, port } = endpoint;
  // TLS names no IP addresses.
  const name = isIP(host) === 0 ? { servername: host } : {};
  return connectTls({ host, port, ...name, ...tls, ALPNProtocols: ['h2'] });
}

/** Whoever answers at that address may say anything. */
function textFrom(encoded: string): string {
  try {
    return decodeURI(encoded);
  } catch {
    return encoded;
  }
}
