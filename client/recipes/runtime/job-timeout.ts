/** The timer of the option `jobTimeout`. */
import type { Lease } from '../../api/lease.js';
import type { Timer } from '../../lib/clock.js';
import type { RunnerDeps } from './runner.js';
import type { Task } from './running-tasks.js';

/**
 * Calls `onTimeout` after `jobTimeout` ms. With `outageGrace`, a job waits out an outage that would otherwise interrupt it, so
 * the time without renewals does not count. Each outage adds at most one TTL and one grace.
 */
export function startJobTimeout(
  { clock, tasks, state }: RunnerDeps,
  { lease, task, jobTimeout }: { readonly lease: Lease; readonly task: Task | undefined; readonly jobTimeout: number },
  onTimeout: () => void,
): Timer | undefined {
  if (jobTimeout === Infinity) return undefined;
  const [dueAt, { lapses, stalls }] = [clock.now() + jobTimeout, lease];
  let timer: Timer | undefined;
  const start = (ms: number): void => {
    const { totalMs } = stalls;
    timer = clock.setTimer(() => {
      const isWaiting = lease.isInGrace || state() !== 'connected';
      const latestAt = dueAt + (lease.outage?.waitMs ?? -Infinity) * (1 + lease.lapses - lapses);
      const owedMs = Math.max(stalls.totalMs - totalMs, isWaiting ? lease.ttlMs / 2 : 0);
      if (owedMs > 0 && (lease.isInGrace || clock.now() < latestAt)) start(Math.min(owedMs, jobTimeout));
      else timer = tasks.closeCalls.expire(clock, task, onTimeout);
    }, ms);
  };
  start(jobTimeout);
  return { cancel: () => timer?.cancel() };
}
