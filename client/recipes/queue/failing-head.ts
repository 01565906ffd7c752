/** Adds to the fate of a job that keeps failing at the head of its group what the members and the tools need to report it. */
import { isFailingHead } from '../../../common/recipes/queue.ts';
import type { Fate } from './job-fate.ts';

/** `token` is that of the failed attempt. Members find a failing head by its delay, so the delay is never 0. */
export function withFailingHead(fate: Fate, lastError: string, token: number): Fate {
  if (fate.kind !== 'retry' || !isFailingHead(fate.job)) return fate;
  const job = { ...fate.job, lastError, blockedAt: fate.job.blockedAt ?? token };
  return { kind: 'retry', job, delayMs: Math.max(1, fate.delayMs) };
}
