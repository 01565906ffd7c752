/**
 * One gRPC stream to one member, with the SDK's liveness rule: a member is serving while its heartbeats report that and
 * its messages arrive on time. etcd sends no heartbeats, so its silence counts only while a response
 * is pending.
 */
import { HEARTBEAT_MS, HEARTBEATS_HEADER } from '../../../common/heartbeats.ts';
import { backoffDelayMs, type BackoffPolicy } from '../../core/backoff.ts';
import { type LinkState, PATIENCE_MS } from '../../core/connection-policy.ts';
import type { Clock } from '../../lib/clock.ts';
import type { CallStatus, Metadata, Stream } from '../../transport/transport.ts';
import { MalformedMessage } from '../../wire/byte-reader.ts';
import { type Heartbeat, readHeartbeat } from '../../wire/heartbeat-wire.ts';
import { KEEP_ALIVE } from '../../wire/lease-wire.ts';
import type { ConnectionManager } from './connection-manager.ts';
import type { LinkEnd } from './link-end.ts';
import type { ManagedConnection } from './managed-connection.ts';
import { PatientTimer, STALL_MS } from './patient-timer.ts';

/**
 * Once a message is due, a link is checked every `checkMs`. The other fields count consecutive checks without data.
 * Node.js reads its sockets between two checks, so a stall of this process cannot make a member look silent, and the
 * checks need no extension.
 */
const WITH_HEARTBEATS = { checkMs: 150, probeAt: Infinity, silentAt: 3, failAt: 20 } as const;
const WITHOUT_HEARTBEATS = { checkMs: PATIENCE_MS, probeAt: 2, silentAt: Infinity, failAt: 4 } as const;
/** The time for the member's first message. It doubles when it has passed on every endpoint. */
const OPEN_TIMEOUT: BackoffPolicy = { baseMs: 3_000, maxMs: 24_000 };
/** How long a response may be pending while the member does not confirm the requests, as when a proxy stalls them. */
const RESPONSE_MS_MAX = 3_500;
/** Up to this many bytes count as control frames, such as pings, and not as a part of a large message. */
const CONTROL_BYTES_MAX = 1_024;
/** The slowest upload for which the deadline after a request allows: 50 kB/s. */
const UPLOAD_BYTES_PER_MS = 50;

/** Handles the protocol of one link. */
export interface LinkReader {
  /** Receives every message except heartbeats. A MalformedMessage that it throws fails the link. */
  onMessage(bytes: Uint8Array): void;
  /** Returns whether the client is waiting for a response. */
  expectsReply(): boolean;
  /** Called when a member without heartbeats has been silent for 2 s, so that the reader can send a probe. */
  onSilence?(): void;
  /** Called when the link closes or fails. A reader that has this method must call `Link.cancel`, now or later. */
  onClosed?(): void;
  /** Called when the gRPC stream ends, even after the link has closed, but not after `Link.cancel`. */
  onStatus?(status: CallStatus): void;
}

export interface LinkOptions {
  readonly connections: ConnectionManager;
  readonly connection: ManagedConnection;
  readonly method: string;
  readonly metadata: Metadata;
  readonly clock: Clock;
  /** How often the timeout for a first message has passed on every endpoint. */
  readonly timeoutRounds?: number;
  /** Whether the link only continues the wait of an earlier one. */
  readonly isRepeat?: boolean;
  /** Returns whether another link could take over. Otherwise, only the transport's timeout ends a slow handshake. */
  readonly hasAlternative?: () => boolean;
  /** Called when `state` or `isReady` has changed. */
  readonly onChange: () => void;
  /** Called once if the link fails. Not called after `close`. */
  readonly onEnd: (end: LinkEnd) => void;
}

export class Link {
  /** Must be set before control returns to the event loop. */
  reader: LinkReader | undefined;
  readonly member: string;
  readonly connection: ManagedConnection;
  /** When the link opened or first responded. */
  progressAt = -Infinity;
  readonly #options: LinkOptions;
  readonly #openTimeoutMs: number;
  readonly #stream: Stream;
  readonly #checkTimer: PatientTimer;
  readonly #overdueTimer: PatientTimer;
  #heartbeat: Heartbeat | undefined;
  /** The state that the connection has last been given. */
  #reported: LinkState = 'opening';
  /** Whether the connection was established when the timeout for the first message last started. */
  #wasEstablished: boolean;
  #hasResponded = false;
  #hasSentSinceMessage = false;
  #sentBytes = 0;
  #silentChecks = 0;
  /** The connection's bytes outside complete messages at the last check. Undefined if a message has arrived since. */
  #partialBytes: number | undefined;
  /** For how long only heartbeats have arrived while a response was pending, and when the last of them arrived. */
  #unansweredMs = 0;
  #unansweredAt = Infinity;
  #isOverdue = false;
  #isReady = false;
  #isClosed = false;
  #isCanceled = false;

