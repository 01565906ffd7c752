/**
 * TCP proxies that add one round-trip time to all their connections, half in each direction. Unlike netem, they need
 * neither root nor a kernel module. Unlike `FaultProxy`, they are accurate to a fraction of a millisecond.
 *
 * Importing this file gives the parent's API; running it is the child process.
 */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';
import { fileURLToPath } from 'node:url';
import { RemoteProcess, serve } from '../../harness/remote-process.ts';
import { percentile } from '../../integration/e2e/figures.ts';

type Request = { readonly kind: 'open'; readonly port: number } | { readonly kind: 'delay'; readonly oneWayMs: number };

const HOST = '127.0.0.1';
const PINGS = 50;
const CHUNKS_MAX = 100_000;
/** Timers have a resolution of 1 ms, so the proxy blocks for the last part of a delay. */
const TIMER_MARGIN_MS = 1;
/** The longest time for which the proxy blocks. Bytes that arrive meanwhile are read, and delivered, that much later. */
const BLOCK_MS_MAX = 0.2;

/** Calls must not overlap. */
export class DelayedNetwork {
  readonly #process = new RemoteProcess<Request>(fileURLToPath(import.meta.url));

  /** Opens a proxy for a host:port on loopback, and returns the proxy's host:port. */
  readonly detour = async (endpoint: string): Promise<string> =>
    `${HOST}:${await this.#open(Number(endpoint.split(':')[1]))}`;

  /** Changes the delay of all connections, and returns the median round-trip time of a TCP echo through a proxy. */
  async setRoundTrip(ms: number): Promise<number> {
    await this.#process.call<void>({ kind: 'delay', oneWayMs: ms / 2 });
    const echo = createServer({ noDelay: true }, (accepted) => accepted.pipe(accepted));
    const socket = connect({ host: HOST, port: await this.#open(await listen(echo)), noDelay: true });
    const times: number[] = [];
    while (times.length < PINGS) {
      const sentAt = performance.now();
      socket.write('p');
      await once(socket, 'data');
      times.push(performance.now() - sentAt);
    }
    socket.end();
    await once(echo.close(), 'close');
    return percentile(times, 0.5);
  }

  end(): void {
    this.#process.end();
  }

  #open(port: number): Promise<number> {
    return this.#process.call<number>({ kind: 'open', port });
  }
}

/** Runs the writes of all connections after a delay, in order of arrival. */
class DelayQueue {
  delayMs = 0;
  readonly #chunks: { readonly dueAt: number; readonly deliver: () => void }[] = [];
  readonly #neverNotified = new Int32Array(new SharedArrayBuffer(4));

  add(deliver: () => void): void {
    assert.ok(this.#chunks.length < CHUNKS_MAX, `the proxies hold more than ${CHUNKS_MAX} chunks`);
    if (this.#chunks.push({ dueAt: performance.now() + this.delayMs, deliver }) === 1) setImmediate(this.#drain);
  }

  readonly #drain = (): void => {
    const leftMs = this.#leftMs();
    if (leftMs >= 1 + TIMER_MARGIN_MS) return void setTimeout(this.#drain, Math.floor(leftMs - TIMER_MARGIN_MS));
    if (leftMs > 0) Atomics.wait(this.#neverNotified, 0, 0, Math.min(leftMs, BLOCK_MS_MAX));
    while (this.#leftMs() <= 0) this.#chunks.shift()?.deliver();
    if (this.#chunks.length > 0) setImmediate(this.#drain);
  };

  #leftMs(): number {
    return (this.#chunks[0]?.dueAt ?? Infinity) - performance.now();
  }
}

async function listen(server: Server): Promise<number> {
  await once(server.listen(0, HOST), 'listening');
  return (server.address() as AddressInfo).port;
}

function serveProxies(): void {
  const queue = new DelayQueue();
  const forward = (from: Socket, to: Socket): void => {
    from.on('data', (bytes) => queue.add(() => to.write(bytes)));
    // A 'close' event follows every error.
    from.on('error', () => undefined).on('close', () => queue.add(() => to.destroySoon()));
  };
  serve(async (request: Request): Promise<unknown> => {
    if (request.kind === 'delay') {
      queue.delayMs = request.oneWayMs;
      return undefined;
    }
    const proxy = createServer({ noDelay: true }, (client) => {
      const server = connect({ host: HOST, port: request.port, noDelay: true });
      forward(client, server);
      forward(server, client);
    });
    return listen(proxy);
  });
}

if (process.argv[1] === fileURLToPath(import.meta.url)) serveProxies();
