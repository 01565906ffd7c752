/**
 * Deadlines for killing a command that runs under a lock. One process holds the lock and another kills the command, so
 * they use two machine-wide clocks: `awakeMs` is precise but stops during suspend, and `bootMs` is coarser but keeps
 * running.
 */
import { uptime } from 'node:os';

export interface Instant {
  readonly awakeMs: number;
  readonly bootMs: number;
}

export interface Deadlines {
  /** When the command gets SIGTERM. */
  readonly term: Instant;
  /** When the command gets SIGKILL. */
  readonly kill: Instant;
}

export function instant(): Instant {
  return { awakeMs: Number(process.hrtime.bigint()) / 1e6, bootMs: uptime() * 1_000 };
}

export function later({ awakeMs, bootMs }: Instant, ms: number): Instant {
  return { awakeMs: awakeMs + ms, bootMs: bootMs + ms };
}

export function earliest(a: Instant, b: Instant): Instant {
  return a.awakeMs < b.awakeMs ? a : b;
}

/** Whether `then` has passed on the monotonic clock, or on the uptime clock, which also runs during a suspend. */
export function isPast(then: Instant, now = instant()): boolean {
  // Outside Linux, `os.uptime()` may count whole seconds, and so can jump by one second at once.
  const stepMs = process.platform === 'linux' ? 0 : 1_000;
  return now.awakeMs >= then.awakeMs || now.bootMs >= then.bootMs + stepMs;
}

/** The fraction of the lock's TTL left when the command gets SIGKILL. It covers scheduling delays of hundreds of ms. */
const KILL_SHARE = 0.25;
const KILL_MS_MIN = 500;
/** If keepalives fail, the command gets SIGTERM when this fraction of its lock's lease TTL remains. */
const TERM_SHARE = 0.4;

/**
 * Computes when to send SIGTERM and SIGKILL from the lease's remaining TTL. Read the time `begin` before `remainingMs`,
 * so that a process pause between the two reads can only make the deadlines earlier.
 */
export function deadlinesOf(begin: Instant, remainingMs: number, ttlMs: number): Deadlines {
  const killLeft = Math.max(KILL_MS_MIN, ttlMs * KILL_SHARE);
  const termLeft = Math.max(1.5 * KILL_MS_MIN, ttlMs * TERM_SHARE);
  return { term: later(begin, remainingMs - termLeft), kill: later(begin, remainingMs - killLeft) };
}
