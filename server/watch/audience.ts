/** The lagging watchers for which one slice of history is read. The slice contains only what these watchers receive. */
import type { ByteString } from '../lib/bytes.ts';
import type { Event, Revision } from '../state/model/result.ts';
import type { WatchIndex } from './watch-index.ts';
import type { StreamWatcher } from './watch-stream.ts';

export interface HistorySlice {
  /** The events that the audience receives, from its position up to and including revision `to`. */
  readonly events: readonly Event[];
  readonly to: number;
  /** Set if the audience's first revision is too large for one slice: the sub-revision at which its rest starts. */
  readonly nextSub?: number;
}

/** The data that the watchers need of a change: nothing, the event, or the event with its previous value. */
export type Need = 'nothing' | 'event' | 'prevKv';

export class Audience {
  /** The number of event-watcher pairs that `needOf` has visited. */
  visits = 0;
  readonly #index: WatchIndex<StreamWatcher>;
  readonly from: Revision;
  readonly watchers: ReadonlySet<StreamWatcher>;

  /** `from.sub` is above 0 if the watchers have received the first parts of revision `from.main`. */
  constructor(from: Revision, watchers: ReadonlySet<StreamWatcher>, index: WatchIndex<StreamWatcher>) {
    this.from = from;
    this.watchers = watchers;
    this.#index = index;
  }

  needOf(type: Event['type'], key: ByteString, revision: number): Need {
    let need: Need = 'nothing';
    this.#index.forEachOf(key, (watcher) => {
      this.visits += 1;
      if (need === 'prevKv' || !this.includes(watcher, revision) || !watcher.wants({ type })) return;
      need = watcher.spec.prevKv ? 'prevKv' : 'event';
    });
    return need;
  }

  includes(watcher: StreamWatcher, revision: number): boolean {
    return watcher.isBehind && watcher.next <= revision && this.watchers.has(watcher);
  }

  /**
   * Returns about half of the watchers that start at `from`, or undefined if all of them receive the same events. A
   * revision is sent in parts only to watchers for which it is too large by itself, because parts block their stream.
   */
  halved(): Audience | undefined {
    const groups = new Map<string, StreamWatcher[]>();
    for (const watcher of this.watchers) {
      if (watcher.next !== this.from.main) continue;
      const { key, rangeEnd, noPut, noDelete, prevKv } = watcher.spec;
      const selection = `${noPut} ${noDelete} ${prevKv} ${key.length} ${key}${rangeEnd}`;
      const group = groups.get(selection);
      if (group === undefined) groups.set(selection, [watcher]);
      else group.push(watcher);
    }
    if (groups.size <= 1) return undefined;
    return new Audience(this.from, new Set([...groups.values()].slice(0, groups.size >> 1).flat()), this.#index);
  }
}
