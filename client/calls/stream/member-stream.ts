/**
 * A stream that outlives members: it is opened at one of them, and again at the next one when it is lost, until it is ended
 * or fails for good. Whoever holds it knows what to ask first and what the messages mean.
 */
import { isAway } from '../../core/is-unavailable.js';
import { backoffMs } from '../../core/backoff.js';
import type { Revision } from '../../core/ids.js';
import { QuorateError } from '../../core/quorate-error.js';
import type { StreamRotation } from '../../core/stream-rotation.js';
import type { Clock, Timer } from '../../lib/clock.js';
import type { Random } from '../../lib/random.js';
import type { CallStatus, Connection, Stream } from '../../transport/transport.js';
import { faultOf } from '../call-faults.js';
import { TrafficMonitor } from '../traffic-monitor.js';
import type { OpenStreams } from './open-streams.js';
import type { Tokens } from '../unary-caller.js';

export interface MemberStreamOptions {
  readonly rotation: StreamRotation;
  readonly connectionTo: (address: string) => Connection;
  readonly tokens: Tokens;
  readonly clock: Clock;
  readonly random: Random;
  readonly onReconnect: (member: string, reason: string) => void;
  readonly openStreams: OpenStreams;
}

export interface MemberStreamHooks {
  /** A stream is open, and takes what is to be asked of its member. */
  readonly onOpened: () => void;
  /** Throws MalformedMessage. */
  readonly onMessage: (bytes: Uint8Array) => void;
  /** The members tell another history, which stands at `revision`. The stream is opened anew then. */
  readonly onHistory: (revision: Revision) => void;
  /** The present stream is over, by whatever end. */
  readonly onLeft: () => void;
  /** It is over for good, though nobody called `end`: no other member can mend `error`, or the client was closed. */
  readonly onOver: (error: QuorateError | undefined) => void;
}

export class MemberStream {
  readonly #method: string;
  readonly #options: MemberStreamOptions;
  readonly #hooks: MemberStreamHooks;
  #stream: Stream | undefined;
  #member = '';
  #failures = 0;
  #timer: Timer | undefined;
  #isOver = false;

  constructor(method: string, options: MemberStreamOptions, hooks: MemberStreamHooks) {
    this.#method = method;
    this.#options = options;
    this.#hooks = hooks;
  }

  get member(): string {
    return this.#member;
  }
  /** What comes from the present member from now on, on this stream and beside it. */
  get traffic(): TrafficMonitor {
    return new TrafficMonitor(this.#options.connectionTo(this.#member));
  }
  get isOpen(): boolean {
    return this.#stream !== undefined;
  }
  get isOver(): boolean {
    return this.#isOver;
  }

  /** Leaves the present stream, if there is one, and opens one at the member whose turn it is. */
  open(): void {
    this.#leave();
    if (this.#isOver) return;
    if (!this.#options.openStreams.add(this)) return this.close();
    const { rotation, connectionTo, tokens } = this.#options;
    this.#member = rotation.current;
    // A member that has no leader knows no news; with this it says so instead of keeping still.
    const metadata = { ...tokens.metadata(), hasleader: 'true' };
    const stream = connectionTo(this.#member).stream(this.#method, metadata, {
      onMessage: (bytes) => {
        if (this.#stream === stream) this.#hooks.onMessage(bytes);
      },
      onEnd: (status) => {
        if (this.#stream === stream) this.#onEnd(status);
      },
    });
    this.#stream = stream;
    this.#hooks.onOpened();
  }

  send(bytes: Uint8Array): void {
    this.#stream?.send(bytes);
  }

  /** The member does its job: the next loss is the first one. */
  resetBackoff(): void {
    this.#failures = 0;
  }

  /** The present stream is no good: another one is opened after a while. */
  lost(reason: string): void {
    this.#leave();
    if (this.#isOver) return;
    const { rotation, clock, random, onReconnect } = this.#options;
    rotation.failed(this.#member);
    onReconnect(this.#member, reason);
    const pauseMs = this.#failures === 0 ? 0 : backoffMs(this.#failures, random);
    this.#failures += 1;
    this.#timer = clock.setTimer(() => this.open(), pauseMs);
  }

  /** The token of the present stream is no good: another one is opened with a new token. */
  refresh(): void {
    this.#leave();
    const isFirst = this.#failures === 0;
    this.#failures += 1;
    this.#options.tokens.refresh().then(
      () => (isFirst ? this.open() : this.lost('it refuses each token')),
      (error: QuorateError) => {
        if (isAway(error)) this.lost(error.message);
        else if (!this.#isOver) this.#fail(error);
      },
    );
  }

  /** Safe to call again. */
  end(): void {
    this.#isOver = true;
    this.#options.openStreams.remove(this);
    this.#leave();
  }

  beginAnew(revision: Revision): void {
    this.#hooks.onHistory(revision);
    this.open();
  }

  /** The client is closed. */
  close(): void {
    this.end();
    this.#hooks.onOver(undefined);
  }

  #fail(error: QuorateError): void {
    this.end();
    this.#hooks.onOver(error);
  }

  #onEnd(status: CallStatus): void {
    this.#stream = undefined;
    const { code, detail, retryable } = faultOf(status);
    if (code === 'INVALID_AUTH_TOKEN') return this.refresh();
    // etcd ends a stream whose member stops or loses its leader in many words: what cannot be mended is named.
    const isFinal = !retryable && code !== 'UNRECOGNIZED' && status.name !== 'OK';
    if (isFinal) return this.#fail(new QuorateError(code, { detail, member: this.#member, outcome: 'notApplied' }));
    this.lost(`${status.name}: ${status.text}`);
  }

  #leave(): void {
    this.#timer?.cancel();
    const stream = this.#stream;
    this.#stream = undefined;
    this.#hooks.onLeft();
    stream?.cancel();
  }
}
