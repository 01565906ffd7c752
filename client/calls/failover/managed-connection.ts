/** A connection of the ConnectionManager, with what the client knows about it. */
import { type ConnectionFacts, type Health, type LinkState, PATIENCE_MS } from '../../core/connection-policy.ts';
import type { Clock } from '../../lib/clock.ts';
import type {
  CallStatus,
  Connection,
  Metadata,
  Stream,
  StreamHandler,
  UnaryDone,
  UnaryOptions,
} from '../../transport/transport.ts';
import type { Heartbeat } from '../../wire/heartbeat-wire.ts';
import { KEEP_ALIVE } from '../../wire/lease-wire.ts';
import { classifyStatus } from '../call-faults.ts';
import { STALL_MS } from './patient-timer.ts';

const FAILING_STATES: readonly LinkState[] = ['stopping', 'overdue', 'lagging', 'leaderless'];
/** A slow unary call that ends with one of these statuses suggests a bad member. */
const STALLED_STATUSES: ReadonlySet<string> = new Set(['DEADLINE_EXCEEDED', 'UNAVAILABLE', 'CANCELLED']);
/** A connection that carries this many bytes within PATIENCE_MS could delay keepalives. */
const BULK_BYTES = 64 * 1024;
/** Upper bounds of what gRPC, HTTP/2 and TLS add to a message: a number of bytes, and a share of its size. */
const FRAMING_BYTES = 128;
const FRAMING_SHARE = 0.01;

export interface ConnectionHooks {
  readonly clock: Clock;
  onLink(state: LinkState, heartbeat: Heartbeat | undefined): void;
  /** Called when the connection may have become usable, unusable or unused. */
  onChange(): void;
}

export class ManagedConnection implements Connection, ConnectionFacts {
  readonly address: string;
  readonly dialedAt: number;
  readonly #inner: Connection;
  readonly #hooks: ConnectionHooks;
  /** The number of links in each state that has any. */
  readonly #links = new Map<LinkState, number>();
  readonly #bulkListeners = new Set<() => void>();
  #memberId: bigint | undefined;
  #hasServed = false;
  #hasBulk = false;
  #isRetired = false;
  #isSuspect = false;
  #calls = 0;
  #deliveredBytes = 0;
  #hasResponded = false;
  #recent = { bytes: 0, since: -Infinity };

  constructor(address: string, inner: Connection, hooks: ConnectionHooks) {
    this.address = address;
    this.dialedAt = hooks.clock.now();
    this.#inner = inner;
    this.#hooks = hooks;
  }

  /** The member of the latest heartbeat. */
  get memberId(): bigint | undefined {
    return this.#memberId;
  }

  /** Whether a link has received a response from the client's cluster. */
  get hasServed(): boolean {
    return this.#hasServed;
  }

  get hasBulk(): boolean {
    return this.#hasBulk;
  }

  get isRetired(): boolean {
    return this.#isRetired;
  }

  /** Whether the last link or call has ended without a timely response. */
  get isSuspect(): boolean {
    return this.#isSuspect;
  }

  get calls(): number {
    return this.#calls;
  }

  /** The part of `bytesReceived` that complete messages account for, at most. */
  get deliveredBytes(): number {
    return this.#deliveredBytes;
  }

  get bytesReceived(): number {
    return this.#inner.bytesReceived ?? 0;
  }

