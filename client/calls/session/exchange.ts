/** One session stream (the Exchange RPC) to one member. It handles the handshake and frames, but not the requests. */
import { QuorateError } from '../../core/quorate-error.ts';
import type { Clock } from '../../lib/clock.ts';
import { closeSessionFrame, openFrame } from '../../wire/client-frames.ts';
import { eachReply, type Leadership, serverFrame, type Welcome } from '../../wire/server-frames.ts';
import { classifyStatus, codeOfFailure } from '../call-faults.ts';
import type { LinkEnd } from '../failover/link-end.ts';
import type { Link, LinkReader } from '../failover/link.ts';
import { waitAtMost } from '../waiting.ts';

export const EXCHANGE = '/quorate.v1.Session/Exchange';
/** The longest that `closeSession` waits for its reply. A session that is not closed expires later. */
const SESSION_CLOSE_MS_MAX = 1_000;
/** How long a member without heartbeats may have no leader: three default election timeouts. */
const LEADERLESS_MS = 3_000;

/** The protocol that the cluster supports: Quorate's session stream, or only etcd's unary RPCs (`plain`). */
export type Protocol = 'session' | 'plain';

/** Interprets a failure of the first session stream: the protocol to use, a fatal error, or undefined to try again. */
export function detectProtocol(end: LinkEnd): Protocol | QuorateError | undefined {
  if (end.kind === 'status') {
    const { code, detail } = classifyStatus(end.status);
    if (code === 'UNIMPLEMENTED') return 'plain';
    const isRefused = code === 'PERMISSION_DENIED' || code === 'AUTHENTICATION_FAILED';
    return isRefused ? new QuorateError(code, { detail }) : undefined;
  }
  if (end.kind !== 'goodbye' || end.refusal.retryable || end.refusal.outcome === 'unknown') return undefined;
  const { code, detail } = codeOfFailure(end.refusal);
  return code === 'INVALID_AUTH_TOKEN' ? undefined : new QuorateError(code, { detail });
}

export interface ExchangeHandler extends Pick<LinkReader, 'expectsReply' | 'onSilence'> {
  /** Called once when the handshake completes, before any other callback. */
  onWelcome(welcome: Welcome): void;
  onReplies(bytes: Uint8Array): void;
  onLeadership?(leadership: Leadership): void;
}

export interface ExchangeOptions {
  /** The session to resume, or 0 to open a new session. */
  readonly sessionId: bigint;
  readonly clientName: string;
  readonly clock: Clock;
}

export class Exchange implements LinkReader {
  readonly link: Link;
  readonly #handler: ExchangeHandler;
  readonly #clock: Clock;
  #welcome: Welcome | undefined;

  constructor(link: Link, { sessionId, clientName, clock }: ExchangeOptions, handler: ExchangeHandler) {
    this.link = link;
    this.#handler = handler;
    this.#clock = clock;
    link.send(openFrame(sessionId, clientName));
  }

  /** The handshake response with the member's latest leadership, or undefined during the handshake. */
  get welcome(): Welcome | undefined {
    return this.#welcome;
  }

  expectsReply(): boolean {
    return this.#welcome === undefined || this.#handler.expectsReply();
  }

  onSilence(): void {
    this.#handler.onSilence?.();
  }

  onMessage(bytes: Uint8Array): void {
    const frame = serverFrame(bytes);
    switch (frame.kind) {
      case 'replies':
        return this.#handler.onReplies(frame.bytes);
      case 'welcome':
        if (this.#welcome !== undefined) return;
        this.#update(frame.welcome);
        return this.#handler.onWelcome(frame.welcome);
      case 'leadership':
        if (this.#welcome !== undefined) this.#update({ ...this.#welcome, leadership: frame.leadership });
        return this.#handler.onLeadership?.(frame.leadership);
      case 'goodbye':
        return this.link.fail({ kind: 'goodbye', refusal: frame.refusal });
      case 'other':
        return;
    }
  }

  /**
   * Closes the session with a request numbered `number`, and then the stream. Never rejects. Replies to earlier
   * requests go to `onReply` instead of the handler.
   */
  async closeSession(number: number, timeoutMs: number, onReply: Parameters<typeof eachReply>[2]): Promise<void> {
    if (this.link.isClosed || timeoutMs <= 0) return this.link.close();
    const closed = new Promise<void>((resolve) => {
      this.link.reader = {
        onMessage(bytes) {
          const frame = serverFrame(bytes);
          if (frame.kind !== 'replies') return;
          eachReply(frame.bytes, 0, (replied, field, reader) =>
            replied === number ? resolve() : onReply(replied, field, reader),
          );
        },
        onStatus: () => resolve(),
        expectsReply: () => false,
      };
    });
    this.link.send(closeSessionFrame(number));
    await waitAtMost(this.#clock, Math.min(timeoutMs, SESSION_CLOSE_MS_MAX), closed, undefined);
    this.link.close();
  }

  #update(welcome: Welcome): void {
    this.#welcome = welcome;
    this.link.expectBy(welcome.leadership.leaderId === 0n ? this.#clock.now() + LEADERLESS_MS : Infinity);
  }
}
