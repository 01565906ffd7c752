/**
 * A pool with one current connection per address, created on first use. A failover retires a connection: its open calls
 * continue, but later calls get a new one, which may reach another member behind the same address.
 */
import type { Clock } from '../lib/clock.js';
import type {
  Connection,
  Metadata,
  PooledConnection,
  Stream,
  StreamHandler,
  Transport,
  UnaryDone,
  UnaryOptions,
} from './transport.js';

/** A unary call that ends with one of these statuses after STALLED_CALL_MS or more retires its connection. */
const STALLED_STATUSES: ReadonlySet<string> = new Set(['DEADLINE_EXCEEDED', 'UNAVAILABLE', 'CANCELLED']);
const STALLED_CALL_MS = 900;
/** Upper bounds of what gRPC, HTTP/2 and TLS add to a message: a number of bytes, and a share of its size. */
const FRAMING_BYTES = 128;
const FRAMING_SHARE = 0.01;

interface Pool {
  readonly clock: Clock;
  readonly current: Map<string, PoolEntry>;
  /** The current connections, and the retired ones that still have calls. */
  readonly open: Set<PoolEntry>;
}

export class Connections {
  readonly #transport: Transport;
  readonly #pool: Pool;
  #isClosed = false;

  constructor(transport: Transport, clock: Clock) {
    this.#transport = transport;
    this.#pool = { clock, current: new Map(), open: new Set() };
  }

  to(address: string): PooledConnection {
    let connection = this.#pool.current.get(address);
    if (connection === undefined) {
      connection = new PoolEntry(this.#pool, address, this.#transport.connect(address));
      this.#pool.current.set(address, connection);
      this.#pool.open.add(connection);
      // A retry can still arrive after `close`. Give it a closed connection, so that it fails.
      if (this.#isClosed) connection.close();
    }
    return connection;
  }

  close(): void {
    this.#isClosed = true;
    for (const connection of this.#pool.open) connection.close();
  }
}

class PoolEntry implements PooledConnection {
  readonly pooled: PooledConnection = this;
  readonly #pool: Pool;
  readonly #address: string;
  readonly #inner: Connection;
  #calls = 0;
  #deliveredBytes = 0;

  constructor(pool: Pool, address: string, inner: Connection) {
    this.#pool = pool;
    this.#address = address;
    this.#inner = inner;
  }

  get bytesReceived(): number {
    return this.#inner.bytesReceived ?? 0;
  }

  get deliveredBytes(): number {
    return this.#deliveredBytes;
  }

  unary(method: string, request: Uint8Array, options: UnaryOptions, done: UnaryDone): () => void {
    const { clock } = this.#pool;
    const stalledAt = clock.now() + STALLED_CALL_MS;
    this.#calls += 1;
    return this.#inner.unary(method, request, options, (status, response) => {
      this.#count(response);
      if (status.wasSent && STALLED_STATUSES.has(status.name) && clock.now() >= stalledAt) this.retire();
      done(status, response);
      this.#callEnded();
    });
  }

  stream(method: string, metadata: Metadata, handler: StreamHandler): Stream {
    this.#calls += 1;
    return this.#inner.stream(method, metadata, {
      onMessage: (bytes) => {
        this.#count(bytes);
        handler.onMessage(bytes);
      },
      onEnd: (status) => {
        handler.onEnd(status);
        this.#callEnded();
      },
    });
  }

  retire(): void {
    // A new connection would only queue another DNS lookup behind the slow one.
    if (!this.#isCurrent || this.#inner.isResolving === true) return;
    this.#pool.current.delete(this.#address);
    this.#closeIfUnused();
  }

  keepOpenFor(work: Promise<unknown>): void {
    this.#calls += 1;
    void work.finally(() => this.#callEnded());
  }

  prefer(): void {
    const { current, open } = this.#pool;
    if (!open.has(this)) return;
    const replaced = current.get(this.#address);
    current.set(this.#address, this);
    if (replaced !== undefined) replaced.#closeIfUnused();
  }

  close(): void {
    if (this.#pool.open.delete(this)) this.#inner.close();
  }

  get #isCurrent(): boolean {
    return this.#pool.current.get(this.#address) === this;
  }

  #count(message: Uint8Array | undefined): void {
    this.#deliveredBytes += (message?.length ?? 0) * (1 + FRAMING_SHARE) + FRAMING_BYTES;
  }

  #callEnded(): void {
    this.#calls -= 1;
    this.#closeIfUnused();
  }

  #closeIfUnused(): void {
    if (this.#calls === 0 && !this.#isCurrent) this.close();
  }
}
