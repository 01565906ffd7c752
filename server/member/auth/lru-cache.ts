import { LRUCache } from 'lru-cache';

/** Returns a cache that evicts the least recently used entry. The option `max` would allocate all entries at once. */
export function createLruCache<Value extends number | object>(entriesMax: number): LRUCache<string, Value> {
  return new LRUCache({ maxSize: entriesMax, sizeCalculation: () => 1 });
}
