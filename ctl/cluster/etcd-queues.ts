/** Reads locks and elections of etcd's concurrency API: leased keys under `NAME/`, the oldest being the holder. */
import type { Admin } from '@quorate/client';
import { type Entry, readRange } from './keys.js';
import { prefixRange } from './ranges.js';

/** Returns the holder's key, followed by the waiters' keys in queue order. */
export async function readEtcdQueue(
  admin: Admin,
  name: string,
  serializable: boolean,
): Promise<readonly (Entry & { readonly lease: string })[]> {
  const prefix = Buffer.from(`${name}/`);
  const { entries } = await readRange(admin, prefixRange(prefix), { serializable });
  return entries
    .filter((entry): entry is Entry & { readonly lease: string } => {
      const { key, lease } = entry;
      return lease !== undefined && key.subarray(prefix.length).toString('latin1') === lease.replace(/^0+/, '');
    })
    .toSorted((a, b) => a.createRevision - b.createRevision);
}
