/**
 * One session stream (the Exchange RPC) to one member. It handles the handshake and frames, but does not interpret
 * requests. It closes the stream if the member stays silent while replies are pending, as in a hang or a partition.
 */
import { QuorateError } from '../../core/quorate-error.js';
import type { Refusal } from '../../core/session-ledger.js';
import type { Clock, Timer } from '../../lib/clock.js';
import type { CallStatus, Connection, Metadata, Stream } from '../../transport/transport.js';
import { MalformedMessage } from '../../wire/byte-reader.js';
import { closeSessionFrame, openFrame } from '../../wire/client-frames.js';
import { eachReply, type Leadership, serverFrame, type Welcome } from '../../wire/server-frames.js';
import { classifyStatus, codeOfFailure } from '../call-faults.js';
import { TrafficMonitor } from '../traffic-monitor.js';

const METHOD = '/quorate.v1.Session/Exchange';
/** The longest that `closeSession` waits for its reply. A session that is not closed expires later. */
const SESSION_CLOSE_MS_MAX = 1_000;
const CHECK_INTERVAL_MS = 1_000;
/** While replies are pending, the client probes a member after this many checks without data from it. */
const SILENT_CHECKS_BEFORE_PROBE = 2;
/** The client disconnects at the first check without data beyond this number. */
const SILENT_CHECKS_MAX = 3;

export type ExchangeEnd =
  | { readonly kind: 'goodbye'; readonly refusal: Refusal }
  | { readonly kind: 'status'; readonly status: CallStatus }
  /** The client closed the stream, because the member timed out or sent a malformed frame. */
  | { readonly kind: 'left'; readonly reason: string };

/** Describes why a stream ended, for logs and error messages. */
export function describeEnd(end: ExchangeEnd): string {
  if (end.kind === 'left') return end.reason;
  if (end.kind === 'goodbye') return `${end.refusal.code}: ${end.refusal.message}`;
  const { name, text } = end.status;
  return name === 'UNAVAILABLE' ? text : `${name}: ${text}`;
}

/** Returns whether the stream ended because the auth token was missing or invalid. */
export function needsToken(end: ExchangeEnd): boolean {
  if (end.kind === 'left') return false;
  const { code } = end.kind === 'status' ? classifyStatus(end.status) : codeOfFailure(end.refusal);
  return code === 'INVALID_AUTH_TOKEN';
}

/** The protocol that the cluster supports: Quorate's session stream, or only etcd's unary RPCs (`plain`). */
export type Protocol = 'session' | 'plain';

/** Interprets a failure of the first session stream: the protocol to use, a fatal error, or undefined to try again. */
export function detectProtocol(end: ExchangeEnd): Protocol | QuorateError | undefined {
  if (end.kind === 'status') {
    const { code, detail } = classifyStatus(end.status);
    if (code === 'UNIMPLEMENTED') return 'plain';
    if (code === 'MULTIPLE_CLUSTERS') return new QuorateError(code, { detail, outcome: 'notApplied' });
    const isRefused = code === 'PERMISSION_DENIED' || code === 'AUTHENTICATION_FAILED';
    return isRefused ? new QuorateError(code, { detail }) : undefined;
  }
  if (end.kind !== 'goodbye' || end.refusal.retryable || end.refusal.outcome === 'unknown') return undefined;
  const { code, detail } = codeOfFailure(end.refusal);
  return new QuorateError(code, { detail });
}

export interface ExchangeHandler {
  /** Called once when the handshake completes, before any other callback. */
  onWelcome(welcome: Welcome): void;
  onReplies(bytes: Uint8Array): void;
  onLeadership(leadership: Leadership): void;
  /** Called once when the stream ends, as the last callback. Not called after `leave`. */
  onEnd(end: ExchangeEnd): void;
  /** Returns whether the client is waiting for the member, so that silence counts toward the timeout. */
  expectsReply(): boolean;
  /** Called when the member is silent. It may only be serving a long poll, so the handler may send a probe request. */
  onSilence?(): void;
}

export interface ExchangeOptions {
  readonly connection: Connection;
  readonly metadata: Metadata;
  /** The session to resume, or 0 to open a new session. */
  readonly sessionId: bigint;
  readonly clientName: string;
  readonly clock: Clock;
  /** How many consecutive one-second checks may find the member silent while replies are pending. Default: 3. */
  readonly silentChecksMax?: number;
  /** The timeout of the session handshake, shared between attempts so that it can grow. Default: a fixed 3 s. */
  readonly handshakeTimeout?: HandshakeTimeout;
}

export class Exchange {
  #handler: ExchangeHandler;
  readonly #clock: Clock;
  readonly #traffic: TrafficMonitor;
  readonly #stream: Stream;
  readonly #silentChecksMax: number;
  readonly #handshakeTimeout: HandshakeTimeout;
  #isWelcome = false;
  #hasEnded = false;
  #silentChecks = 0;
  #timer: Timer;

