/**
 * A watch or observe stream that follows a serving member until it is ended or fails permanently. Its owner sends the
 * initial requests and decodes the messages through MemberStreamHooks.
 */
import type { Revision } from '../../core/ids.ts';
import { isUnavailable, QuorateError } from '../../core/quorate-error.ts';
import { classifyStatus } from '../call-faults.ts';
import type { ClientState } from '../caller.ts';
import { Failover, type FailoverOptions, type LinkOwner } from '../failover/failover.ts';
import { codeOfEnd, describeEnd, type LinkEnd } from '../failover/link-end.ts';
import { warnOfRefusedLink } from '../refusal-warnings.ts';
import type { Logger } from '../../lib/logger.ts';

export interface StreamOptions extends FailoverOptions {
  readonly logger?: Pick<Logger, 'warn'> | undefined;
}

export interface MemberStreamOptions extends StreamOptions {
  readonly onReconnect: (member: string, reason: string) => void;
  readonly openStreams: OpenStreams;
}

export interface MemberStreamHooks {
  /** Called each time a gRPC stream opens, so that the initial requests can be sent on it. */
  readonly onOpened: () => void;
  /** A MalformedMessage that this hook throws causes a failover. */
  readonly onMessage: (bytes: Uint8Array) => void;
  readonly expectsReply: () => boolean;
  /** Called before reopening if the cluster's history was replaced, as by a restore. `revision` is its new revision. */
  readonly onHistory: (revision: Revision) => void;
  /** Called whenever the gRPC stream to the current member is closed, for any reason. */
  readonly onLeft?: () => void;
  /** Called when a fatal error or closing the client ends the stream permanently. Not called after `end`. */
  readonly onOver: (error: QuorateError | undefined) => void;
}

export class MemberStream {
  readonly #options: MemberStreamOptions;
  readonly #hooks: MemberStreamHooks;
  readonly #failover: Failover<LinkOwner>;
  #member = '';
  /** True until the first link has responded, has failed or has caused a search. */
  #isStarting = true;
  #isOver = false;

  constructor(method: string, options: MemberStreamOptions, hooks: MemberStreamHooks) {
    this.#options = options;
    this.#hooks = hooks;
    const failover: Failover<LinkOwner> = new Failover(options, {
      method,
      // With `hasleader`, a member that has no leader fails the stream instead of silently sending no updates.
      metadata: { hasleader: 'true' },
      // Without a preference, the watches of all clients would follow their sessions to the leader.
      rank: ({ address, health }) =>
        address === options.connections.rotation.first &&
        (health === 'serving' || (health === 'idle' && this.#isStarting))
          ? 0
          : 1,
      create: (link) => ({
        link,
        onMessage: (bytes) => link === failover.current?.link && hooks.onMessage(bytes),
        // Only the current link carries requests. A candidate waits for a heartbeat.
        expectsReply: () => link !== failover.current?.link || hooks.expectsReply(),
      }),
      onOpened: ({ link }) => link.markReady(),
      onSwitch: ({ link }, left) => {
        hooks.onLeft?.();
        if (left !== undefined) options.onReconnect(left.member, left.reason);
        this.#member = link.member;
        hooks.onOpened();
      },
      onChange: () => {
        this.#isStarting &&= failover.all.length === 1 && failover.current?.link.state === 'opening';
      },
      onEnd: (_, end, wasCurrent) => wasCurrent && this.#onEnd(end),
      onLoginFailed: (error) =>
        isUnavailable(error) ? options.onReconnect(this.#member, error.message) : this.close(error),
    });
    this.#failover = failover;
  }

  get member(): string {
    return this.#member;
  }
  /** Any state but `connected` means that the stream may be missing updates. */
  get state(): ClientState {
    return this.#isStarting ? 'connected' : this.#failover.state;
  }
  get isOpen(): boolean {
    return this.#failover.current !== undefined;
  }
  get isOver(): boolean {
    return this.#isOver;
  }

  /** Closes the current stream, if any, and opens a new one. */
  open(): void {
    this.#leave();
    if (this.#isOver) return;
    if (!this.#options.openStreams.add(this)) return this.close();
    if (!this.#options.openStreams.isHeld) this.#failover.start();
  }

  send(bytes: Uint8Array): void {
    this.#failover.current?.link.send(bytes);
  }

  /** Marks the stream as healthy, so that the next failure reconnects immediately. */
  resetBackoff(): void {
    this.#failover.resetBackoff();
  }

  /** Reopens the stream with a new auth token, after the member rejected the current one. */
  refresh(): void {
    this.#failover.current?.link.fail({ kind: 'left', reason: 'invalid auth token', code: 'INVALID_AUTH_TOKEN' });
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

  #onEnd(end: LinkEnd): void {
    warnOfRefusedLink(this.#options, end);
    this.#hooks.onLeft?.();
    if (codeOfEnd(end) === 'INVALID_AUTH_TOKEN') return;
    if (end.kind === 'status') {
      const { code, detail, retryable } = classifyStatus(end.status);
      // etcd has many error texts for shutdown and leader loss, so only errors that are known to be permanent are final.
      const isFinal = !retryable && code !== 'UNRECOGNIZED' && end.status.name !== 'OK';
      if (isFinal) return this.close(new QuorateError(code, { detail, member: this.#member, outcome: 'notApplied' }));
    }
    this.#options.onReconnect(this.#member, describeEnd(end));
  }

  #leave(): void {
    this.#failover.stop();
    this.#hooks.onLeft?.();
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

  /** The state of a stream that may be missing updates, or `connected` if there is none. */
  get state(): ClientState {
    for (const { state } of this.#streams) if (state !== 'connected') return state;
    return 'connected';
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
