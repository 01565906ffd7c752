/**
 * The client sessions and cluster time, the replicated clock (adr/0008). The table decides whether a session write is
 * new, a retry or invalid, and it expires idle sessions. Its time advances only through log commands. Only apply may
 * modify the table.
 */
import { assert } from '../../../common/assert.ts';
import { SESSION_BYTES } from '../heap-bytes.ts';
import type { ClusterTimeCommand, SessionOpenCommand, Stamp } from '../model/command.ts';
import { type Refusal, refuse } from '../model/refusal.ts';
import type {
  CommandOutcome,
  Revision,
  SessionInfo,
  SessionOutcome,
  StateWrite,
  TxnOpResult,
} from '../model/result.ts';
import { afterAllOf } from '../mvcc/revision.ts';
import { type KeptReply, Session } from './session.ts';
import {
  CLIENT_NAME_LENGTH_MAX,
  CLUSTER_TIME_PERIOD_MS,
  EXPIRE_RECORDS_TARGET,
  REPLIES_BYTES_MAX,
  REPLY_BYTES_MAX,
  SESSION_TTL_MS_MAX,
  SESSIONS_MAX,
  SETTLED_WHEN_CLOSED,
  WINDOW_BYTES,
  WINDOW_REPLIES,
} from './session-limits.ts';
import { replyBytes } from './reply-size.ts';
import { type Owner, OwnerTally } from '../../lib/owners.ts';

/** Whether to apply a session write, return its stored reply, or reject it. `writes` update the session record. */
export type Admission =
  | { readonly kind: 'apply' }
  | { readonly kind: 'known'; readonly reply: KeptReply; readonly writes: readonly StateWrite[] }
  | { readonly kind: 'refused'; readonly refusal: Refusal; readonly writes: readonly StateWrite[] };

export type SessionRecord = Extract<StateWrite, { readonly kind: 'sessionClock' | 'putSession' | 'putReply' }>;

/** The read-only part of the table, for code outside apply. */
export type SessionView = Pick<
  SessionTable,
  | 'size'
  | 'openCount'
  | 'closedCount'
  | 'bytes'
  | 'timeMs'
  | 'lastId'
  | 'hasOverdue'
  | 'get'
  | 'all'
  | 'owners'
  | 'clientOf'
>;

export class SessionTable {
  readonly owners = new OwnerTally();
  /** Sessions by ID. IDs increase, so the map iterates in ID order. */
  readonly #sessions = new Map<number, Session>();
  #timeMs = 0;
  #lastId = 0;
  #bytes = 0;
  #hasOverdue = false;
  #closedCount = 0;

  get size(): number {
    return this.#sessions.size;
  }
  /** The number of sessions that their clients have not closed. */
  get openCount(): number {
    return this.size - this.#closedCount;
  }
  /** The number of closed sessions that are not deleted yet. */
  get closedCount(): number {
    return this.#closedCount;
  }
  /** The estimated size of all stored replies. */
  get bytes(): number {
    return this.#bytes;
  }
  get heapBytes(): number {
    return this.size * SESSION_BYTES + this.#bytes;
  }
  /** Cluster time, the replicated clock. It never goes back. */
  get timeMs(): number {
    return this.#timeMs;
  }
  get lastId(): number {
    return this.#lastId;
  }
  /**
   * Whether expired sessions remain because the last `clusterTime` command, which advances the replicated clock,
   * removed as many as one command may. The leader should then propose another.
   */
  get hasOverdue(): boolean {
    return this.#hasOverdue;
  }

  get(id: number): SessionInfo | undefined {
    return this.#sessions.get(id)?.info;
  }

  /** Returns the owner's user ID (0 for none), or undefined for an unknown session. Unlike `get`, allocation-free. */
  userOf(id: number): number | undefined {
    return this.#sessions.get(id)?.user;
  }

  /** Returns the name of a session's client, or '' for an unknown session. */
  clientOf(id: number): string {
    return this.#sessions.get(id)?.client ?? '';
  }

  /** Iterates over the sessions in ID order. */
  all(): IterableIterator<Pick<Session, 'info' | 'replies' | 'lastWrite'>> {
    return this.#sessions.values();
  }

