/** Reconstructs a store's contents at any revision from its full event history. */
import type { Event, KeyValue } from '../../../../server/state/model/result.ts';

export type Contents = ReadonlyMap<string, KeyValue>;

export class StoreHistory {
  readonly events: readonly Event[];
  readonly #places = new Map<string, number>();

  constructor(events: readonly Event[]) {
    this.events = events;
    for (const { kv, revision } of events) this.#places.set(`${revision.main} ${kv.key}`, revision.sub);
  }

  /** Returns the sub-revision at which `revision` changed `key`, or Infinity if it did not. */
  placeOf(revision: number, key: string): number {
    return this.#places.get(`${revision} ${key}`) ?? Infinity;
  }

  contentsAt(revision: number): Contents {
    const contents = new Map<string, KeyValue>();
    for (const event of this.events) {
      if (event.revision.main > revision) break;
      applyTo(contents, event);
    }
    return contents;
  }
}

export function applyTo(contents: Map<string, KeyValue>, { type, kv }: Event): void {
  if (type === 'put') contents.set(kv.key, kv);
  else contents.delete(kv.key);
}
