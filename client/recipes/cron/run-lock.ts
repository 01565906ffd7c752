/** Acquires the lock that a cron run needs, waiting for the previous run as the `overlap` option requires. */
import { keysAfter, type ScheduleKeys, slotOfKey, slotText } from '../../../common/recipes/schedule-keys.ts';
import { lastFrom, runFrom } from '../../../common/recipes/schedule-records.ts';
import { get } from '../../api/txn.ts';
import { withLinkedSignal } from '../../calls/waiting.ts';
import { isQuorateError } from '../../core/quorate-error.ts';
import { NAME_LENGTH_MAX } from '../locks/acquire.ts';
import type { Grant } from '../locks/grant.ts';
import type { LeaseUse } from '../runtime/lease-pool.ts';
import { commitWithRetries, withRetries } from '../runtime/retry.ts';
import { untilRange } from '../runtime/range-mirror.ts';
import type { CronDeps } from './cron-deps.ts';
import type { Spec } from './spec.ts';

export interface RunLockArgs {
  readonly deps: CronDeps;
  readonly name: string;
  readonly keys: ScheduleKeys;
  readonly overlap: Spec['overlap'];
  readonly slot: number;
  /** The newest scheduled time among the runs that this instance claimed together with this run. */
  readonly newestSlot: number;
  readonly use: LeaseUse;
  readonly signal: AbortSignal;
}

/** Why a run is skipped: an earlier run is still in progress, or else a newer run has superseded it. */
type Skipped = 'overlapped' | 'missed';

/** Acquires the lock that a run holds while it executes, or returns why it is skipped. Rejects if the lease ends. */
export async function acquireRunLock(args: RunLockArgs): Promise<Grant | Skipped> {
  const { deps, name, overlap, slot, use, signal } = args;
  // All runs of a schedule share one mutex, unless they may overlap.
  const lock = deps.lock(overlap === 'allow' ? `${name} ${slotText(slot)}` : name);
  const options = {
    lease: use.lease,
    signal,
    metadata: `${deps.instance.slice(0, NAME_LENGTH_MAX)} ${slotText(slot)}`,
  };
  const free = await lock.tryAcquire(options);
  if (overlap === 'allow') return free ?? 'overlapped';
  if (free !== null) return unlessPassed(args, free);
  const { lease } = use;
  const grant = await whileNewest<Grant | 'overlapped'>(args, async (either) => {
    const waiting = { ...options, signal: either };
    for (;;) {
      try {
        return await lock.acquire(overlap === 'queue' ? waiting : { ...waiting, timeout: lease.ttlMs });
      } catch (error) {
        if (!isQuorateError(error, 'DEADLINE_EXCEEDED')) throw error;
      }
      if (await isUnderWay(args, either)) return 'overlapped';
    }
  });
  if (grant === null) return (await hasEarlierRun(args)) ? 'overlapped' : 'missed';
  return grant === 'overlapped' ? grant : unlessPassed(args, grant);
}

/** Returns `grant`, or releases it and returns `missed` if a run with a later scheduled time has already started. */
async function unlessPassed(args: RunLockArgs, grant: Grant): Promise<Grant | 'missed'> {
  let isPassed = true;
  try {
    isPassed = await hasNewerRun(args);
  } finally {
    if (isPassed) await grant.leave(args.deps.timeoutMs).catch(() => undefined);
  }
  return isPassed ? 'missed' : grant;
}

/** Returns whether a run with an earlier scheduled time has not ended. */
async function hasEarlierRun({ deps, keys, slot, signal }: RunLockArgs): Promise<boolean> {
  const { entries } = await withRetries(deps, { signal }, (options) => deps.kv.list({ prefix: keys.live }, options));
  return entries.some(({ key }) => (slotOfKey(keys.live, key) ?? slot) < slot);
}

/**
 * Returns whether a run with a later scheduled time has started. A run that a live instance has claimed does not count,
 * because it is still waiting for the lock that the caller holds. On a slow cluster there is always such a waiting run,
 * so if it counted, every run would be skipped for the next one and no job would ever start.
 */
async function hasNewerRun({ deps, keys, newestSlot, signal }: RunLockArgs): Promise<boolean> {
  const read = deps.txn().then(get(keysAfter(keys.runs, newestSlot)), get(keysAfter(keys.live, newestSlot)));
  const { results } = await commitWithRetries(deps, { signal }, read);
  const [runs, lives] = results;
  const living = new Set(lives?.entries.map(({ key }) => slotOfKey(keys.live, key)));
  return (runs?.entries ?? []).some((entry) => {
    const slot = slotOfKey(keys.runs, entry.key);
    if (slot === undefined) return false;
    const { state, pending } = runFrom(entry.text()) ?? {};
    if (state === 'running') return !living.has(slot) && pending !== 1;
    return state === 'succeeded' || state === 'failed';
  });
}

/**
 * Runs `work`, which acquires a cron run's lock. If a newer run of the schedule is claimed meanwhile, it cancels `work`
 * and returns null, because the newer run waits for the lock instead.
 */
async function whileNewest<Result>(
  { deps, keys, newestSlot, signal }: RunLockArgs,
  work: (signal: AbortSignal) => Promise<Result>,
): Promise<Result | null> {
  const over = new AbortController();
  const done = new AbortController();
  const isPassed = (entries: ReadonlyMap<string, { text(): string }>): true | undefined =>
    (lastFrom(entries.get(keys.last)?.text() ?? '')?.slot ?? 0) > newestSlot || undefined;
  untilRange(deps, keys.last, { signal: done.signal }, isPassed).then(
    () => over.abort(),
    () => undefined,
  );
  try {
    return await withLinkedSignal([signal, over.signal], work);
  } catch (error) {
    if (over.signal.aborted && !signal.aborted && isQuorateError(error, 'CANCELED')) return null;
    throw error;
  } finally {
    done.abort();
  }
}

/**
 * Returns whether another run of the schedule is in progress, meaning that its instance still renews its lease. False
 * means that any instance that still holds the schedule's lock has died, so the lock will soon be free.
 */
async function isUnderWay({ deps, keys, slot }: RunLockArgs, signal: AbortSignal): Promise<boolean> {
  const { entries } = await withRetries(deps, { signal }, (options) => deps.kv.list({ prefix: keys.live }, options));
  for (const { key, lease } of entries) {
    if ((slotOfKey(keys.live, key) ?? slot) === slot || lease === undefined) continue;
    const info = await withRetries(deps, { signal }, (options) => deps.leases.timeToLive(lease, options));
    // A live client renews every third of the TTL, so its lease has more than half of the TTL left.
    if ((info.remainingMs ?? 0) > info.grantedMs / 2) return true;
  }
  return false;
}
