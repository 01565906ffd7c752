/**
 * Forwards the requests that the built-in server does not handle (compressed calls, reflection, plain HTTP/2) to the
 * Node.js HTTP/2 server inside grpc-js, over an in-memory connection.
 */
import {
  type ClientHttp2Session,
  type ClientHttp2Stream,
  connect,
  constants,
  type IncomingHttpHeaders,
} from 'node:http2';
import type { Duplex } from 'node:stream';
import type { Timer } from '../../lib/clock.ts';
import type { HeapAccount } from '../../lib/heap-account.ts';
import { CONNECTION_BYTES, tryRetainConnection } from '../listener/connection-memory.ts';
import { encodeHeaders } from '../http2/hpack-encoder.ts';
import type { RequestHeaders } from '../http2/hpack-decoder.ts';
import { duplexPair } from './duplex-pair.ts';
import type { RoundTrips } from '../http2/round-trips.ts';
import type { DataReader, Http2Stream } from '../http2/stream.ts';
import { hasGrpcContentType } from '../framing/headers.ts';

/**
 * Maximum open plus reset streams on one in-memory HTTP/2 session, after which a new session is started. Node.js closes
 * a server session after a burst of 1,000 stream resets.
 */
const SESSION_RESETS_MAX = 500;

export class Relay {
  readonly #serve: (connection: Duplex) => void;
  readonly #heap: HeapAccount;
  /** Whether the heap account includes the session. If not, the session ends with its last request. */
  #isRetained = false;
  readonly #sessions = new Set<InnerSession>();
  /** The HTTP/2 session to grpc-js for new requests. Older sessions only finish the requests that they have. */
  #current: InnerSession | undefined;

  /** `serve` hands the server end of a new in-memory connection to grpc-js. */
  constructor(serve: (connection: Duplex) => void, heap: HeapAccount) {
    this.#serve = serve;
    this.#heap = heap;
  }

