/**
 * Until when the command of a holder may run. The holder and the warden are two processes, so they count by clocks that all processes
 * of a machine share. There are two of them: the first one stands still while the machine sleeps, the second one is coarser.
 */
import { uptime } from 'node:os';
import { uptimeStepMs } from './platform.js';

export interface Instant {
  readonly awakeMs: number;
  readonly bootMs: number;
}

export interface Until {
  /** The command is asked to end. */
  readonly term: Instant;
  /** It is killed. */
  readonly kill: Instant;
}

export function instant(): Instant {
  return { awakeMs: Number(process.hrtime.bigint()) / 1e6, bootMs: uptime() * 1_000 };
}

export function later({ awakeMs, bootMs }: Instant, ms: number): Instant {
  return { awakeMs: awakeMs + ms, bootMs: bootMs + ms };
}

/** By either clock. */
export function isPast(then: Instant, now = instant()): boolean {
  return now.awakeMs >= then.awakeMs || now.bootMs >= then.bootMs + uptimeStepMs();
}

/** So much of the ttl is left when the command is killed: a machine that is busy with others may be late by hundreds of milliseconds. */
const KILL_SHARE = 0.25;
const KILL_MS_MIN = 500;
/** So much is left when it is asked to end, because no renewal has come through. */
const TERM_SHARE = 0.4;

/** `begin`: an instant that was read before `remainingMs` was, however much time went by in between. */
export function untilOf(begin: Instant, remainingMs: number, ttlMs: number): Until {
  const killLeft = Math.max(KILL_MS_MIN, ttlMs * KILL_SHARE);
  const termLeft = Math.max(1.5 * KILL_MS_MIN, ttlMs * TERM_SHARE);
  return { term: later(begin, remainingMs - termLeft), kill: later(begin, remainingMs - killLeft) };
}