  open(
    { clientName, ttlMs }: SessionOpenCommand,
    user: number,
    max = SESSIONS_MAX,
  ): Refusal | { readonly id: number; readonly writes: StateWrite[] } {
    if (clientName.length > CLIENT_NAME_LENGTH_MAX) {
      return refuse('INVALID_SESSION', `a name of ${clientName.length} characters, at most ${CLIENT_NAME_LENGTH_MAX}`);
    }
    if (!Number.isSafeInteger(ttlMs) || ttlMs < 1 || ttlMs > SESSION_TTL_MS_MAX) {
      return refuse('INVALID_SESSION', `a ttl of ${ttlMs} ms, at most ${SESSION_TTL_MS_MAX}`);
    }
    if (this.size >= max) return refuse('TOO_MANY_SESSIONS', `there are ${max} already`);
    this.#lastId += 1;
    const id = this.#lastId;
    const session = new Session({ id, clientName, ttlMs, settled: 0, applied: 0, contactMs: this.#timeMs, user });
    this.#sessions.set(id, session);
    this.#count(session.user || session.client, 1);
    return { id, writes: [this.#clockWrite(), { kind: 'putSession', session: session.info }] };
  }

  /**
   * Classifies a session write as new, a retry or invalid. `user` is the caller's user ID, or 0 without authentication.
   * Right after applying a new write, call `keep` to store its reply. With `freesClosed`, closing deletes the session.
   */
  admit({ session: id, sequence, settled }: Stamp, user = 0, freesClosed = false): Admission {
    const session = this.#sessions.get(id);
    if (session === undefined) return refused(refuse('SESSION_EXPIRED', `session ${id}`), []);
    if (settled === SETTLED_WHEN_CLOSED && freesClosed)
      return refused(refuse('SEQUENCE_SETTLED', `session ${id} is closed`), this.#delete(session));
    if (settled === SETTLED_WHEN_CLOSED && !session.isClosed) this.#closedCount += 1;
    const bytesBefore = session.bytes;
    const isNew = session.claim(user);
    if (isNew) {
      this.#count(session.client, -1);
      this.#count(user, 1);
    }
    const hasChanged = session.contact(this.#timeMs, settled) || isNew;
    const writes = (): StateWrite[] => (hasChanged ? [{ kind: 'putSession', session: session.info }] : []);
    this.#bytes += session.bytes - bytesBefore;
    const reply = session.replies.get(sequence);
    if (reply !== undefined) return { kind: 'known', reply, writes: writes() };
    const refusal = this.#checkSequence(session, sequence) ?? this.#checkWindow(session);
    return refusal === undefined ? { kind: 'apply' } : refused(refusal, writes());
  }

  /** Stores the outcome of the new write that `admit` just accepted, for retries. Returns the record to persist. */
  keep({ session: id, sequence }: Stamp, outcome: SessionOutcome, revision: number): StateWrite {
    const session = this.#sessions.get(id);
    assert(session !== undefined, 'reply for an unknown session', { id });
    const bytesBefore = session.bytes;
    const reply = session.keep(sequence, keepable(outcome), revision);
    this.#bytes += session.bytes - bytesBefore;
    return { kind: 'putReply', reply };
  }

  /**
   * Advances the replicated clock and expires idle sessions. The clock moves by at most CLUSTER_TIME_PERIOD_MS per
   * command, so a session's idle time on this clock is overstated by at most that period, however long the cluster had
   * no leader. With `freesClosed`, it also deletes the sessions that were closed at a lower feature level.
   */
  advance(
    { term, ms }: ClusterTimeCommand,
    entryTerm: number,
    freesClosed = false,
  ): { expired: readonly number[]; writes: StateWrite[] } {
    const expired: number[] = [];
    const writes: StateWrite[] = [];
    if (term !== entryTerm || !Number.isSafeInteger(ms)) return { expired, writes };
    const to = Math.min(ms, this.#timeMs + CLUSTER_TIME_PERIOD_MS);
    if (to > this.#timeMs) {
      this.#timeMs = to;
      writes.push(this.#clockWrite());
    }
    this.#hasOverdue = false;
    let deletes = 0;
    for (const session of this.#sessions.values()) {
      if (!session.isExpired(this.#timeMs, CLUSTER_TIME_PERIOD_MS) && !(freesClosed && session.isClosed)) continue;
      deletes += session.storedSequences().length + 1;
      if (expired.length > 0 && deletes > EXPIRE_RECORDS_TARGET) {
        this.#hasOverdue = true;
        break;
      }
      expired.push(session.id);
      for (const write of this.#delete(session)) writes.push(write);
    }
    return { expired, writes };
  }

  /** Loads a client session or one of its cached replies from disk. A session must come before its replies. */
  restore(record: SessionRecord): void {
    if (record.kind === 'sessionClock') {
      this.#timeMs = record.clock.timeMs;
      this.#lastId = record.clock.lastId;
    } else if (record.kind === 'putSession') {
      this.#sessions.set(record.session.id, new Session(record.session));
    } else {
      const session = this.#sessions.get(record.reply.session);
      assert(session !== undefined, 'stored reply of an unknown session', { session: record.reply.session });
      session.restore(record.reply);
    }
  }

  /** Completes loading. Call it once after the last `restore`. */
  finishRestore(): void {
    for (const session of this.#sessions.values()) {
      session.finishRestore();
      this.#count(session.user || session.client, 1);
      this.#bytes += session.bytes;
      this.#closedCount += Number(session.isClosed);
    }
  }

  #delete(session: Session): readonly StateWrite[] {
    const { id } = session;
    this.#sessions.delete(id);
    this.#bytes -= session.bytes;
    this.#closedCount -= Number(session.isClosed);
    this.#count(session.user || session.client, -1);
    const replies = session
      .storedSequences()
      .map((sequence) => ({ kind: 'deleteReply', session: id, sequence }) as const);
    return [...replies, { kind: 'deleteSession', id }];
  }

  #count(owner: Owner, by: number): void {
    this.owners.add(owner, by, by * SESSION_BYTES);
  }

  #checkSequence(session: Session, sequence: number): Refusal | undefined {
    const { settled, next } = session;
    if (!Number.isSafeInteger(sequence) || sequence < 1) return refuse('INVALID_SEQUENCE', `${sequence}`);
    if (sequence <= settled) return refuse('SEQUENCE_SETTLED', `${sequence}, settled up to ${settled}`);
    return sequence === next ? undefined : refuse('SEQUENCE_GAP', `${sequence}, the next one is ${next}`);
  }

  #checkWindow({ replies, bytes }: Session): Refusal | undefined {
    if (replies.size >= WINDOW_REPLIES) {
      return refuse('SESSION_WINDOW_FULL', `${replies.size} replies are not settled, at most ${WINDOW_REPLIES}`);
    }
    if (bytes >= WINDOW_BYTES) {
      return refuse('SESSION_WINDOW_FULL', `${bytes} bytes of replies are not settled, at most ${WINDOW_BYTES}`);
    }
    if (this.#bytes < REPLIES_BYTES_MAX) return undefined;
    return refuse('SESSION_WINDOW_FULL', `all sessions keep ${this.#bytes} bytes, at most ${REPLIES_BYTES_MAX}`);
  }

  #clockWrite(): StateWrite {
    return { kind: 'sessionClock', clock: { timeMs: this.#timeMs, lastId: this.#lastId } };
  }
}

function refused(refusal: Refusal, writes: readonly StateWrite[]): Admission {
  return { kind: 'refused', refusal, writes };
}

function keepable(outcome: SessionOutcome): SessionOutcome {
  const bytes = replyBytes(outcome);
  if (bytes <= REPLY_BYTES_MAX) return outcome;
  return refuse('REPLY_TOO_LARGE', `the reply had ${bytes} bytes, at most ${REPLY_BYTES_MAX} are kept`);
}

/**
 * Returns REPLY_TOO_OLD if a range in the stored reply reads compacted history, otherwise undefined. A stored reply
 * holds the query and revision of each range instead of its result, so a retry reads again. The check uses the
 * replicated compacted revision, so all members agree.
 */
export function checkAge(outcome: CommandOutcome, compactedRevision: number): Refusal | undefined {
  if (!outcome.ok || outcome.result.kind !== 'txn') return undefined;
  const lost = firstLost(outcome.result.results, compactedRevision);
  if (lost === undefined) return undefined;
  return refuse('REPLY_TOO_OLD', `it reads revision ${lost.main}, compacted up to ${compactedRevision}`);
}

function firstLost(results: readonly TxnOpResult[], compactedRevision: number): Revision | undefined {
  for (const result of results) {
    if (result.kind === 'range' && isLost(result.at, compactedRevision)) return result.at;
    const lost = result.kind === 'txn' ? firstLost(result.results, compactedRevision) : undefined;
    if (lost !== undefined) return lost;
  }
  return undefined;
}

/**
 * Whether compaction has removed the state that a read at this position needs. `sub` is a position between the writes
 * of revision `main`. At `compactedRevision`, only the state after its last write remains.
 */
function isLost({ main, sub }: Revision, compactedRevision: number): boolean {
  return main < compactedRevision || (main === compactedRevision && sub !== afterAllOf(main).sub);
}
