/**
 * Serves Http2Connection on a loopback port, and provides a raw client that sends exactly the frames a test gives it.
 */
import { once } from 'node:events';
import { constants } from 'node:http2';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { type Clock, systemClock } from '../../../../server/lib/clock.ts';
import { type ConnectionOptions, Http2Connection } from '../../../../server/rpc/http2/server-connection.ts';
import { flag, type Frame, FrameSplitter, frameType, writeFrameHead } from '../../../../server/rpc/http2/frames.ts';
import { encodeHeaders } from '../../../../server/rpc/http2/hpack-encoder.ts';
import type { DataReader, Http2Stream } from '../../../../server/rpc/http2/stream.ts';
import { ReadThrottle } from '../../../../server/rpc/call/read-throttle.ts';

export const PREFACE = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n');
export const NOTHING: Buffer = Buffer.alloc(0);
export const WINDOW_BYTES = 256 * 1024;
export const okHeaders = encodeHeaders({ ':status': 200 });
export const requestHeaders = encodeHeaders({
  ':method': 'POST',
  ':scheme': 'http',
  ':path': '/a',
  ':authority': 'b',
});

type Accept = ConnectionOptions['accept'];

export interface Served {
  readonly port: number;
  /** In the order in which they were accepted. */
  readonly connections: readonly Http2Connection[];
  readonly sockets: readonly Socket[];
  close(): Promise<void>;
}

export async function serve(accept: Accept, options: Partial<ConnectionOptions> = {}): Promise<Served> {
  const connections: Http2Connection[] = [];
  const sockets: Socket[] = [];
  const clock: Clock = systemClock;
  const server = createServer((socket) => {
    sockets.push(socket);
    connections.push(
      new Http2Connection(socket, {
        clock,
        streamsMax: 100,
        windowBytes: WINDOW_BYTES,
        throttle: new ReadThrottle(systemClock, () => 0),
        keepaliveMs: { interval: 60_000, timeout: 60_000 },
        unusedMs: { timeout: 60_000, grace: 60_000 },
        accept,
        ...options,
      }),
    );
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return {
    port: (server.address() as AddressInfo).port,
    connections,
    sockets,
    async close() {
      for (const socket of sockets) socket.destroy();
      await once(server.close(), 'close');
    },
  };
}

/** Echoes the request body as the response. */
export class Echo implements DataReader {
  readonly #stream: Http2Stream;
  closes = 0;

  constructor(stream: Http2Stream) {
    this.#stream = stream;
    stream.respond(okHeaders);
  }

  data(bytes: Buffer): void {
    if (!this.#stream.write(Buffer.from(bytes))) this.#stream.pause();
  }
  ended(): void {
    this.#stream.end(encodeHeaders({ 'x-end': 'all' }));
  }
  drained(): void {
    this.#stream.resume();
  }
  closed(): void {
    this.closes += 1;
  }
}

export function frame(
  type: keyof typeof frameType | number,
  stream: number,
  payload: Buffer = NOTHING,
  flags = 0,
): Buffer {
  const bytes = Buffer.alloc(9 + payload.length);
  const kind = typeof type === 'number' ? type : frameType[type];
  bytes.set(payload, writeFrameHead(bytes, 0, { type: kind, flags, stream }, payload.length));
  return bytes;
}

export function headersFrame(stream: number, flags = 0, headers: Buffer = requestHeaders): Buffer {
  return frame('headers', stream, headers, flag.endHeaders | flags);
}

export function number32(value: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32BE(value);
  return bytes;
}

export function setting(name: number, value: number): Buffer {
  const bytes = Buffer.alloc(6);
  bytes.writeUInt16BE(name);
  bytes.writeUInt32BE(value, 2);
  return bytes;
}

const PING = Buffer.from('are here');

export class RawClient {
  readonly socket: Socket;
  readonly frames: Frame[] = [];
  readonly closed: Promise<unknown>;
  readonly #splitter = new FrameSplitter();
  #onFrame = (): void => undefined;

  constructor(port: number) {
    this.socket = connect(port, '127.0.0.1');
    this.closed = new Promise((resolve) => this.socket.once('close', resolve));
    this.socket.on('error', () => undefined);
    this.socket.on('data', (chunk: Buffer) => {
      this.#splitter.add(chunk, (received) => {
        this.frames.push(received);
        return true;
      });
      this.#onFrame();
    });
    void this.closed.then(() => this.#onFrame());
  }

  /** Connects, and sends the preface and a SETTINGS frame. */
  static connect(port: number, ...settings: readonly Buffer[]): RawClient {
    const client = new RawClient(port);
    client.send(PREFACE, frame('settings', 0, Buffer.concat(settings)));
    return client;
  }

  send(...bytes: readonly Buffer[]): void {
    this.socket.write(Buffer.concat(bytes));
  }

  /**
   * Resolves with the first matching frame, including frames received earlier, or undefined if the connection closes
   * first.
   */
  async waitForFrame(fits: (frame: Frame) => boolean): Promise<Frame | undefined> {
    for (;;) {
      const found = this.frames.find(fits);
      if (found !== undefined || this.socket.destroyed) return found;
      await new Promise<void>((resolve) => {
        this.#onFrame = resolve;
      });
    }
  }

  /** Resolves when the server has processed every frame sent so far. */
  async settled(): Promise<void> {
    const before = this.frames.length;
    this.send(frame('ping', 0, PING));
    await this.waitForFrame((received) => this.frames.indexOf(received) >= before && received.type === frameType.ping);
  }

  /** Resolves with the error code of the GOAWAY, or of the RST_STREAM for `stream`. */
  async ended(stream = 0): Promise<string | undefined> {
    const type = stream === 0 ? frameType.goAway : frameType.reset;
    const last = await this.waitForFrame((received) => received.type === type && received.stream === stream);
    return last && codeName(last.payload.readUInt32BE(stream === 0 ? 4 : 0));
  }
}

export function codeName(code: number): string {
  const names = ['NO_ERROR', 'PROTOCOL_ERROR', 'INTERNAL_ERROR', 'FLOW_CONTROL_ERROR', 'STREAM_CLOSED'];
  const others = ['FRAME_SIZE_ERROR', 'REFUSED_STREAM', 'CANCEL', 'COMPRESSION_ERROR', 'ENHANCE_YOUR_CALM'];
  const all = Object.entries(constants);
  const known = [...names, ...others].find((name) =>
    all.some(([key, its]) => key === `NGHTTP2_${name}` && its === code),
  );
  return known ?? String(code);
}