  /** Follows from the responses if the transport does not report it. */
  get phase(): NonNullable<Connection['phase']> {
    if (this.#inner.isResolving === true) return 'resolving';
    return this.#inner.phase ?? (this.#hasResponded || this.bytesReceived > 0 ? 'established' : 'connecting');
  }

  /** Whether the transport reports a dial in progress, so that no request has been sent on it. */
  get isOpening(): boolean {
    const { phase } = this.#inner;
    return phase !== undefined && phase !== 'established' && phase !== 'closed';
  }

  get health(): Health {
    const { phase } = this;
    if (this.#isRetired || phase === 'closed' || this.#links.has('silent')) return 'unusable';
    if (phase !== 'established') return phase;
    if (!this.#hasResponded && this.#calls > 0) return 'handshaking';
    if (this.#isSuspect || FAILING_STATES.some((state) => this.#links.has(state))) return 'failing';
    return this.#links.has('serving') || this.#links.has('congested') ? 'serving' : 'idle';
  }

  get hasLinks(): boolean {
    return this.#links.size > 0;
  }

  get isDraining(): boolean {
    return this.#isRetired && this.#links.has('serving');
  }

  /** Records a link's change of state. `from` is undefined for a new link, and `to` for a closed one. */
  report(from: LinkState | undefined, to: LinkState | undefined, heartbeat: Heartbeat | undefined): void {
    const before = this.health;
    if (from !== undefined) this.#count(from, -1);
    if (to !== undefined) this.#count(to, 1);
    this.#memberId = heartbeat?.memberId ?? this.#memberId;
    this.#hooks.onLink(to ?? from ?? 'opening', heartbeat);
    if (this.health !== before) this.#hooks.onChange();
  }

  /** Records that a link has received a response. */
  served(): void {
    this.#hasServed = true;
  }

  /** Records that a stream has moved to a better connection from a link in `state`. */
  left(state: LinkState): void {
    if (state === 'silent') this.retire();
    else if (state !== 'serving' && state !== 'congested') this.#isSuspect = true;
  }

  /** Calls `listener` once when the connection starts to carry bulk data. */
  onBulk(listener: () => void): void {
    this.#bulkListeners.add(listener);
  }

  offBulk(listener: () => void): void {
    this.#bulkListeners.delete(listener);
  }

  /** Counts bytes in either direction. */
  carried(bytes: number): void {
    if (this.#hasBulk) return;
    const now = this.#hooks.clock.now();
    if (now - this.#recent.since >= PATIENCE_MS) this.#recent = { bytes: 0, since: now };
    this.#recent.bytes += bytes;
    this.#hasBulk = this.#recent.bytes >= BULK_BYTES;
    if (this.#hasBulk) for (const listener of [...this.#bulkListeners]) listener();
  }

  /** Returns whether `status` has ended the connection, as opposed to one call that a member or proxy has refused. */
  isLostWith(status: CallStatus): boolean {
    return this.#inner.phase === undefined ? isUnanswered(status) : this.phase !== 'established';
  }

  unary(method: string, request: Uint8Array, options: UnaryOptions, done: UnaryDone): () => void {
    const { clock } = this.#hooks;
    const stalledAt = clock.now() + PATIENCE_MS - STALL_MS;
    const release = this.hold();
    this.carried(request.length);
    return this.#inner.unary(method, request, options, (status, response) => {
      if (!isUnanswered(status)) this.#received(response?.length ?? 0);
      const isStalled = STALLED_STATUSES.has(status.name) && clock.now() >= stalledAt;
      // Heartbeats show more about the member than a slow call does.
      if (isStalled && status.wasSent && (this.health !== 'serving' || this.#memberId === undefined)) this.retire();
      else this.#isSuspect ||= isStalled;
      done(status, response);
      release();
    });
  }

  stream(method: string, metadata: Metadata, handler: StreamHandler): Stream {
    const release = this.hold();
    return this.#inner.stream(method, metadata, {
      onMessage: (bytes) => {
        this.#received(bytes.length, method !== KEEP_ALIVE);
        handler.onMessage(bytes);
      },
      onEnd: (status) => {
        this.#hasResponded ||= !this.isLostWith(status) && status.name !== 'CANCELLED';
        handler.onEnd(status);
        release();
      },
    });
  }

  /** Gives later calls another connection, and closes this one after its last call. */
  retire(): void {
    // A new connection would only queue another DNS lookup behind the slow one.
    if (this.#isRetired || this.phase === 'resolving') return;
    this.#isRetired = true;
    this.#hooks.onChange();
  }

  /** Keeps the connection open, even if it is retired, until the returned function is called. */
  hold(): () => void {
    this.#calls += 1;
    return () => {
      this.#calls -= 1;
      if (this.#calls === 0) this.#hooks.onChange();
    };
  }

  close(): void {
    this.#isRetired = true;
    this.#inner.close();
  }

  #count(state: LinkState, change: number): void {
    const count = (this.#links.get(state) ?? 0) + change;
    if (count > 0) this.#links.set(state, count);
    else this.#links.delete(state);
  }

  #received(bytes: number, mayBeBulk = true): void {
    [this.#hasResponded, this.#isSuspect] = [true, false];
    this.#deliveredBytes += bytes * (1 + FRAMING_SHARE) + FRAMING_BYTES;
    if (mayBeBulk) this.carried(bytes);
  }
}

function isUnanswered(status: CallStatus): boolean {
  if (status.name === 'OK' || status.quorateCode !== undefined) return false;
  const { code } = classifyStatus(status);
  return code === 'UNAVAILABLE' || code === 'DEADLINE_EXCEEDED';
}
