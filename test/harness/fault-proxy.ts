/**
 * A TCP proxy in front of one member that injects network faults: it drops, delays or stalls bytes, and cuts or refuses
 * connections. It does not parse the traffic, so "request" means any bytes to the member and "response" any bytes from it.
 */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';
import type { ArmedFaults, Direction } from './random-faults.ts';

/** Observes the bytes of one connection just before the proxy forwards them. */
export type Tap = Readonly<Record<Direction, (bytes: Buffer) => void>>;

export interface FaultProxyOptions {
  /** Creates the tap of each new connection. */
  readonly tapOf?: () => Tap;
  /** Latency added to every response. Default: 0. */
  readonly responseDelayMs?: number;
  readonly randomFaults?: ArmedFaults;
}

/** A client's connection to the proxy, paired with the proxy's connection to the member. */
interface Connection {
  readonly toMember: Pipe;
  readonly toClient: Pipe;
  readonly tap: Tap | undefined;
  /** Set by a random fault: responses are dropped, and the member's side stays open until `timer` fires. */
  isHalfOpen: boolean;
  /** Ends the random fault that is in progress. */
  timer: NodeJS.Timeout | undefined;
}

/** One direction of a connection. `socket` is the destination. */
interface Pipe {
  readonly socket: Socket;
  readonly delayed: { readonly bytes: Buffer; readonly dueAt: number }[];
  readonly held: Buffer[];
}

const bothDirections = ['toMember', 'toClient'] as const;
/** Random faults skip smaller chunks, which are only HTTP/2 pings, acknowledgements or window updates. */
const chunkBytesMin = 30;
/** How long the member's side stays open after an `afterRequest` fault, so that the member processes the request. */
const lingerMs = 300;
const halfOpenMsMax = 5_000;
const pauseMsMax = 1_500;

export class FaultProxy {
  dropsRequests = false;
  dropsResponses = false;
  /** Latency added to requests that arrive from now on. Their order is preserved. */
  requestDelayMs = 0;
  readonly #target: string;
  readonly #options: FaultProxyOptions;
  readonly #server: Server = createServer((client) => this.#accept(client));
  readonly #connections = new Set<Connection>();
  #holding: readonly Direction[] = [];
  #isRejecting = false;
  #cutAfter: { bytesLeft: number; readonly onCut: () => void } | undefined;
  #port = 0;

  private constructor(target: string, options: FaultProxyOptions) {
    this.#target = target;
    this.#options = options;
  }

  /** Starts a proxy for `target` (host:port). The target does not have to be listening yet. */
  static async start(target: string, options: FaultProxyOptions = {}): Promise<FaultProxy> {
    const proxy = new FaultProxy(target, options);
    await proxy.listen();
    return proxy;
  }

  /** The proxy's host:port, which stays the same after `refuse` and `listen`. */
  get endpoint(): string {
    return `127.0.0.1:${this.#port}`;
  }

