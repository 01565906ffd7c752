/** Reads and resets change feeds. A feed has the key `feed/NAME/cursor`, and its active consumer holds the lock `feed/NAME`. */
import { isQuorateError } from '../../client/index.ts';
import { cursorKey, decodeCursor, feedLock } from '../../common/recipes/feed.ts';
import { FEED_LAYOUT } from '../../common/recipes/layouts.ts';
import { formatDuration } from '../core/duration.ts';
import { ignoreUnimplemented } from '../core/failure.ts';
import { describeClient, readGrants } from './grants.ts';
import { readRange } from './keys.ts';
import { singleKey } from './ranges.ts';
import type { Recipe, Scope } from './recipes.ts';
import { readStuckWork } from './stuck.ts';

export interface FeedInfo {
  readonly name: string;
  /**
   * `snapshot` lasts until the consumer has processed a whole snapshot. A `compacted` feed has no consumer, and the
   * revision after its cursor is compacted. `invalid` means that the key holds no cursor.
   */
  readonly state: 'synced' | 'snapshot' | 'compacted' | 'invalid';
  readonly prefix: string | undefined;
  /** The last revision that the consumer has processed. Undefined unless the feed is `synced` or `compacted`. */
  readonly cursor: number | undefined;
  /** The revisions of the whole store after the cursor, not counting the write of the cursor itself. */
  readonly lag: number | undefined;
  /** How long changes have waited, if the feed is stalled. */
  readonly stalledMs: number | undefined;
  /** The last error of a stalled feed's consumer, which restarts by itself. `client` is the name of its client. */
  readonly failure: Readonly<Record<'client' | 'error', string>> | undefined;
  /** The holder of the feed's lock. Its name is the lock's metadata, which the SDK sets to the name of the client. */
  readonly consumer: { readonly name: string; readonly lease: string; readonly token: number } | undefined;
  /** The number of consumers that wait for the lock. */
  readonly standbys: number;
}

export const feeds: Recipe<FeedInfo> = {
  noun: 'feed',
  ...FEED_LAYOUT,
  async read({ admin, namespace }, name) {
    const key = singleKey(Buffer.from(cursorKey(name)));
    const [{ entries, revision: now }, grants, stuck] = await Promise.all([
      readRange(admin, key, { namespace }),
      readGrants(admin, singleKey(Buffer.from(namespace + feedLock(name)))).catch(ignoreUnimplemented),
      readStuckWork(admin, namespace + feedLock(name)),
    ]);
    const [entry] = entries;
    const [lock] = grants?.queues ?? [];
    const holder = lock?.granted.find(({ isInLockDelay }) => !isInLockDelay);
    const [stall] = stuck.work;
    if (entry === undefined && holder === undefined && stall === undefined) return undefined;
    const record = entry && decodeCursor(entry.value.toString());
    const cursor = record?.synced === true ? record.revision : undefined;
    const isStopped = holder === undefined && cursor !== undefined && Number.isSafeInteger(cursor) && cursor < now;
    const isPassed =
      isStopped && (await isCompacted(readRange(admin, key, { namespace, revision: BigInt(cursor + 1) })));
    const cursorState = isPassed ? 'compacted' : 'synced';
    return {
      name,
      state: entry !== undefined && record === undefined ? 'invalid' : cursor === undefined ? 'snapshot' : cursorState,
      prefix: record?.prefix,
      cursor,
      lag: cursor === undefined ? undefined : Math.max(0, now - 1 - cursor),
      stalledMs: stall?.ageMs,
      failure: stall?.error ? { client: stall.client, error: stall.error } : undefined,
      consumer: holder && { name: describeClient(holder), lease: holder.lease, token: holder.token },
      standbys: lock?.waitingCount ?? 0,
    };
  },
};

/** Describes a feed's state. A stalled feed keeps its `state` in the JSON output, whose values are released. */
export function feedStateText({ state, stalledMs }: FeedInfo): string {
  if (stalledMs === undefined) return state;
  return `${state === 'synced' ? '' : `${state}, `}stalled for ${formatDuration(stalledMs)}`;
}

/** Describes the consumer of a feed whose lock is free. */
export function absentConsumerText({ failure }: FeedInfo): string {
  return failure === undefined ? 'none' : `${failure.client} (restarting)`;
}

async function isCompacted(read: Promise<unknown>): Promise<boolean> {
  try {
    await read;
    return false;
  } catch (error) {
    if (isQuorateError(error, 'COMPACTED')) return true;
    throw error;
  }
}

export async function resetFeed(scope: Scope, name: string): Promise<void> {
  await (await scope.client()).kv.delete(cursorKey(name));
}
