/** A gRPC and HTTP client that is cheap enough to send thousands of requests at once. It discards large responses. */
import { type ClientHttp2Session, connect, constants, type OutgoingHttpHeaders } from 'node:http2';
import { WebSocket } from 'ws';

export interface WireCall {
  readonly headers: OutgoingHttpHeaders;
  readonly body: Buffer;
  /** Receives each gRPC message. Default: the response is discarded. */
  readonly onMessage?: (message: Buffer) => void;
  /** Cancels the call after this long without an error. Default: the client waits for the end. */
  readonly leaveAfterMs?: number;
  /** True if the client does not half-close the stream. */
  readonly isLeftOpen?: boolean;
  /** How long the client leaves the response unread. Default: 0. */
  readonly stallMs?: number;
  /** Sends the body as one message on a WebSocket of its own. */
  readonly isWebSocket?: boolean;
}

/** `OK`, an error code such as `NO_SPACE`, `HTTP 404`, or a text that starts with `untyped`. */
export type Verdict = string;

const CONNECTIONS = 4;
const GRPC_TIMEOUT = '120S';
/** A call that is still open after its gRPC timeout will never end. */
const HANGING_MS = 130_000;
const HEADER_BYTES = 5;

export function grpcCall(path: string, messages: readonly Uint8Array[], rest: Partial<WireCall> = {}): WireCall {
  const headers = { ':method': 'POST', ':path': path, 'content-type': 'application/grpc', te: 'trailers' };
  const body = Buffer.concat(
    messages.flatMap((message) => {
      const header = Buffer.alloc(HEADER_BYTES);
      header.writeUInt32BE(message.length, 1);
      return [header, message];
    }),
  );
  return { headers: { ...headers, 'grpc-timeout': GRPC_TIMEOUT }, body, ...rest };
}

export function httpCall(method: string, path: string, body: Buffer | string = ''): WireCall {
  const headers = { ':method': method, ':path': path, 'content-length': Buffer.byteLength(body) };
  return { headers: { ...headers, 'quorate-console': '1' }, body: Buffer.from(body) };
}

export class Wire {
  readonly #endpoint: string;
  readonly #sessions: (ClientHttp2Session | undefined)[] = [];
  #calls = 0;
  credentials: OutgoingHttpHeaders;

  /** `credentials` are the headers that authenticate every call. */
  constructor(endpoint: string, credentials: OutgoingHttpHeaders = {}) {
    this.credentials = credentials;
    this.#endpoint = endpoint;
  }

  call(call: WireCall): Promise<Verdict> {
    const authenticated = { ...call, headers: { ...this.credentials, ...call.headers } };
    return call.isWebSocket ? this.#callWebSocket(authenticated) : this.#callHttp2(authenticated);
  }

  /** A full member may close a new connection without a response, so a WebSocket has no untyped verdict. */
  #callWebSocket({ headers, body, leaveAfterMs, stallMs }: WireCall): Promise<Verdict> {
    const socket = new WebSocket(
      `ws://${this.#endpoint}${String(headers[':path'])}`,
      ['Bearer', String(headers['token'])],
      { handshakeTimeout: HANGING_MS },
    );
    socket
      .on('error', () => undefined)
      .on('open', () => {
        socket.send(body);
        socket.pause();
        setTimeout(() => socket.resume(), stallMs);
        setTimeout(() => socket.terminate(), leaveAfterMs);
      });
    let verdict = 'closed';
    socket.once(
      'message',
      (json: Buffer) => (verdict = json.subarray(0, 10).includes('result') ? 'OK' : json.toString()),
    );
    return new Promise((resolve) => socket.on('close', () => resolve(verdict)));
  }

  #callHttp2({ headers, body, onMessage, leaveAfterMs, isLeftOpen = false, stallMs = 0 }: WireCall): Promise<Verdict> {
    const stream = this.#session().request(headers, { endStream: false });
    const received: Record<string, unknown> = {};
    return new Promise((resolve) => {
      const leave = (): void => {
        resolve(received['quorate-code'] === undefined ? 'OK' : verdictOf(received));
        stream.close(constants.NGHTTP2_CANCEL);
      };
      const hang = (): void =>
        resolve(`untyped: no end of ${String(headers[':path'])}: ${JSON.stringify({ ...received, ...stream.state })}`);
      const timer = setTimeout(leaveAfterMs === undefined ? hang : leave, leaveAfterMs ?? HANGING_MS);
      const read = onMessage === undefined ? () => undefined : splitter(onMessage);
      const keep = (fields: object): void => void Object.assign(received, fields);
      stream.on('response', keep).on('trailers', keep);
      stream.on('error', (error: Error) => keep({ error: error.message }));
      const finish = (): void => {
        clearTimeout(timer);
        resolve(verdictOf(received));
      };
      // Node.js may never close a stream that the member has ended while the request was still being sent.
      stream.on('close', finish).on('end', () => setImmediate(finish));
      setTimeout(() => stream.on('data', read), stallMs);
      if (isLeftOpen) stream.write(body);
      else stream.end(body);
    });
  }

  close(): void {
    for (const session of this.#sessions) session?.destroy();
  }

  #session(): ClientHttp2Session {
    this.#calls += 1;
    const place = this.#calls % CONNECTIONS;
    const known = this.#sessions[place];
    if (known !== undefined && !known.closed && !known.destroyed) return known;
    const options = { maxSessionMemory: 2_000, peerMaxConcurrentStreams: 10_000 };
    const session = connect(`http://${this.#endpoint}`, options).on('error', () => undefined);
    this.#sessions[place] = session;
    return session;
  }
}

function verdictOf(received: Readonly<Record<string, unknown>>): Verdict {
  const code = received['quorate-code'] ?? received['grpc-metadata-quorate-code'];
  if (typeof code === 'string') return code;
  const status = Number(received[':status']);
  if (String(received['content-type']).startsWith('application/grpc')) {
    if (received['grpc-status'] === '0') return 'OK';
  } else if (status >= 200 && status !== 500) return status < 300 ? 'OK' : `HTTP ${status}`;
  return `untyped: ${JSON.stringify(received)}`;
}

/** Returns a function that takes the chunks of a gRPC response body, and passes each message on. */
function splitter(onMessage: (message: Buffer) => unknown): (chunk: Buffer) => void {
  let [chunks, bytes, needed] = [[] as Buffer[], 0, HEADER_BYTES];
  return (chunk) => {
    chunks.push(chunk);
    bytes += chunk.length;
    if (bytes < needed) return;
    let rest = Buffer.concat(chunks);
    for (;;) {
      needed = HEADER_BYTES + (rest.length < HEADER_BYTES ? 0 : rest.readUInt32BE(1));
      if (rest.length < needed) break;
      onMessage(rest.subarray(HEADER_BYTES, needed));
      rest = rest.subarray(needed);
    }
    [chunks, bytes] = [[rest], rest.length];
  };
}