  /** Opens the listening port, at the start or after `refuse`. */
  async listen(): Promise<void> {
    this.#server.listen(this.#port, '127.0.0.1');
    await once(this.#server, 'listening');
    this.#port = (this.#server.address() as AddressInfo).port;
  }

  /** Cuts every connection and closes the port, so that clients get ECONNREFUSED until `listen`. */
  async refuse(): Promise<void> {
    const closed = once(this.#server, 'close');
    this.#server.close();
    this.cut();
    await closed;
  }

  /** Cuts every connection. Until `resume`, the port stays open but new connections are closed immediately. */
  reject(): void {
    this.#isRejecting = true;
    this.cut();
  }

  /** Buffers all bytes in these directions until `resume`. */
  hold(...directions: readonly Direction[]): void {
    this.#holding = directions;
  }

  /** Like `reject`, but closes only the member's side of each connection, so that the clients notice nothing. */
  rejectUnseen(): void {
    this.#isRejecting = true;
    this.dropsRequests = true;
    for (const { toMember } of this.#connections) toMember.socket.removeAllListeners('close').destroy();
  }

  /** Ends `hold` and `reject`, and forwards the buffered bytes in order. */
  resume(): void {
    this.#holding = [];
    this.#isRejecting = false;
    for (const connection of this.#connections) {
      for (const direction of bothDirections) {
        for (const bytes of connection[direction].held.splice(0)) write(connection, direction, bytes);
      }
    }
  }

  /** Cuts every connection and stops dropping bytes, so that new connections work. */
  cut(): void {
    this.dropsRequests = false;
    this.dropsResponses = false;
    for (const connection of this.#connections) this.#close(connection);
  }

  /** Cuts every connection once `bytes` more response bytes have passed, even in mid-frame, and then resolves. */
  cutAfter(bytes: number): Promise<void> {
    return new Promise((resolve) => {
      this.#cutAfter = { bytesLeft: bytes, onCut: resolve };
    });
  }

  /** Cancels `cutAfter`, whose promise then never settles. */
  disarm(): void {
    this.#cutAfter = undefined;
  }

  async stop(): Promise<void> {
    if (this.#server.listening) await this.refuse();
  }

  #accept(client: Socket): void {
    if (this.#isRejecting) return void client.destroy();
    const colon = this.#target.lastIndexOf(':');
    const member = connect(Number(this.#target.slice(colon + 1)), this.#target.slice(0, colon));
    const connection: Connection = {
      toMember: { socket: member, delayed: [], held: [] },
      toClient: { socket: client, delayed: [], held: [] },
      tap: this.#options.tapOf?.(),
      isHalfOpen: false,
      timer: undefined,
    };
    this.#connections.add(connection);
    // A 'close' event follows every error.
    for (const socket of [client, member]) socket.setNoDelay(true).on('error', () => undefined);
    client.on('data', (bytes: Buffer) => {
      if (!this.dropsRequests) this.#delay(connection, 'toMember', bytes, this.requestDelayMs);
    });
    member.on('data', (bytes: Buffer) => {
      if (this.dropsResponses || connection.isHalfOpen) return;
      this.#delay(connection, 'toClient', bytes, this.#options.responseDelayMs ?? 0);
    });
    member.on('close', () => this.#close(connection));
    client.on('close', () => {
      if (!connection.isHalfOpen) this.#close(connection);
    });
  }

  #close(connection: Connection): void {
    clearTimeout(connection.timer);
    for (const direction of bothDirections) connection[direction].socket.destroy();
    this.#connections.delete(connection);
  }

  /** Forwards `bytes` after `delayMs`, but never ahead of earlier bytes. Without a delay, it forwards synchronously. */
  #delay(connection: Connection, direction: Direction, bytes: Buffer, delayMs: number): void {
    const { delayed } = connection[direction];
    const forwardDue = (): void => {
      for (let first = delayed[0]; first !== undefined; first = delayed[0]) {
        const leftMs = first.dueAt - performance.now();
        if (leftMs > 0) return void setTimeout(forwardDue, Math.ceil(leftMs));
        delayed.shift();
        this.#forward(connection, direction, first.bytes);
      }
    };
    delayed.push({ bytes, dueAt: performance.now() + delayMs });
    if (delayed.length === 1) forwardDue();
  }

  #forward(connection: Connection, direction: Direction, bytes: Buffer): void {
    if (this.#holding.includes(direction)) return void connection[direction].held.push(bytes);
    const limit = direction === 'toClient' ? this.#cutAfter : undefined;
    if (limit !== undefined && bytes.length >= limit.bytesLeft) {
      write(connection, direction, bytes.subarray(0, limit.bytesLeft));
      this.disarm();
      this.cut();
      return limit.onCut();
    }
    if (limit !== undefined) limit.bytesLeft -= bytes.length;
    const { randomFaults } = this.#options;
    const isEligible = randomFaults !== undefined && bytes.length >= chunkBytesMin && connection.timer === undefined;
    if (isEligible) this.#writeWithFault(connection, direction, bytes, randomFaults);
    else write(connection, direction, bytes);
  }

  /** Injects the next pending random fault for this direction. If there is none, the bytes pass unharmed. */
  #writeWithFault(connection: Connection, direction: Direction, bytes: Buffer, faults: ArmedFaults): void {
    const close = (): void => this.#close(connection);
    switch (faults.take(direction)) {
      case 'beforeRequest':
      case 'beforeReply':
        return close();
      case 'afterReply':
        return write(connection, direction, bytes, close);
      case 'afterRequest':
        connection.isHalfOpen = true;
        connection.timer = setTimeout(close, lingerMs);
        return write(connection, direction, bytes, () => connection.toClient.socket.destroy());
      case 'halfOpen':
        connection.isHalfOpen = true;
        connection.timer = setTimeout(close, faults.random.below(halfOpenMsMax));
        return write(connection, direction, bytes);
      case 'pause':
        pause(connection, faults.random.below(pauseMsMax));
        return write(connection, direction, bytes);
      case undefined:
        return write(connection, direction, bytes);
    }
  }
}

function write(connection: Connection, direction: Direction, bytes: Buffer, onWritten?: () => void): void {
  connection.tap?.[direction](bytes);
  connection[direction].socket.write(bytes, onWritten);
}

/** Stops reading from both sockets for `ms`. */
function pause(connection: Connection, ms: number): void {
  for (const direction of bothDirections) connection[direction].socket.pause();
  connection.timer = setTimeout(() => {
    connection.timer = undefined;
    for (const direction of bothDirections) connection[direction].socket.resume();
  }, ms);
}
