/**
 * Detects that all calls of one kind time out, although the cluster responds to them. Dropping such a call loses nothing,
 * whatever delays the responses.
 */

/** Shorter streaks are common on a link with jitter. */
const STREAK_MS_MIN = 500;
/** A streak needs this many failed calls per successful call with a longer timeout. Dropping a minority shortens no queue. */
const FAILURES_PER_SUCCESS = 3;

export interface CallTimes {
  readonly startedAt: number;
  readonly deadlineAt: number;
}

interface Streak {
  readonly firstMissAt: number;
  lastMissAt: number;
  /** When a call last timed out, or a response took longer than `timeoutMs`. */
  confirmedAt: number;
  /** The longest timeout of the failed calls. */
  timeoutMs: number;
  /** The calls that have timed out or were dropped. */
  failures: number;
  /** The successful calls of all kinds that had a longer timeout. */
  successes: number;
}

export class TimeoutStreaks<Kind> {
  readonly #streaks = new Map<Kind, Streak>();
  /** When a response last arrived after the deadline of its request. */
  #lateAt = -Infinity;

  /** Records the response to any request, even if the request has timed out. */
  answered({ startedAt, deadlineAt }: CallTimes, now: number): void {
    if (now > deadlineAt) this.#lateAt = now;
    for (const streak of this.#streaks.values())
      if (now - startedAt > streak.timeoutMs && isCurrent(streak, now)) streak.confirmedAt = now;
  }

  /** Records a call that has timed out. It counts only if late responses arrived meanwhile, so not during an outage. */
  missed(kind: Kind, { startedAt, deadlineAt: at }: CallTimes): void {
    if (this.#lateAt <= startedAt) return;
    const streak = this.#streakAt(kind, at) ?? {
      firstMissAt: at,
      lastMissAt: at,
      confirmedAt: at,
      timeoutMs: 0,
      failures: 0,
      successes: 0,
    };
    streak.lastMissAt = Math.max(streak.lastMissAt, at);
    streak.confirmedAt = Math.max(streak.confirmedAt, at);
    streak.timeoutMs = Math.max(streak.timeoutMs, at - startedAt);
    streak.failures += 1;
    this.#streaks.set(kind, streak);
  }

  dropped(kind: Kind): void {
    const streak = this.#streaks.get(kind);
    if (streak !== undefined) streak.failures += 1;
  }

  /** Records a successful call. It ends the streak of its kind, unless the failed calls had shorter timeouts. */
  succeeded(kind: Kind, timeoutMs: number): void {
    for (const [failingKind, streak] of this.#streaks) {
      if (timeoutMs > streak.timeoutMs) streak.successes += 1;
      else if (failingKind === kind) this.#streaks.delete(kind);
    }
  }

  /** Returns the timeout with which all calls of `kind` fail, or undefined if their streak is too short or too small. */
  failingMs(kind: Kind, now: number): number | undefined {
    const streak = this.#streakAt(kind, now);
    if (streak === undefined || streak.lastMissAt - streak.firstMissAt < spanOf(streak)) return undefined;
    return streak.failures > streak.successes * FAILURES_PER_SUCCESS ? streak.timeoutMs : undefined;
  }

  #streakAt(kind: Kind, now: number): Streak | undefined {
    const streak = this.#streaks.get(kind);
    if (streak === undefined || isCurrent(streak, now)) return streak;
    this.#streaks.delete(kind);
    return undefined;
  }
}

/** Returns how long a streak must last before it counts. The same time without a confirmation ends it. */
function spanOf({ timeoutMs }: Streak): number {
  return Math.max(timeoutMs, STREAK_MS_MIN);
}

function isCurrent(streak: Streak, now: number): boolean {
  return now - streak.confirmedAt <= spanOf(streak);
}