  take(stream: Http2Stream, headers: RequestHeaders, roundTrips: RoundTrips): DataReader | undefined {
    try {
      return this.#session().forward(stream, headers, roundTrips);
    } catch {
      // Node.js refused to forward the headers: it validates them more strictly than RFC 9113 requires.
      stream.reset(constants.NGHTTP2_PROTOCOL_ERROR);
      return undefined;
    } finally {
      this.#isRetained ||= tryRetainConnection(this.#heap);
      if (!this.#isRetained) this.#current?.retire();
    }
  }

  close(): void {
    if (this.#isRetained) this.#heap.dismiss(CONNECTION_BYTES);
    for (const session of this.#sessions) session.destroy();
  }

  #session(): InnerSession {
    if (this.#current?.hasCapacity === true) return this.#current;
    this.#current?.retire();
    const [near, far] = duplexPair();
    this.#serve(far);
    const session = new InnerSession(near, () => this.#sessions.delete(session));
    this.#sessions.add(session);
    this.#current = session;
    return session;
  }
}

/** The client side of one in-process connection to the HTTP/2 server of Node.js. */
class InnerSession {
  readonly #session: ClientHttp2Session;
  #openStreams = 0;
  #resets = 0;
  #isRetired = false;

  constructor(connection: Duplex, onClose: () => void) {
    // No session memory limit, as in grpc-js. The request limiter bounds what clients can send at once.
    const maxSessionMemory = Number.MAX_SAFE_INTEGER;
    this.#session = connect('http://localhost', { createConnection: () => connection, maxSessionMemory });
    // Session errors can be ignored here, because each request on the session gets its own error event.
    this.#session.on('error', () => undefined);
    this.#session.once('close', onClose);
  }

  get hasCapacity(): boolean {
    const { closed, destroyed } = this.#session;
    return !closed && !destroyed && this.#openStreams + this.#resets < SESSION_RESETS_MAX;
  }

  /** Forwards a client's request to grpc-js over an in-memory HTTP/2 session. Throws if Node.js rejects the headers. */
  forward(stream: Http2Stream, headers: RequestHeaders, roundTrips: RoundTrips): DataReader {
    const cancellation = new AbortController();
    const request = this.#session.request({ ...headers }, { endStream: false, signal: cancellation.signal });
    this.#openStreams += 1;
    request.once('close', () => {
      this.#openStreams -= 1;
      if (request.rstCode !== constants.NGHTTP2_NO_ERROR) this.#resets += 1;
      if (this.#isRetired) this.retire();
    });
    const hasKnownLength = hasGrpcContentType(headers) || headers['content-length'] !== undefined;
    return new RelayedStream(stream, request, cancellation, hasKnownLength ? undefined : roundTrips);
  }

  /** Destroys the in-memory HTTP/2 session to grpc-js as soon as it has no open stream. */
  retire(): void {
    this.#isRetired = true;
    if (this.#openStreams === 0) this.destroy();
  }

  destroy(): void {
    this.#session.destroy();
  }
}

class RelayedStream implements DataReader {
  readonly #stream: Http2Stream;
  readonly #request: ClientHttp2Stream;
  readonly #cancellation: AbortController;
  /**
   * Used to delay the end of the relayed request by one PING round trip. A canceling Node.js client sends END_STREAM
   * before RST_STREAM, so without the delay a truncated request would look complete. Undefined for gRPC requests and
   * those with `content-length`, where truncation is detectable.
   */
  readonly #roundTrips: RoundTrips | undefined;
  #pendingEnd: Timer | undefined;
  #hasBody = false;
  #trailers: IncomingHttpHeaders = {};

  constructor(
    stream: Http2Stream,
    request: ClientHttp2Stream,
    cancellation: AbortController,
    roundTrips: RoundTrips | undefined,
  ) {
    this.#stream = stream;
    this.#request = request;
    this.#cancellation = cancellation;
    this.#roundTrips = roundTrips;
    request.on('trailers', (trailers) => {
      this.#trailers = trailers;
    });
    // Forward informational (1xx) responses, such as 100 Continue.
    request.on('headers', (headers) => stream.respond(encodeHeaders(headers)));
    request.on('response', (headers, flags) => {
      stream.respond(encodeHeaders(headers), (flags & constants.NGHTTP2_FLAG_END_STREAM) !== 0);
      // Listen only after the headers are forwarded, so that data cannot overtake them.
      request.on('data', (bytes: Buffer) => {
        if (!stream.write(bytes)) request.pause();
      });
      request.on('end', () => {
        // Node.js also emits 'end' for a response that was cut off.
        if (request.rstCode > constants.NGHTTP2_NO_ERROR) stream.reset(request.rstCode);
        else stream.end(encodeHeaders(this.#trailers));
      });
    });
    request.on('drain', () => stream.resume());
    request.on('error', () => undefined);
    request.on('close', () => {
      // Reset the client's stream only if grpc-js's response was cut off. A reset after a complete response could
      // discard bytes that are still queued for the client.
      if (!request.readableEnded) stream.reset(request.rstCode);
    });
  }

  data(bytes: Buffer): void {
    this.#hasBody = true;
    if (!this.#request.write(bytes)) this.#stream.pause();
  }

  ended(): void {
    // A Node.js client cancels with an empty END_STREAM frame followed by RST_STREAM. Delay the end of the request by
    // one round trip, so that the reset can arrive first.
    if (this.#roundTrips !== undefined && this.#hasBody && this.#stream.wasLastDataEmpty) {
      this.#pendingEnd = this.#roundTrips.start(() => this.#request.end());
    } else this.#request.end();
  }

  drained(): void {
    this.#request.resume();
  }

  closed(): void {
    this.#pendingEnd?.cancel();
    // Not request.close(): it sends END_STREAM before RST_STREAM, so the server would take a truncated body for a complete one.
    if (this.#request.closed) this.#request.destroy();
    else this.#cancellation.abort();
  }
}
