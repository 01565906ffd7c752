/** Waits for the run before this one to end, for as long as the schedule wants that. */
import { get } from '../api/txn.js';
import { withLinkedSignal } from '../calls/linked-signal.js';
import { isQuorateError } from '../core/quorate-error.js';
import type { Grant } from '../grant/grant.js';
import type { LeaseUse } from '../grant/lease-pool.js';
import { untilAnswered } from '../grant/retry.js';
import { untilRange } from '../grant/until-range.js';
import type { CronPorts } from './cron-ports.js';
import { lastFrom, runFrom } from './records.js';
import { type ScheduleKeys, slotOfKey, slotText } from './schedule-keys.js';
import type { Spec } from './spec.js';

export interface PlaceParts {
  readonly ports: CronPorts;
  readonly name: string;
  readonly keys: ScheduleKeys;
  readonly overlap: Spec['overlap'];
  readonly slot: number;
  /** The newest of the claim that the slot belongs to. */
  readonly newestSlot: number;
  readonly use: LeaseUse;
  readonly signal: AbortSignal;
}

/** Null: the run before this one goes on, or a newer slot is claimed. Rejects when the lease is over. */
export async function placeOf(parts: PlaceParts): Promise<Grant | null> {
  const { ports, name, overlap, slot, use, signal } = parts;
  const lock = ports.lock(overlap === 'allow' ? `${name} ${slotText(slot)}` : name);
  const options = { lease: use.lease, signal, metadata: slotText(slot) };
  const free = await lock.tryAcquire(options);
  if (overlap === 'allow') return free;
  if (free !== null) return unlessPassed(parts, free);
  const { lease } = use;
  const grant = await whileNewest(parts, async (either) => {
    const waiting = { ...options, signal: either };
    for (;;) {
      try {
        return await lock.acquire(overlap === 'queue' ? waiting : { ...waiting, timeout: lease.ttlMs });
      } catch (error) {
        if (!isQuorateError(error, 'DEADLINE_EXCEEDED')) throw error;
      }
      if (await isUnderWay(parts, either)) return null;
    }
  });
  return grant === null ? null : unlessPassed(parts, grant);
}

/** A newer slot may have run between the claim and the grant: then this one comes too late. */
async function unlessPassed(parts: PlaceParts, grant: Grant): Promise<Grant | null> {
  let isPassed = true;
  try {
    isPassed = await hasNewerRun(parts);
  } finally {
    if (isPassed) await grant.leave(parts.ports.timeoutMs).catch(() => undefined);
  }
  return isPassed ? null : grant;
}

/**
 * A newer slot that is claimed, and whose instance lives, has not begun: it needs the grant that this one has. Where the cluster takes long
 * to answer there always is such a slot, and nothing would ever run if each gave way to the next.
 */
async function hasNewerRun({ ports, keys, newestSlot, signal }: PlaceParts): Promise<boolean> {
  const look = ports.txn().then(get(keys.runsAfter(newestSlot)), get(keys.livesAfter(newestSlot)));
  const { results } = await untilAnswered(ports, { signal }, (options) => look.commit(options));
  const [runs, lives] = results;
  const living = new Set(lives?.entries.map(({ key }) => slotOfKey(keys.live, key)));
  return (runs?.entries ?? []).some((entry) => {
    const slot = slotOfKey(keys.runs, entry.key);
    if (slot === undefined) return false;
    const state = runFrom(entry.text())?.state;
    if (state === 'running') return !living.has(slot);
    return state === 'succeeded' || state === 'failed';
  });
}

/** Null as well when a newer slot is claimed first: that one waits now. */
async function whileNewest(
  { ports, keys, newestSlot, signal }: PlaceParts,
  work: (signal: AbortSignal) => Promise<Grant | null>,
): Promise<Grant | null> {
  const over = new AbortController();
  const done = new AbortController();
  const isPassed = (entries: ReadonlyMap<string, { text(): string }>): true | undefined =>
    (lastFrom(entries.get(keys.last)?.text() ?? '')?.slot ?? 0) > newestSlot || undefined;
  untilRange({ ...ports, range: keys.last, timeout: Infinity, signal: done.signal }, isPassed).then(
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

/** Whether another run has an instance that renews its lease: one that has died is not waited for in vain. */
async function isUnderWay({ ports, keys, slot }: PlaceParts, signal: AbortSignal): Promise<boolean> {
  const { entries } = await untilAnswered(ports, { signal }, (options) =>
    ports.kv.list({ prefix: keys.live }, options),
  );
  for (const { key, lease } of entries) {
    if ((slotOfKey(keys.live, key) ?? slot) === slot || lease === undefined) continue;
    const info = await untilAnswered(ports, { signal }, (options) => ports.leases.timeToLive(lease, options));
    // Renewals come three times in a ttl.
    if ((info.remainingMs ?? 0) > info.grantedMs / 2) return true;
  }
  return false;
}
