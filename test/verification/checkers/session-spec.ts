/**
 * A reference model of sessions that checks the state machine entry by entry, and shares no code with it. A write with
 * a session stamp takes effect exactly once and in sequence order. A duplicate gets the original reply, any other write
 * is rejected, and neither has an effect. A session expires permanently when its client has been idle too long in cluster
 * time. From feature level 6 on, closing a session deletes it. The model keeps every outcome for as long as the session exists.
 */
import type { Command, Stamp } from '../../../server/state/model/command.ts';
import type { Applied, CommandOutcome } from '../../../server/state/model/result.ts';

export interface StampedEntry {
  readonly index: number;
  readonly term: number;
  readonly atMs: number;
  readonly command: Command;
  readonly stamp: Stamp | undefined;
  /** The state machine's result for the entry. */
  readonly applied: Applied;
}

export interface SessionViolation {
  readonly checker: 'session-once' | 'session-reply' | 'session-expiry';
  readonly message: string;
}

type Turn =
  | { readonly kind: 'takesEffect' }
  | { readonly kind: 'again'; readonly outcome: CommandOutcome; readonly revision: number }
  | { readonly kind: 'refused'; readonly code: string };

interface Kept {
  readonly outcome: CommandOutcome;
  readonly revision: number;
}

interface Session {
  readonly id: number;
  readonly ttlMs: number;
  /** The outcome of every write that took effect, by sequence number. */
  readonly kept: Map<number, Kept>;
  settled: number;
  contactMs: number;
}

/** The most that one entry advances the cluster time. A session's TTL is extended by the same amount. */
const PERIOD_MS = 10_000;
/** The maximum number of replies per session that the client has not yet acknowledged. */
const WINDOW = 1024;
/** The `settled` with which a client closes its session. */
const CLOSED = Number.MAX_SAFE_INTEGER;
const FREED_ON_CLOSE_LEVEL = 6;
/** The rate of the fastest simulated clock, relative to real time. */
const RATE_MAX = 1.1;
const ROUNDING_MS = 5;
/** The errors that a duplicate gets if its original reply is unavailable. The write itself did take effect. */
const LOST_REPLIES: ReadonlySet<string> = new Set(['REPLY_TOO_LARGE', 'REPLY_TOO_OLD']);

export class SessionSpec {
  readonly #sessions = new Map<number, Session>();
  /** The sessions that were deleted when their clients closed them. */
  readonly #freed = new Set<number>();
  #lastId: number;
  #timeMs = 0;
  #freesClosed = false;
  /** The lowest value so far of cluster time minus the fastest clock's time. */
  #leastAheadMs = 0;
  readonly counts = { opened: 0, expired: 0, writes: 0, again: 0, refused: 0, afterFreed: 0, windowsFilled: 0 };

  /** `lastId` is the last session ID that a previous cluster issued. */
  constructor(lastId = 0) {
    this.#lastId = lastId;
  }

  /** Applies the next committed entry. Returns whether the session rules let it take effect, and the violations. */
  take(entry: StampedEntry): { readonly takesEffect: boolean; readonly complaints: readonly SessionViolation[] } {
    const { command, stamp } = entry;
    if (stamp !== undefined) return this.#takeStamped(entry, stamp);
    this.#freesClosed ||= command.kind === 'raiseLevel' && command.level >= FREED_ON_CLOSE_LEVEL;
    const complaints =
      command.kind === 'sessionOpen'
        ? this.#open(entry, command.ttlMs)
        : command.kind === 'clusterTime'
          ? this.#pass(entry, command.term, command.ms)
          : [];
    return { takesEffect: true, complaints: complaints.map((message) => said('session-expiry', entry, message)) };
  }

