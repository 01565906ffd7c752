import { MapWithCustomSet } from '../../common/map-with-custom-set.ts';

/** A cache with a size limit. When it is full, setting a new key evicts the key that was set longest ago. */
export class BoundedMap<Key, Value> extends MapWithCustomSet<Key, Value> {
  readonly #sizeMax: number;

  constructor(sizeMax: number) {
    super();
    this.#sizeMax = sizeMax;
  }

  override set(key: Key, value: Value): this {
    this.delete(key);
    const oldest = this.size >= this.#sizeMax ? this.keys().next() : undefined;
    if (oldest?.done === false) this.delete(oldest.value);
    return super.set(key, value);
  }
}
