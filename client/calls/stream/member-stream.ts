/**
 * A long-lived gRPC stream that fails over to the next member when it breaks, until it is ended or fails permanently.
 * Its owner sends the initial requests and decodes the messages through MemberStreamHooks.
 */
import { ReconnectBackoff } from '../../core/backoff.js';
import type { Revision } from '../../core/ids.js';
import { isUnavailable, QuorateError } from '../../core/quorate-error.js';
import type { StreamRotation } from '../../core/stream-rotation.js';
import type { Timer } from '../../lib/clock.js';
import type { Metadata, CallStatus, Stream } from '../../transport/transport.js';
import { classifyStatus } from '../call-faults.js';
import { TrafficMonitor } from '../traffic-monitor.js';
import type { CallerOptions } from '../caller.js';

export interface StreamOptions extends Pick<CallerOptions, 'connectionTo' | 'tokens' | 'clock' | 'random'> {
  readonly rotation: StreamRotation;
  /** The metadata that names the client. */
  readonly identity?: Metadata;
}

export interface MemberStreamOptions extends StreamOptions {
  readonly onReconnect: (member: string, reason: string) => void;
  readonly openStreams: OpenStreams;
}

export interface MemberStreamHooks {
  /** Called each time a gRPC stream opens, so that the initial requests can be sent on it. */
  readonly onOpened: () => void;
  readonly onMessage: (bytes: Uint8Array) => void;
  /** Called before reopening if the cluster's history was replaced, as by a restore. `revision` is its new revision. */
  readonly onHistory: (revision: Revision) => void;
  /** Called whenever the gRPC stream to the current member is closed, for any reason. */
  readonly onLeft?: () => void;
  /** Called when a fatal error or closing the client ends the stream permanently. Not called after `end`. */
  readonly onOver: (error: QuorateError | undefined) => void;
}

export class MemberStream {
  readonly #method: string;
  readonly #options: MemberStreamOptions;
  readonly #hooks: MemberStreamHooks;
  #stream: Stream | undefined;
  #member = '';
  readonly #backoff: ReconnectBackoff;
  #timer: Timer | undefined;
  #isOver = false;

  constructor(method: string, options: MemberStreamOptions, hooks: MemberStreamHooks) {
    this.#method = method;
    this.#options = options;
    this.#backoff = new ReconnectBackoff(options.random);
    this.#hooks = hooks;
  }

  get member(): string {
    return this.#member;
  }
  /** A new monitor for data from the current member, on this stream or any other stream of the connection. */
  get traffic(): TrafficMonitor {
    return new TrafficMonitor(this.#options.connectionTo(this.#member));
  }
  get isOpen(): boolean {
    return this.#stream !== undefined;
  }
  get isOver(): boolean {
    return this.#isOver;
  }

  /** Closes the current stream, if any, and opens a new one to the member that the StreamRotation currently selects. */
  open(): void {
    this.#leave();
    if (this.#isOver) return;
    if (!this.#options.openStreams.add(this)) return this.close();
    if (this.#options.openStreams.isHeld) return;
    const { rotation, connectionTo, tokens } = this.#options;
    this.#member = rotation.current;
    // With `hasleader`, a member that has no leader fails the stream instead of silently sending no updates.
    const metadata = { ...tokens.metadata(), ...this.#options.identity, hasleader: 'true' };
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

  /** Marks the stream as healthy, so that the next failure reconnects immediately. */
  resetBackoff(): void {
    this.#backoff.reset();
  }

  /** Closes the failed stream and reconnects to the next member, with backoff after repeated failures. */
  lost(reason: string): void {
    this.#leave();
    if (this.#isOver) return;
    const { rotation, clock, onReconnect } = this.#options;
    rotation.failed(this.#member);
    onReconnect(this.#member, reason);
    const pauseMs = this.#backoff.failed();
    this.#timer = clock.setTimer(() => this.open(), pauseMs);
  }

  /** Reopens the stream with a new auth token, after the member rejected the current one. */
  refresh(): void {
    this.#leave();
    const isFirst = this.#backoff.failures === 0;
    this.#backoff.failed(true);
    this.#options.tokens.refresh().then(
      () => (isFirst ? this.open() : this.lost('the member rejected a new auth token')),
      (error: QuorateError) => {
        if (isUnavailable(error)) this.lost(error.message);
        else if (!this.#isOver) this.close(error);
      },
    );
  }

  /** Ends the stream permanently. Idempotent. */
  end(): void {
    this.#isOver = true;
    this.#options.openStreams.remove(this);
    this.#leave();
  }

  resetHistory(revision: Revision): void {
    this.#hooks.onHistory(revision);
    this.open();
  }

  /** Ends the stream and calls the `onOver` hook. Without `error`, the reason is that the client is closing. */
  close(error?: QuorateError): void {
    this.end();
    this.#hooks.onOver(error);
  }

  #onEnd(status: CallStatus): void {
    this.#stream = undefined;
    const { code, detail, retryable } = classifyStatus(status);
    if (code === 'INVALID_AUTH_TOKEN') return this.refresh();
    // etcd has many error texts for shutdown and leader loss, so only errors that are known to be permanent are final.
    const isFinal = !retryable && code !== 'UNRECOGNIZED' && status.name !== 'OK';
    if (isFinal) return this.close(new QuorateError(code, { detail, member: this.#member, outcome: 'notApplied' }));
    this.lost(`${status.name}: ${status.text}`);
  }

  #leave(): void {
    this.#timer?.cancel();
    const stream = this.#stream;
    this.#stream = undefined;
    this.#hooks.onLeft?.();
    stream?.cancel();
  }
}

/** The watch and observe streams of a client. Closing the client closes all of them. */
export class OpenStreams {
  readonly #streams = new Set<MemberStream>();
  #isClosed = false;
  #isHeld = false;

  /** Whether streams wait for the client's first connection, which has the login and the checks of the cluster. */
  get isHeld(): boolean {
    return this.#isHeld;
  }

  hold(): void {
    this.#isHeld = true;
  }

  /** Opens the streams that were registered since `hold`. */
  release(): void {
    this.#isHeld = false;
    for (const stream of this.#streams) stream.open();
  }

  /** Registers a stream. Returns false if the client is closed, in which case the stream must not be opened. */
  add(stream: MemberStream): boolean {
    if (!this.#isClosed) this.#streams.add(stream);
    return !this.#isClosed;
  }

  remove(stream: MemberStream): void {
    this.#streams.delete(stream);
  }

  resetHistory(revision: Revision): void {
    for (const stream of this.#streams) stream.resetHistory(revision);
  }

  close(): void {
    this.#isClosed = true;
    for (const stream of this.#streams) stream.close();
  }
}