  #open({ applied }: StampedEntry, ttlMs: number): readonly string[] {
    if (!applied.outcome.ok) return [`no session, ${applied.outcome.code}`];
    const { result } = applied.outcome;
    this.#lastId += 1;
    this.counts.opened += 1;
    const id = this.#lastId;
    this.#sessions.set(id, { id, ttlMs, kept: new Map(), settled: 0, contactMs: this.#timeMs });
    return result.kind === 'sessionOpen' && result.id === id ? [] : [`the session ID should be ${id}`];
  }

  #pass({ term, atMs, applied }: StampedEntry, said: number, ms: number): readonly string[] {
    if (said === term) this.#timeMs = Math.max(this.#timeMs, Math.min(ms, this.#timeMs + PERIOD_MS));
    const over = [...this.#sessions.values()].filter(
      ({ contactMs, ttlMs, settled }) =>
        said === term && (this.#timeMs > contactMs + ttlMs + PERIOD_MS || (this.#freesClosed && settled === CLOSED)),
    );
    for (const { id } of over) this.#sessions.delete(id);
    this.counts.expired += over.length;
    const wanted = over.map(({ id }) => id).join();
    const { outcome } = applied;
    const is = outcome.ok && outcome.result.kind === 'clusterTime' ? outcome.result.expired.join() : 'nothing';
    return [
      ...(is === wanted ? [] : [`ended sessions [${is}], and should have ended [${wanted}]`]),
      ...this.#ahead(atMs),
    ];
  }

  /**
   * Checks that cluster time never gains more than one period on the fastest clock. Commit delays explain that much.
   */
  #ahead(atMs: number): readonly string[] {
    const aheadMs = this.#timeMs - atMs * RATE_MAX;
    if (aheadMs > this.#leastAheadMs + PERIOD_MS + ROUNDING_MS) {
      return [
        `the cluster's time is ${this.#timeMs}, ${Math.round(aheadMs - this.#leastAheadMs)} ms ahead of the true one`,
      ];
    }
    this.#leastAheadMs = Math.min(this.#leastAheadMs, aheadMs);
    return [];
  }

  #takeStamped(entry: StampedEntry, stamp: Stamp) {
    const turn = this.#turnOf(stamp);
    const { applied } = entry;
    const wrong = (checker: SessionViolation['checker'], is: string): SessionViolation =>
      said(checker, entry, `${is}; ${describeTurn(turn)}`, stamp);
    const complaints: SessionViolation[] = [];
    if (turn.kind === 'takesEffect') {
      this.counts.writes += 1;
      if (stamp.sequence - this.#settledOf(stamp) === WINDOW) this.counts.windowsFilled += 1;
      this.#sessions.get(stamp.session)?.kept.set(stamp.sequence, applied);
      if (applied.isReplay === true) complaints.push(wrong('session-once', 'treated as a duplicate'));
      return { takesEffect: true, complaints };
    }
    this.counts[turn.kind] += 1;
    if (stamp.settled !== CLOSED && this.#freed.has(stamp.session)) this.counts.afterFreed += 1;
    if (applied.events.length > 0) complaints.push(wrong('session-once', `it emitted ${applied.events.length} events`));
    if (turn.kind === 'again') {
      if (applied.isReplay !== true) complaints.push(wrong('session-once', 'not treated as a duplicate'));
      else if (!isSameReply(turn, applied)) complaints.push(wrong('session-reply', textOf(applied)));
    } else if (applied.outcome.ok || applied.outcome.code !== turn.code) {
      complaints.push(wrong('session-once', textOf(applied)));
    }
    return { takesEffect: false, complaints };
  }

  #settledOf({ session }: Stamp): number {
    return this.#sessions.get(session)?.settled ?? 0;
  }

  #turnOf({ session: id, sequence, settled }: Stamp): Turn {
    const session = this.#sessions.get(id);
    if (session === undefined) return { kind: 'refused', code: 'SESSION_EXPIRED' };
    session.contactMs = this.#timeMs;
    session.settled = Math.max(session.settled, settled);
    if (settled === CLOSED && this.#freesClosed) {
      this.#sessions.delete(id);
      this.#freed.add(id);
    }
    // The leader refreshes idle sessions in an outage with the sequence number 0.
    if (sequence === 0) return { kind: 'refused', code: 'INVALID_SEQUENCE' };
    if (sequence <= session.settled) return { kind: 'refused', code: 'SEQUENCE_SETTLED' };
    const kept = session.kept.get(sequence);
    if (kept !== undefined) return { kind: 'again', ...kept };
    for (let before = session.settled + 1; before < sequence; before += 1) {
      if (!session.kept.has(before)) return { kind: 'refused', code: 'SEQUENCE_GAP' };
    }
    const isFull = sequence - session.settled > WINDOW;
    return isFull ? { kind: 'refused', code: 'SESSION_WINDOW_FULL' } : { kind: 'takesEffect' };
  }
}

function isSameReply(was: Kept, { outcome, revision }: Applied): boolean {
  if (was.revision !== revision) return false;
  if (!outcome.ok && was.outcome.ok) return LOST_REPLIES.has(outcome.code);
  return plain(was.outcome) === plain(outcome);
}

function textOf({ outcome, revision }: Applied): string {
  return `${outcome.ok ? plain(outcome.result) : outcome.code} at revision ${revision}`;
}

function describeTurn(turn: Turn): string {
  switch (turn.kind) {
    case 'takesEffect':
      return 'it was next in sequence';
    case 'again':
      return `it is a duplicate, whose original reply was ${plain(turn.outcome)} at revision ${turn.revision}`;
    case 'refused':
      return `it should be refused with ${turn.code}`;
  }
}

/** Serializes a value as JSON with sorted keys, so that equal values give equal strings. */
function plain(value: unknown): string {
  return JSON.stringify(value, (_, part: unknown) => {
    if (typeof part === 'bigint') return String(part);
    if (typeof part !== 'object' || part === null || Array.isArray(part)) return part;
    return Object.fromEntries(Object.entries(part).sort(([a], [b]) => (a < b ? -1 : 1)));
  });
}

function said(
  checker: SessionViolation['checker'],
  { term, index, command }: StampedEntry,
  message: string,
  stamp?: Stamp,
): SessionViolation {
  const whose = stamp === undefined ? '' : ` of session ${stamp.session}, ${stamp.sequence} (settled ${stamp.settled})`;
  return { checker, message: `entry ${term}/${index}, ${command.kind}${whose}: ${message}` };
}
