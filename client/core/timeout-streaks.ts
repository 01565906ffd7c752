/**
 * Detects that all calls of one kind time out, although the cluster responds to them. The cause is a long queue or a slow
 * link. Dropping calls shortens the queue, but it delays the recovery from a slow link by one response time.
 */
import { clearlyExceeds } from './margin.ts';

/** The span of a streak is the timeout of its calls, but at least this time. Jitter often causes shorter streaks. */
const SPAN_MS_MIN = 500;
/** Durations, in spans. */
const SPANS = {
  /** A streak counts after this time if its cause is probably a queue. */
  short: 1,
  /** A streak counts after this time whatever its cause. */
  long: 20,
  /** Until a streak has lasted for `short`, this gap between late responses ends it. */
  pause: 0.5,
  /** A streak that begins within this time after `sawQueue` probably has that queue as its cause. */
  afterQueue: 10,
} as const;
/** A streak needs this many failed calls per successful call with a longer timeout. Dropping a minority shortens no queue. */
const FAILURES_PER_SUCCESS = 3;

export interface CallTimes {
  readonly startedAt: number;
  readonly deadlineAt: number;
}

interface Streak {
  readonly timeoutMs: number;
  readonly firstMissAt: number;
  lastMissAt: number;
  /** When a call last timed out, or a response took longer than `timeoutMs`. A span without either ends the streak. */
  confirmedAt: number;
  /** The calls that have timed out or were dropped. */
  failures: number;
  /** The successful calls of all kinds that had a longer timeout. */
  successes: number;
}

export class TimeoutStreaks<Kind> {
  /** The streak with the longest timeout of each kind. */
  readonly #streaks = new Map<Kind, Streak>();
  /** When a response last arrived after the deadline of its request. */
  #lateAt = -Infinity;
  /** The shortest timeout with which a call of each kind has succeeded. */
  readonly #provenMs = new Map<Kind, number>();
  #sawQueueAt = -Infinity;

  /** Records the response to any request, even if the request has timed out. */
  answered({ startedAt, deadlineAt }: CallTimes, now: number): void {
    for (const [kind, streak] of this.#streaks) {
      // A series of stalls also causes late responses, but with pauses between them.
      const isInterrupted = !hasLasted(streak, SPANS.short) && now - this.#lateAt > spanOf(streak) * SPANS.pause;
      if (isInterrupted || !isCurrent(streak, now)) this.#streaks.delete(kind);
      else if (now - startedAt > streak.timeoutMs) streak.confirmedAt = now;
    }
    if (now > deadlineAt) this.#lateAt = now;
  }

  /** Records a call that has timed out. It counts only if late responses arrived meanwhile, so not during an outage. */
  missed(kind: Kind, { startedAt, deadlineAt: at }: CallTimes): void {
    if (this.#lateAt <= startedAt) return;
    const timeoutMs = at - startedAt;
    const streak = this.#streaks.get(kind);
    if (streak === undefined || !isCurrent(streak, at) || clearlyExceeds(timeoutMs, streak.timeoutMs)) {
      this.#streaks.set(kind, {
        timeoutMs,
        firstMissAt: at,
        lastMissAt: at,
        confirmedAt: at,
        failures: 1,
        successes: 0,
      });
    } else if (!clearlyExceeds(streak.timeoutMs, timeoutMs)) {
      streak.lastMissAt = Math.max(streak.lastMissAt, at);
      streak.confirmedAt = Math.max(streak.confirmedAt, at);
      streak.failures += 1;
    }
  }

  dropped(kind: Kind): void {
    const streak = this.#streaks.get(kind);
    if (streak !== undefined) streak.failures += 1;
  }

  /** Records a successful call. It ends the streak of its kind, unless the streak has a shorter timeout. */
  succeeded(kind: Kind, { startedAt, deadlineAt }: CallTimes): void {
    const timeoutMs = deadlineAt - startedAt;
    if (timeoutMs < (this.#provenMs.get(kind) ?? Infinity)) this.#provenMs.set(kind, timeoutMs);
    for (const [failingKind, streak] of this.#streaks) {
      if (clearlyExceeds(timeoutMs, streak.timeoutMs)) streak.successes += 1;
      else if (failingKind === kind) this.#streaks.delete(kind);
    }
  }

  /** Records an overload, or a backlog that has almost grown enough to start one. */
  sawQueue(now: number): void {
    this.#sawQueueAt = now;
  }

  /** Records that no request is in flight. After a pause in the calls, the cause of the timeouts may be gone. */
  idle(now: number): void {
    if (this.#streaks.size > 0 && now - this.#lateAt > SPAN_MS_MIN * SPANS.pause) this.#streaks.clear();
  }

  /** Returns the timeout with which all calls of `kind` fail, if their streak has lasted long enough to count. */
  failingMs(kind: Kind, now: number): number | undefined {
    const streak = this.#streaks.get(kind);
    if (streak === undefined || !isCurrent(streak, now)) return undefined;
    // If such calls have succeeded before, the client would have seen a new queue grow.
    const hasSucceeded = !clearlyExceeds(this.#provenMs.get(kind) ?? Infinity, streak.timeoutMs);
    const followsQueue = streak.firstMissAt - this.#sawQueueAt < spanOf(streak) * SPANS.afterQueue;
    if (!hasLasted(streak, hasSucceeded && !followsQueue ? SPANS.long : SPANS.short)) return undefined;
    return streak.failures > streak.successes * FAILURES_PER_SUCCESS ? streak.timeoutMs : undefined;
  }
}

function spanOf({ timeoutMs }: Streak): number {
  return Math.max(timeoutMs, SPAN_MS_MIN);
}

function hasLasted(streak: Streak, spans: number): boolean {
  return streak.lastMissAt - streak.firstMissAt >= spanOf(streak) * spans;
}

function isCurrent(streak: Streak, now: number): boolean {
  return now - streak.confirmedAt <= spanOf(streak);
}
