/**
 * Detects that all calls of one kind time out, although the cluster responds to them. While that lasts, a dropped call would
 * have failed anyway, whatever delays the responses.
 */

/** The span of a streak is the timeout of its calls, but at least this time. Jitter often causes shorter streaks. */
const SPAN_MS_MIN = 500;
/** A streak counts after `counts` spans. Until then, a gap of `pause` spans between late responses ends it. */
const SPANS = { counts: 2, pause: 0.5 } as const;
/** A streak needs this many failed calls per successful call with a longer timeout. Dropping a minority shortens no queue. */
const FAILURES_PER_SUCCESS = 3;
/** Two timeouts differ if one is this many times the other. */
const MARGIN = 1.125;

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

  /** Records the response to any request, even if the request has timed out. */
  answered({ startedAt, deadlineAt }: CallTimes, now: number): void {
    for (const [kind, streak] of this.#streaks) {
      // A series of stalls also causes late responses, but with pauses between them.
      const isInterrupted = !isLong(streak) && now - this.#lateAt > spanOf(streak) * SPANS.pause;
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
    if (streak === undefined || !isCurrent(streak, at) || timeoutMs > streak.timeoutMs * MARGIN) {
      this.#streaks.set(kind, {
        timeoutMs,
        firstMissAt: at,
        lastMissAt: at,
        confirmedAt: at,
        failures: 1,
        successes: 0,
      });
    } else if (timeoutMs * MARGIN >= streak.timeoutMs) {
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
    for (const [failingKind, streak] of this.#streaks) {
      if (deadlineAt - startedAt > streak.timeoutMs * MARGIN) streak.successes += 1;
      else if (failingKind === kind) this.#streaks.delete(kind);
    }
  }

  /** Records that no request is in flight. After a pause in the calls, the cause of the timeouts may be gone. */
  idle(now: number): void {
    if (now - this.#lateAt > SPAN_MS_MIN * SPANS.pause) this.#streaks.clear();
  }

  /** Returns the timeout with which all calls of `kind` fail, if their streak is long and they are most of all calls. */
  failingMs(kind: Kind, now: number): number | undefined {
    const streak = this.#streaks.get(kind);
    if (streak === undefined || !isCurrent(streak, now) || !isLong(streak)) return undefined;
    return streak.failures > streak.successes * FAILURES_PER_SUCCESS ? streak.timeoutMs : undefined;
  }
}

function spanOf({ timeoutMs }: Streak): number {
  return Math.max(timeoutMs, SPAN_MS_MIN);
}

function isLong(streak: Streak): boolean {
  return streak.lastMissAt - streak.firstMissAt >= spanOf(streak) * SPANS.counts;
}

function isCurrent(streak: Streak, now: number): boolean {
  return now - streak.confirmedAt <= spanOf(streak);
}
