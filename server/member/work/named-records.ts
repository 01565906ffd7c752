import { MapWithCustomSet } from '../../../common/map-with-custom-set.ts';
import type { ByteString } from '../../lib/bytes.ts';
import { groupOf, keepRare } from '../../stats/lock-groups.ts';

/** The most records of one kind of problem. */
export const RECORDS_MAX = 1_000;
/** At the limit, the records are reduced to this number, so that the selection does not run for each new one. */
const RECORDS_KEPT = 750;

/** A bounded map by the name of a lock or key. Many similar names cannot displace a rare one. */
export class NamedRecords<Item> extends MapWithCustomSet<ByteString, Item> {
  override set(name: ByteString, item: Item): this {
    // The order of the map is that of the last update, so the records that are dropped are the idle ones.
    this.delete(name);
    super.set(name, item);
    if (this.size <= RECORDS_MAX) return this;
    const names = [...this.keys()];
    const kept = new Set(keepRare(names, RECORDS_KEPT, groupOf));
    for (const other of names) if (!kept.has(other)) this.delete(other);
    return this;
  }
}
