/** Finds cycles of clients that wait for each other's locks. */
import type { ByteString } from '../server/lib/bytes.ts';
import type { GrantEntry } from '../server/state/model/grant-entry.ts';

/** The holders, or the waiters, of each lock. The `metadata` of an entry names its client. */
export type EntriesByLock = ReadonlyMap<ByteString, readonly GrantEntry[]>;

export interface Wait {
  readonly client: ByteString;
  readonly lock: ByteString;
  readonly holder: ByteString;
}

/** Returns the waits that lead from the request of `first` for the lock `wanted` back to `first`, if there are any. */
export function findCycle(
  holders: EntriesByLock,
  waiters: EntriesByLock,
  first: ByteString,
  wanted: ByteString,
): readonly Wait[] | undefined {
  const seen = new Set<ByteString>();
  const search = (client: ByteString, lock: ByteString): readonly Wait[] | undefined => {
    // Candidates of several elections wait for each other without harm.
    if (seen.has(lock) || lock.includes('election/')) return undefined;
    seen.add(lock);
    for (const { metadata: holder, durationMs } of holders.get(lock) ?? []) {
      // A wait for an expiring lock ends by itself.
      if (holder === client || durationMs !== undefined) continue;
      if (holder === first) return [{ client, lock, holder }];
      for (const [next, entries] of waiters) {
        const rest = entries.some(({ metadata }) => metadata === holder) ? search(holder, next) : undefined;
        if (rest !== undefined) return [{ client, lock, holder }, ...rest];
      }
    }
    return undefined;
  };
  return search(first, wanted);
}
