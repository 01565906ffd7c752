/**
 * One client session: its sequence numbers, and the replies that the client has not yet acknowledged ("settled").
 *
 *    1 ... settled | settled+1 ... applied | next
 *    no reply kept | a reply kept for each |
 *
 * Invariant: a reply is kept for exactly the numbers in (settled, applied]. If `settled` exceeds `applied`, the client
 * has abandoned the writes in between, and the next write follows `settled`.
 */
import { assert } from '../../../common/assert.ts';
import type { SessionOutcome, SessionInfo, SessionReply } from '../model/result.ts';
import { replyBytes } from './reply-size.ts';
import { SETTLED_WHEN_CLOSED, WINDOW_REPLIES } from './session-limits.ts';
import { clientOfSession } from '../../../common/client-name.ts';

export interface KeptReply {
  readonly outcome: SessionOutcome;
  /** The store revision after the write. */
  readonly revision: number;
  readonly bytes: number;
}

export class Session {
  readonly #identity: Pick<SessionInfo, 'id' | 'clientName' | 'ttlMs'>;
  #user: number;
  readonly #replies = new Map<number, KeptReply>();
  #bytes = 0;
  #settled: number;
  #applied: number;
  #contactMs: number;
  #lastWriteMs: number;
  #hasWritten = false;

  constructor({ settled, applied, contactMs, user, ...identity }: SessionInfo) {
    this.#identity = identity;
    this.#user = user;
    this.#settled = settled;
    this.#applied = applied;
    this.#contactMs = contactMs;
    this.#lastWriteMs = contactMs;
  }

  /**
   * The cluster time of the last write other than a keepalive. It is not stored, so apply must not depend on it. Unless
   * `isKnown`, it is the time at which the session was opened or loaded.
   */
  get lastWrite(): { readonly timeMs: number; readonly isKnown: boolean } {
    return { timeMs: this.#lastWriteMs, isKnown: this.#hasWritten };
  }

  get info(): SessionInfo {
    return {
      ...this.#identity,
      settled: this.#settled,
      applied: this.#applied,
      contactMs: this.#contactMs,
      user: this.#user,
    };
  }
  get id(): number {
    return this.#identity.id;
  }
  /** The ID of the owning user, or 0 if the session has no owner yet. */
  get user(): number {
    return this.#user;
  }
  get client(): string {
    return clientOfSession(this.#identity.clientName);
  }
  get settled(): number {
    return this.#settled;
  }
  get isClosed(): boolean {
    return this.#settled === SETTLED_WHEN_CLOSED;
  }
  /** The sequence number that the next new write must have. */
  get next(): number {
    return Math.max(this.#applied, this.#settled) + 1;
  }
  /** The unacknowledged replies, by sequence number in ascending order. */
  get replies(): ReadonlyMap<number, KeptReply> {
    return this.#replies;
  }
  /** The estimated size of the write replies that this session caches to answer retries. */
  get bytes(): number {
    return this.#bytes;
  }

  /**
   * Returns the sequence numbers of the writes whose cached reply may still be on disk. A reply that the client has
   * acknowledged stays there until a newer reply overwrites it.
   */
  storedSequences(): readonly number[] {
    return Array.from({ length: Math.min(this.#applied, WINDOW_REPLIES) }, (_, back) => this.#applied - back);
  }

  /** Whether the session was idle for longer than its TTL plus `marginMs`, the imprecision of the replicated clock. */
  isExpired(timeMs: number, marginMs: number): boolean {
    return timeMs - this.#contactMs > this.#identity.ttlMs + marginMs;
  }

  /** Makes `user` the owner if the session has none. Returns whether the stored record must be updated. */
  claim(user: number): boolean {
    if (this.#user !== 0 || user === 0) return false;
    this.#user = user;
    return true;
  }

  /**
   * Records that the client was active at `timeMs` and no longer needs the replies up to sequence number `settled`.
   * Returns whether the session's stored record must be updated.
   */
  contact(timeMs: number, settled: number): boolean {
    const hasChanged = timeMs > this.#contactMs || settled > this.#settled;
    this.#contactMs = timeMs;
    if (settled > this.#settled) this.#settle(settled);
    return hasChanged;
  }

  /** Stores the reply to a write, whose `sequence` must equal `next`. */
  keep(sequence: number, outcome: SessionOutcome, revision: number): SessionReply {
    assert(sequence === this.next, 'session write applied out of order', { sequence, next: this.next });
    this.#applied = sequence;
    if (!outcome.ok || outcome.result.kind !== 'void') {
      this.#lastWriteMs = this.#contactMs;
      this.#hasWritten = true;
    }
    this.#add(sequence, outcome, revision);
    return { session: this.id, sequence, outcome, revision, settled: this.#settled, contactMs: this.#contactMs };
  }

  /** Loads one reply from disk. Replies may come in any order and may include acknowledged ones. */
  restore(reply: SessionReply): void {
    this.#settled = Math.max(this.#settled, reply.settled);
    this.#applied = Math.max(this.#applied, reply.sequence);
    this.#contactMs = Math.max(this.#contactMs, reply.contactMs);
    const { sequence, outcome, revision, before = 0 } = reply;
    for (let back = before; back >= 0; back -= 1) this.#add(sequence - back, outcome, revision - back);
  }

  /** Sorts the loaded replies, drops the acknowledged ones and asserts that none is missing. */
  finishRestore(): void {
    this.#lastWriteMs = this.#contactMs;
    const restored = [...this.#replies].sort(([a], [b]) => a - b);
    this.#replies.clear();
    this.#bytes = 0;
    for (const [sequence, { outcome, revision }] of restored) {
      if (sequence > this.#settled) this.#add(sequence, outcome, revision);
    }
    const kept = Math.max(0, this.#applied - this.#settled);
    assert(this.#replies.size === kept, 'replies of a session are missing', { session: this.id, kept });
  }

  #add(sequence: number, outcome: SessionOutcome, revision: number): void {
    const bytes = replyBytes(outcome);
    this.#replies.set(sequence, { outcome, revision, bytes });
    this.#bytes += bytes;
  }

  #settle(settled: number): void {
    this.#settled = settled;
    for (const [sequence, { bytes }] of this.#replies) {
      if (sequence > settled) break;
      this.#replies.delete(sequence);
      this.#bytes -= bytes;
    }
  }
}
