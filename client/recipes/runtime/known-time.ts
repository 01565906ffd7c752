import type { CallOptions } from '../../calls/caller.ts';
import { QuorateError, unsupportedByEtcd } from '../../core/quorate-error.ts';
import type { RecipeDeps } from './recipe-deps.ts';

/** Returns the cluster's quorum clock. Throws UNAVAILABLE if no member has sent it yet. */
export function knownTime({ memberTime }: RecipeDeps): number {
  const time = memberTime();
  if (time !== undefined) return time;
  const detail = 'the member sends no time: it has just started, and the clocks of the members disagree';
  throw new QuorateError('UNAVAILABLE', { detail, outcome: 'notApplied', retryable: true });
}

/** Reads `key`, because every response carries the time. Rejects like {@link knownTime}, so the caller should retry. */
export async function fetchTime(deps: RecipeDeps, key: string, options: CallOptions): Promise<number> {
  await deps.kv.get(key, options);
  if (!deps.isExactlyOnce()) throw unsupportedByEtcd("the cluster's clock");
  return knownTime(deps);
}
