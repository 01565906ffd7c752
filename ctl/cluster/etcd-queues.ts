/** Locks and elections of etcd's own API: keys below a name, each on a lease, of which the oldest has the turn. */
import type { Admin } from '@quorate/client';
import { type Entry, readRange } from './keys.js';
import { prefixRange } from './ranges.js';

/** In the order of their turns. */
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
