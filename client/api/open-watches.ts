/** Tracks the watches of a client, so that `client.close` can end them. */
import type { WatchStart } from '../calls/watch-starts.ts';
import { checkCapacity, WATCHES_MAX } from '../core/capacity.ts';
import type { KeyRange } from '../wire/key-range.ts';
import { Watch, type WatchOptions, type WatchDeps } from './watch.ts';

/** A watch serves a `loop` of the application, its `wait` at a latch or barrier, or a `recipe` such as a mirror. */
export type WatchReader = 'loop' | 'wait' | 'recipe';

type OpenWatchesDeps = Omit<WatchDeps, 'onBegin' | 'onOver' | 'start'> & { readonly markStart: () => WatchStart };

export class OpenWatches {
  readonly #deps: OpenWatchesDeps;
  readonly #readers = new Map<Watch, WatchReader>();
  #acceptsNew = true;

  constructor(deps: OpenWatchesDeps) {
    this.#deps = deps;
  }

  get size(): number {
    return this.#readers.size;
  }

  /** Returns a watch, which counts as open from the start of its iteration. */
  create(range: KeyRange, options: WatchOptions, reader: WatchReader): Watch {
    const startsNow = reader === 'loop' && options.initial !== true;
    return new Watch(range, options, {
      ...this.#deps,
      start: startsNow ? this.#deps.markStart() : undefined,
      endLoop: reader === 'loop' ? this.#deps.endLoop : undefined,
      onBegin: (watch) => {
        checkCapacity('watches per client', this.size, WATCHES_MAX);
        this.#readers.set(watch, reader);
        return this.#acceptsNew;
      },
      onOver: (watch) => this.#readers.delete(watch),
    });
  }

  /** Makes every later watch end at once. */
  refuseNew(): void {
    this.#acceptsNew = false;
  }

  /** Ends the open watches, except those of one kind of reader. */
  close({ except }: { readonly except?: WatchReader } = {}): void {
    for (const [watch, reader] of this.#readers) if (reader !== except) watch.interrupt();
  }
}