  constructor(options: LinkOptions) {
    const { connections, connection, method, clock, timeoutRounds = 0 } = options;
    this.#options = options;
    this.#openTimeoutMs = backoffDelayMs(OPEN_TIMEOUT, timeoutRounds + 1);
    if (options.isRepeat !== true) this.progressAt = clock.now();
    this.member = connection.address;
    this.connection = connection;
    this.#wasEstablished = connection.phase === 'established';
    this.#checkTimer = new PatientTimer(clock, () => this.#check());
    this.#overdueTimer = new PatientTimer(clock, () => this.#setOverdue(true));
    this.#checkTimer.set(clock.now() + this.#openTimeoutMs);
    const metadata = { ...options.metadata, [HEARTBEATS_HEADER]: 'true' };
    this.#stream = connections.guarded(connection).stream(method, metadata, {
      onMessage: (bytes) => this.#onMessage(bytes),
      onEnd: (status) => {
        if (!this.#isCanceled) this.reader?.onStatus?.(status);
        this.fail({ kind: 'status', status });
      },
    });
    this.#isReceiving();
    connection.report(undefined, 'opening', undefined);
    if (method === KEEP_ALIVE) connection.onBulk(this.#reportChange);
  }

  get state(): LinkState {
    if (!this.#hasResponded) return 'opening';
    if (this.#silentChecks >= this.#rule.silentAt) return 'silent';
    const reported = this.#heartbeat?.state ?? 'serving';
    if (reported !== 'serving') return reported;
    if (this.#isOverdue || this.#unansweredMs >= RESPONSE_MS_MAX) return 'overdue';
    return this.connection.hasBulk && this.#options.method === KEEP_ALIVE ? 'congested' : 'serving';
  }

  get memberId(): bigint | undefined {
    return this.#heartbeat?.memberId;
  }

  /** The member's latest heartbeat, or undefined if it has sent none. */
  get heartbeat(): Heartbeat | undefined {
    return this.#heartbeat;
  }

  /** Whether the reader has completed its handshake, so that this link can replace another. */
  get isReady(): boolean {
    return this.#isReady;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  markReady(): void {
    if (this.#isReady || this.#isClosed) return;
    this.#isReady = true;
    this.#reportChange(true);
  }

  /** Makes the link `overdue` at the monotonic time `at`. It replaces an earlier deadline, and Infinity removes it. */
  expectBy(at: number): void {
    if (this.#isClosed) return;
    this.#overdueTimer.set(at, STALL_MS);
    if (this.#isOverdue && at > this.#options.clock.now()) this.#setOverdue(false);
  }

  /** Sends a message, and calls `done` when the stream can take the next one, unless the link has closed. */
  send(bytes: Uint8Array, done?: () => void): void {
    if (!this.#hasSentSinceMessage && !this.#isClosed) this.#expectMessageAfter(bytes);
    this.#hasSentSinceMessage = true;
    this.#sentBytes += bytes.length;
    this.#stream.send(bytes, done && (() => this.#isClosed || done()));
    if (this.#options.method !== KEEP_ALIVE) this.connection.carried(bytes.length);
  }

  /** Closes the link and reports `end`, unless it is closed already. */
  fail(end: LinkEnd): void {
    if (this.#isClosed) return;
    const release = this.connection.hold();
    this.close();
    this.#options.onEnd(end);
    release();
  }

  /** Stops the checks and the delivery of messages. Idempotent. */
  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#checkTimer.stop();
    this.#overdueTimer.stop();
    this.connection.offBulk(this.#reportChange);
    this.connection.report(this.#reported, undefined, this.#heartbeat);
    if (this.reader?.onClosed === undefined) this.cancel();
    else this.reader.onClosed();
  }

  /** Ends the gRPC stream of a closed link. Idempotent. */
  cancel(): void {
    this.#isCanceled = true;
    this.#stream.cancel();
  }

  get #rule(): typeof WITH_HEARTBEATS | typeof WITHOUT_HEARTBEATS {
    return this.#heartbeat === undefined ? WITHOUT_HEARTBEATS : WITH_HEARTBEATS;
  }

  #expectMessageAfter(request: Uint8Array): void {
    const now = this.#options.clock.now();
    const dueAt = now + HEARTBEAT_MS + request.length / UPLOAD_BYTES_PER_MS + WITH_HEARTBEATS.checkMs;
    if (this.#heartbeat !== undefined) this.#checkTimer.set(Math.min(this.#checkTimer.dueAt, dueAt), 0);
    // A member without heartbeats could not have responded before the first request.
    else if (!this.#hasResponded) this.#checkTimer.set(now + this.#openTimeoutMs);
  }

  #recordMessage(heartbeat: Heartbeat | undefined): void {
    const now = this.#options.clock.now();
    const isUnanswered =
      heartbeat?.state === 'serving' && this.reader?.expectsReply() === true && !this.#isAtWork(heartbeat);
    // A gap between two heartbeats counts only up to their interval, because this process may have stalled.
    const gapMs = Math.min(now - this.#unansweredAt, heartbeat?.intervalMs ?? 0);
    this.#unansweredMs = isUnanswered ? this.#unansweredMs + Math.max(0, gapMs) : 0;
    this.#unansweredAt = isUnanswered ? now : Infinity;
    if (heartbeat === undefined) this.connection.served();
    else if (heartbeat.intervalMs !== this.#heartbeat?.intervalMs)
      this.connection.report(this.#reported, this.#reported, heartbeat);
    this.#heartbeat = heartbeat ?? this.#heartbeat;
    if (!this.#hasResponded && this.#options.isRepeat !== true) this.progressAt = now;
    this.#hasResponded = true;
    this.#hasSentSinceMessage = false;
    this.#silentChecks = 0;
    this.#partialBytes = undefined;
    this.#checkTimer.set(now + (this.#heartbeat?.intervalMs ?? 0) + this.#rule.checkMs, 0);
  }

  /** Returns whether the member has all requests or is receiving them. A handshake is never slow on a healthy member. */
  #isAtWork({ receivedBytes }: Heartbeat): boolean {
    if (receivedBytes === undefined || !this.#isReady) return false;
    return receivedBytes >= this.#sentBytes || receivedBytes > (this.#heartbeat?.receivedBytes ?? 0n);
  }

  #onMessage(bytes: Uint8Array): void {
    if (this.#isClosed) return;
    try {
      const heartbeat = readHeartbeat(bytes);
      this.#recordMessage(heartbeat);
      if (heartbeat === undefined) this.reader?.onMessage(bytes);
    } catch (error) {
      if (!(error instanceof MalformedMessage)) throw error;
      this.fail({ kind: 'left', reason: `malformed message: ${error.message}` });
    }
    this.#reportChange();
  }

  #check(): void {
    if (!this.#hasResponded && this.#awaitsHandshake())
      return this.#checkTimer.set(this.#options.clock.now() + this.#openTimeoutMs);
    const { checkMs, probeAt, failAt } = this.#rule;
    const isWaiting = this.#heartbeat !== undefined || this.reader?.expectsReply() === true;
    const isSilent = !this.#isReceiving() && isWaiting;
    this.#silentChecks = isSilent ? this.#silentChecks + 1 : 0;
    if (isSilent && !this.#hasResponded)
      return this.fail({ kind: 'left', reason: `no answer within ${this.#openTimeoutMs} ms` });
    if (this.#silentChecks >= failAt) return this.fail({ kind: 'left', reason: 'the member stopped responding' });
    this.#checkTimer.set(this.#options.clock.now() + checkMs, 0);
    if (this.#silentChecks === probeAt) this.reader?.onSilence?.();
    this.#reportChange();
  }

  /** Also returns true once after the handshake, so that the member has the whole timeout for its first message. */
  #awaitsHandshake(): boolean {
    const { phase } = this.connection;
    if (phase === 'handshaking') return this.#options.hasAlternative?.() !== true;
    if (phase !== 'established' || this.#wasEstablished) return false;
    this.#wasEstablished = true;
    return true;
  }

  /**
   * Returns whether a part of a large message has arrived since the last call, as on a slow network. Complete messages
   * of other streams do not count: behind an HTTP/2 proxy, they may come from another member.
   */
  #isReceiving(): boolean {
    const { bytesReceived, deliveredBytes } = this.connection;
    const before = this.#partialBytes ?? Infinity;
    this.#partialBytes = bytesReceived - deliveredBytes;
    return this.#partialBytes - before > CONTROL_BYTES_MAX;
  }

  #setOverdue(isOverdue: boolean): void {
    this.#isOverdue = isOverdue;
    this.#reportChange(true);
  }

  readonly #reportChange = (isForced = false): void => {
    const before = this.#reported;
    if (this.#isClosed || (this.state === before && !isForced)) return;
    this.#reported = this.state;
    this.connection.report(before, this.#reported, this.#heartbeat);
    this.#options.onChange();
  };
}