  constructor(options: ExchangeOptions, handler: ExchangeHandler) {
    const { connection, metadata, sessionId, clientName, clock, silentChecksMax = SILENT_CHECKS_MAX } = options;
    this.#handler = handler;
    this.#clock = clock;
    this.#traffic = new TrafficMonitor(connection);
    this.#silentChecksMax = silentChecksMax;
    this.#handshakeTimeout = options.handshakeTimeout ?? new HandshakeTimeout();
    this.#stream = connection.stream(METHOD, metadata, {
      onMessage: (bytes) => this.#onMessage(bytes),
      onEnd: (status) => this.#end({ kind: 'status', status }),
    });
    const { ms } = this.#handshakeTimeout;
    this.#timer = clock.setTimer(() => {
      this.#handshakeTimeout.timedOut();
      this.#endWith(`no answer within ${ms} ms`);
    }, ms);
    this.#stream.send(openFrame(sessionId, clientName));
  }

  /** Sends a frame, and calls `done` when the stream can take the next one. `done` is not called if the stream ends. */
  send(frame: Uint8Array, done: () => void): void {
    this.#stream.send(frame, () => {
      if (!this.#hasEnded) done();
    });
  }

  /** Closes the session with a request numbered `number`, and then the stream. Never rejects or calls the handler. */
  async closeSession(number: number, timeoutMs: number): Promise<void> {
    if (this.#hasEnded || timeoutMs <= 0) return this.leave();
    this.#timer.cancel();
    await new Promise<void>((resolve) => {
      const ignore = (): void => undefined;
      this.#handler = {
        onWelcome: ignore,
        onLeadership: ignore,
        onReplies: (bytes) => void eachReply(bytes, 0, (answered) => (answered === number ? resolve() : undefined)),
        onEnd: () => resolve(),
        expectsReply: () => false,
      };
      this.#timer = this.#clock.setTimer(resolve, Math.min(timeoutMs, SESSION_CLOSE_MS_MAX));
      this.#stream.send(closeSessionFrame(number));
    });
    this.leave();
  }

  /** Closes the stream without calling the handler. Idempotent. */
  leave(): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    this.#timer.cancel();
    this.#stream.cancel();
  }

  #onMessage(bytes: Uint8Array): void {
    if (this.#hasEnded) return;
    this.#silentChecks = 0;
    try {
      this.#onFrame(bytes);
    } catch (error) {
      if (!(error instanceof MalformedMessage)) throw error;
      this.#endWith(`malformed frame: ${error.message}`);
    }
  }

  #onFrame(bytes: Uint8Array): void {
    const frame = serverFrame(bytes);
    switch (frame.kind) {
      case 'replies':
        this.#handler.onReplies(bytes);
        return;
      case 'welcome':
        if (this.#isWelcome) return;
        this.#isWelcome = true;
        this.#handshakeTimeout.succeeded();
        this.#timer.cancel();
        this.#scheduleCheck();
        this.#handler.onWelcome(frame.welcome);
        return;
      case 'leadership':
        this.#handler.onLeadership(frame.leadership);
        return;
      case 'goodbye':
        this.#end({ kind: 'goodbye', refusal: frame.refusal });
        this.#stream.cancel();
        return;
      case 'other':
        return;
    }
  }

  /** Counts checks instead of time, so that a pause of this process is not taken for a silent member. */
  #scheduleCheck(): void {
    this.#timer = this.#clock.setTimer(() => {
      this.#silentChecks = this.#handler.expectsReply() && !this.#traffic.hasNewData() ? this.#silentChecks + 1 : 0;
      if (this.#silentChecks > this.#silentChecksMax) return this.#endWith('the member stopped responding');
      if (this.#silentChecks === SILENT_CHECKS_BEFORE_PROBE) this.#handler.onSilence?.();
      this.#scheduleCheck();
    }, CHECK_INTERVAL_MS);
  }

  #endWith(reason: string): void {
    this.#end({ kind: 'left', reason });
    this.#stream.cancel();
  }

  #end(end: ExchangeEnd): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    this.#timer.cancel();
    this.#handler.onEnd(end);
  }
}

/**
 * The initial timeout of the session handshake. Opening a session is a Raft write, which may wait for an election. The
 * timeout doubles each time the handshake has timed out on every member, because then the whole cluster is slow.
 */
const HANDSHAKE_MS = 3_000;
const HANDSHAKE_MS_MAX = 24_000;

export class HandshakeTimeout {
  /** Returns the number of members that the client can try. */
  readonly #members: () => number;
  #consecutiveTimeouts = 0;

  constructor(members: () => number = () => Infinity) {
    this.#members = members;
  }

  get ms(): number {
    return Math.min(HANDSHAKE_MS_MAX, HANDSHAKE_MS * 2 ** Math.floor(this.#consecutiveTimeouts / this.#members()));
  }

  timedOut(): void {
    this.#consecutiveTimeouts += 1;
  }

  succeeded(): void {
    this.#consecutiveTimeouts = 0;
  }
}
