/**
 * The reply queue of one session stream. Small replies that are ready together share a message. Large replies are
 * encoded incrementally, one at a time, and small ones may overtake them. Encoding waits under backpressure.
 */
import type { Clock } from '../../lib/clock.ts';
import { QuorateError } from '../../lib/quorate-error.ts';
import { soon } from '../../lib/soon.ts';
import type { ClockReading } from '../../member/session-member.ts';
import { countedBytesMin, type RequestLimiter } from '../call/request-limiter.ts';
import type { Content } from './reply-content.ts';
import { type FramedReply, largeReplyFrame, repliesFrame } from './session-frames.ts';
import type { SessionSink } from './session-port.ts';

/** A batch of replies is sent once it reaches this many bytes. Its last reply may take it over the limit. */
const frameBytesTarget = 64 * 1024;
/** After encoding this many bytes of small replies, the queue yields to the event loop. */
const turnBytesTarget = 512 * 1024;

export interface PendingReply {
  readonly number: number;
  readonly content: Content;
  /** Called when the reply has been handed to the transport. */
  readonly written: () => void;
}

export interface SessionRepliesDeps {
  readonly sink: SessionSink;
  readonly limiter: Pick<RequestLimiter, 'hold' | 'release'>;
  readonly clock: Pick<Clock, 'defer'>;
  readonly time: () => ClockReading;
  /** Called when no reply is queued or being encoded. */
  readonly idle: () => void;
  /** Called with an unexpected error, after which the client's stream must end. */
  readonly failed: (error: unknown) => void;
}

export class SessionReplies {
  readonly #deps: SessionRepliesDeps;
  #small: PendingReply[] = [];
  readonly #large: PendingReply[] = [];
  /** A large reply that is encoded but not written yet. */
  #encoded: { readonly reply: PendingReply; readonly field: number; readonly response: Buffer } | undefined;
  /** The latest unsent message about a change of the leader, the term or the members' client URLs. */
  #notification: Buffer | undefined;
  #encoding: PendingReply | undefined;
  #isBlocked = false;
  #isScheduled = false;
  /** True after `close`. It also stops the encoding of a large reply. */
  isGone = false;
  /**
   * `#held` is the reply bytes counted against the memory limit. `#unsent` is the part of them that was written under
   * backpressure, and is released when the transport drains.
   */
  #held = 0;
  #unsent = 0;

  constructor(deps: SessionRepliesDeps) {
    this.#deps = deps;
  }

  get isIdle(): boolean {
    return this.#small.length + this.#large.length === 0 && this.#encoding === undefined && this.#encoded === undefined;
  }

  /** Queues a reply. It is written in a microtask, together with the other replies that are ready by then. */
  add(reply: PendingReply): void {
    if (this.isGone) return;
    (reply.content.kind === 'large' ? this.#large : this.#small).push(reply);
    this.#hold(reply);
    this.#schedule();
  }

  /** Writes the handshake response (Welcome), which precedes all replies. */
  begin(frame: Buffer): void {
    this.#write(frame, []);
  }

  /** Queues a Leadership message (leader, term and client URLs). It replaces an earlier one that has not been sent. */
  notify(frame: Buffer): void {
    this.#notification = frame;
    this.#schedule();
  }

  drained(): void {
    // The transport may report a drain after this queue has been closed.
    if (this.isGone) return;
    this.#isBlocked = false;
    this.#release(this.#unsent);
    this.#unsent = 0;
    this.#schedule();
  }

  /** Drops all queued replies. The memory of a reply that is being encoded is released when the encoding stops. */
  close(): void {
    if (this.isGone) return;
    this.isGone = true;
    this.#small = [];
    this.#large.length = 0;
    this.#encoded = undefined;
    this.#release(this.#held - (this.#encoding?.content.bytes ?? 0));
  }

  #schedule(): void {
    if (this.#isScheduled || this.isGone) return;
    this.#isScheduled = true;
    soon(() => this.#flush());
  }

  #flush(): void {
    this.#isScheduled = false;
    if (this.isGone) return;
    try {
      this.#writeSome();
    } catch (error) {
      this.#deps.failed(error);
      return;
    }
    if (this.isIdle) this.#deps.idle();
  }

  #writeSome(): void {
    if (this.#notification !== undefined && !this.#isBlocked) {
      const frame = this.#notification;
      this.#notification = undefined;
      this.#write(frame, []);
    }
    if (this.#encoded !== undefined && !this.#isBlocked) {
      const { reply, field, response } = this.#encoded;
      this.#encoded = undefined;
      // The frame is built only now because it carries the current wall-clock time.
      this.#write(largeReplyFrame(reply.number, field, response, this.#deps.time()), [reply]);
    }
    let bytes = 0;
    while (this.#small.length > 0 && !this.#isBlocked && bytes < turnBytesTarget) bytes += this.#writeFrame();
    this.#encodeNext();
    if (this.#small.length === 0 || this.#isBlocked || this.#isScheduled || this.isGone) return;
    this.#isScheduled = true;
    this.#deps.clock.defer(() => this.#flush());
  }

  #writeFrame(): number {
    let bytes = 0;
    const taken: PendingReply[] = [];
    for (const queued of this.#small) {
      const reply = queued.content.kind === 'deferred' ? { ...queued, content: queued.content.build() } : queued;
      if (reply !== queued) this.#hold(reply);
      taken.push(reply);
      bytes += reply.content.bytes;
      if (bytes >= frameBytesTarget) break;
    }
    this.#small = this.#small.slice(taken.length);
    this.#write(repliesFrame(taken.map(toFramedReply), this.#deps.time()), taken);
    return bytes;
  }

  #encodeNext(): void {
    if (this.#encoding !== undefined || this.#isBlocked || this.#encoded !== undefined) return;
    const reply = this.#large.shift();
    if (reply?.content.kind !== 'large') return;
    const { field, encode } = reply.content;
    this.#encoding = reply;
    const done = (): void => {
      this.#encoding = undefined;
      if (this.isGone) this.#release(this.#held);
    };
    encode(this).then(
      (response) => {
        done();
        if (this.isGone) return;
        this.#encoded = { reply, field, response };
        this.#schedule();
      },
      (error: unknown) => {
        done();
        if (!(this.isGone && error instanceof QuorateError)) this.#deps.failed(error);
      },
    );
  }

  #write(frame: Buffer, replies: readonly PendingReply[]): void {
    this.#isBlocked = !this.#deps.sink.write(frame);
    let counted = 0;
    for (const { content } of replies) if (content.bytes >= countedBytesMin) counted += content.bytes;
    if (this.#isBlocked) this.#unsent += counted;
    else this.#release(counted);
    for (const reply of replies) reply.written();
  }

  #hold({ content: { bytes } }: PendingReply): void {
    if (bytes < countedBytesMin) return;
    this.#held += bytes;
    this.#deps.limiter.hold(bytes);
  }

  #release(bytes: number): void {
    this.#held -= bytes;
    if (bytes > 0) this.#deps.limiter.release(bytes);
  }
}

function toFramedReply({ number, content }: PendingReply): FramedReply {
  if (content.kind === 'plain') return { number, plain: content.plain };
  return { number: BigInt(number), reply: content.kind === 'small' ? content.reply() : undefined };
}
