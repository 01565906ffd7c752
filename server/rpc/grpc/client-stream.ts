/**
 * An outgoing gRPC stream on a dedicated connection of our own HTTP/2 client, used for Raft traffic between peers. It
 * avoids grpc-js, whose overhead per message exceeds the cost of handling a typical message.
 */
import { connect, isIP, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { status } from '@grpc/grpc-js';
import type { Clock, Timer } from '../../lib/clock.ts';
import { addressOf, type EndpointUrl, isSecure, parseEndpointUrl, schemeOf } from '../../lib/endpoint-url.ts';
import type { DialTls } from '../../tls/certificates.ts';
import { dialProblem } from '../../tls/handshake-problems.ts';
import { type ResponseReader, ClientConnection } from '../http2/client-connection.ts';
import { FRAME_HEAD_BYTES } from '../http2/frames.ts';
import type { RequestHeaders } from '../http2/hpack-decoder.ts';
import { totalLength, fill, FRAME_HEADER_BYTES, writeFramed, writeFrameHeader } from '../framing/message-frame.ts';
import { MessageSplitter } from '../framing/message-splitter.ts';

export interface DialOptions {
  /** The peer's URL: `http://host:port` or `https://host:port`. */
  readonly url: string;
  /** The IP address to dial instead of resolving the host name of `url`. TLS still verifies that name. */
  readonly ip?: string | undefined;
  /** The TLS options for an `https` URL. */
  readonly tls?: DialTls | undefined;
  /** The gRPC method path: `/package.Service/Method`. */
  readonly path: string;
  readonly receiveBytesMax: number;
  readonly clock: Clock;
  /** The interval between pings, and the time that the peer has to acknowledge each one. */
  readonly keepaliveMs: number;
}

export interface DialHandler {
  message(bytes: Buffer): void;
  /** The stream accepts writes again after `write` returned false. */
  drained(): void;
  /** Reports a ping's round-trip time. On a connection with little traffic, it is not affected by queues or disks. */
  roundTrip?(roundTripMs: number): void;
  /**
   * Called once when the stream ends, but not after `close`. `isRefusal` is true for a TLS or authentication failure,
   * which retries cannot fix until the configuration changes.
   */
  ended(reason: string, isRefusal: boolean): void;
}

export class OutgoingStream implements ResponseReader {
  readonly #socket: Socket;
  readonly #connection: ClientConnection;
  readonly #splitter: MessageSplitter;
  readonly #options: DialOptions;
  readonly #handler: DialHandler;
  #statusMessage: string | undefined;
  #isUnauthenticated = false;
  #keepalive: Timer;
  #isClosed = false;
  /** When the outstanding ping was sent, or undefined if there is none. */
  #pingSentAt: number | undefined;

  constructor(options: DialOptions, handler: DialHandler) {
    this.#options = options;
    this.#handler = handler;
    this.#splitter = new MessageSplitter(options.receiveBytesMax);
    const endpoint = parseEndpointUrl(options.url);
    const { ip: host = endpoint.host, tls } = options;
    this.#socket = isSecure(endpoint) ? dialSecurely(endpoint, host, tls) : connect({ host, port: endpoint.port });
    this.#connection = new ClientConnection(this.#socket, this);
    this.#socket.setNoDelay();
    this.#socket.on('data', (chunk: Buffer) => this.#read(chunk));
    // A drained socket also proves that the peer is alive. On a slow link, the ping may be queued behind data.
    this.#socket.on('drain', () => this.#noteActivity());
    this.#socket.on('error', (error: Error) => {
      const problem = dialProblem(error);
      this.#end(problem ?? error.message, problem !== undefined);
    });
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
    this.#keepalive = this.#schedulePing();
  }

  /** Sends the pieces as one message. Returns false if the caller should wait for `drained`. */
  write(...message: readonly Buffer[]): boolean {
    if (this.#isClosed) return true;
    const length = totalLength(message);
    const frame = this.#connection.frameFor(FRAME_HEADER_BYTES + length);
    if (frame === undefined) return writeFramed(this.#connection.stream, ...message);
    fill(frame, writeFrameHeader(frame, FRAME_HEAD_BYTES, length), message);
    this.#connection.writeFrame(frame);
    return true;
  }

  /** Closes the connection without reporting the end of the stream to its callbacks. Idempotent. */
  close(): void {
    this.#isClosed = true;
    this.#keepalive.cancel();
    this.#socket.destroy();
    // Discard any unread or unsent data.
    this.#connection.stream.close();
  }

  // ResponseReader: called by the HTTP/2 connection

  headers(headers: RequestHeaders): void {
    const { 'grpc-message': message, 'grpc-status': code } = headers;
    this.#statusMessage ??= message === undefined ? undefined : textFrom(message);
    this.#isUnauthenticated ||= code === String(status.UNAUTHENTICATED);
  }

  data(bytes: Buffer): void {
    for (const message of this.#splitter.add(bytes)) if (!this.#isClosed) this.#handler.message(message);
  }

  drained(): void {
    this.#handler.drained();
  }

  pong(): void {
    if (this.#pingSentAt !== undefined) this.#handler.roundTrip?.(this.#options.clock.now() - this.#pingSentAt);
    this.#noteActivity();
  }

  ended(): void {
    this.#end(this.#statusMessage ?? 'closed by the peer', this.#isUnauthenticated);
  }

  closed(): void {
    this.ended();
  }

  #read(chunk: Buffer): void {
    if (this.#isClosed) return;
    try {
      this.#connection.read(chunk);
    } catch (error) {
      this.#end(String(error));
    }
  }

  #end(reason: string, isRefusal = false): void {
    if (this.#isClosed) return;
    this.close();
    this.#handler.ended(reason, isRefusal);
  }

  #schedulePing(): Timer {
    const { clock, keepaliveMs } = this.#options;
    return clock.setTimer(() => {
      // No pings while connecting: the owner of this stream enforces the connect timeout.
      if (!this.#connection.hasBegun) {
        this.#keepalive = this.#schedulePing();
        return;
      }
      const sentAt = clock.now();
      this.#pingSentAt = sentAt;
      this.#connection.ping();
      this.#keepalive = clock.setTimer(() => {
        // Let pending I/O run first. If this process was paused, the PING acknowledgment may already be in the socket.
        clock.defer(() => {
          if (this.#pingSentAt === sentAt) this.#end('keepalive timed out');
        });
      }, keepaliveMs);
    }, keepaliveMs);
  }

  #noteActivity(): void {
    if (this.#isClosed || this.#pingSentAt === undefined) return;
    this.#pingSentAt = undefined;
    this.#keepalive.cancel();
    this.#keepalive = this.#schedulePing();
  }
}

function dialSecurely(endpoint: EndpointUrl, dialedHost: string, tls: DialTls | undefined): Socket {
  const { host, port } = endpoint;
  // SNI does not allow IP addresses.
  const name = isIP(host) === 0 ? { servername: host } : {};
  const socket = connectTls({ host: dialedHost, port, ...name, ...tls, ALPNProtocols: ['h2'] });
  return socket.once('secureConnect', () => tls?.onSecure?.(socket));
}

/** Decodes a `grpc-message` header. Returns it unchanged if the remote server sent an invalid percent-encoding. */
function textFrom(encoded: string): string {
  try {
    return decodeURI(encoded);
  } catch {
    return encoded;
  }
}
