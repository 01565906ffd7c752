/**
 * One stream of a session to one member, from its opening to its end. Knows frames, and nothing of what the requests in
 * them are for. A member that owes an answer and says nothing for a while is left: it may be stopped, or cut off.
 */
import type { Refusal } from '../../core/session-ledger.js';
import type { Clock, Timer } from '../../lib/clock.js';
import type { CallStatus, Connection, Metadata, Stream } from '../../transport/transport.js';
import { MalformedMessage } from '../../wire/byte-reader.js';
import { closeSessionFrame, openFrame } from '../../wire/client-frames.js';
import { eachReply, type Leadership, serverFrame, type Welcome } from '../../wire/server-frames.js';
import { codeOfFailure, faultOf } from '../call-faults.js';
import { TrafficMonitor } from '../traffic-monitor.js';
import { HandshakeTimeout } from './handshake-timeout.js';

const METHOD = '/quorate.v1.Session/Exchange';
/** How long `closeSession` waits for its reply at most. A session that stays open expires later. */
const SESSION_CLOSE_MS_MAX = 1_000;
const CHECK_INTERVAL_MS = 1_000;
/** After so many looks at a silent member that owes an answer it is asked for a sign of life, and after more it is left. */
const SILENT_CHECKS_BEFORE_PROBE = 2;
const SILENT_CHECKS_MAX = 3;

export type ExchangeEnd =
  | { readonly kind: 'goodbye'; readonly refusal: Refusal }
  | { readonly kind: 'status'; readonly status: CallStatus }
  /** The member said nothing for too long, or something that is no frame. */
  | { readonly kind: 'left'; readonly reason: string };

/** In words. */
export function reasonOf(end: ExchangeEnd): string {
  if (end.kind === 'left') return end.reason;
  if (end.kind === 'goodbye') return `${end.refusal.code}: ${end.refusal.message}`;
  const { name, text } = end.status;
  return name === 'UNAVAILABLE' ? text : `${name}: ${text}`;
}

/** The member wants to know who asks, or does not believe the token. */
export function needsToken(end: ExchangeEnd): boolean {
  if (end.kind === 'left') return false;
  const { code } = end.kind === 'status' ? faultOf(end.status) : codeOfFailure(end.refusal);
  return code === 'INVALID_AUTH_TOKEN';
}

export interface ExchangeHandler {
  /** Once, and before anything else. */
  onWelcome(welcome: Welcome): void;
  onReplies(bytes: Uint8Array): void;
  onLeadership(leadership: Leadership): void;
  /** Once, and the last thing; not after `leave`. */
  onEnd(end: ExchangeEnd): void;
  /** Whether the member owes an answer. */
  expectsReply(): boolean;
  /** It owes one and has said nothing for a while: not every answer is due at once. */
  onSilence?(): void;
}

export interface ExchangeOptions {
  readonly connection: Connection;
  readonly metadata: Metadata;
  /** 0: begins a new session. */
  readonly sessionId: bigint;
  readonly clientName: string;
  readonly clock: Clock;
  /** How many looks may find the member silent though it owes an answer. Default: 3. */
  readonly silentChecksMax?: number;
  /** Default: that of one who has asked nobody before. */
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

  /** Calls `done` when the next frame may follow; never once the exchange has ended. */
  send(frame: Uint8Array, done: () => void): void {
    this.#stream.send(frame, () => {
      if (!this.#hasEnded) done();
    });
  }

  /** Closes the session with request `number`, then leaves. The handler is not called again. Never rejects. */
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

  /** Ends it from here, and says nothing more. Safe to call again. */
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
      this.#endWith(`a frame that makes no sense: ${error.message}`);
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

  /** Counts looks, not time: a process that stood still itself has looked but once. */
  #scheduleCheck(): void {
    this.#timer = this.#clock.setTimer(() => {
      this.#silentChecks = this.#handler.expectsReply() && !this.#traffic.hasNewData() ? this.#silentChecks + 1 : 0;
      if (this.#silentChecks > this.#silentChecksMax) return this.#endWith('it owes answers and says nothing');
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
