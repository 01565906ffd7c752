/**
 * The events and writes of a deletion of many keys, made in slices before it is applied. To make them takes most of its time, and in one go
 * it would keep a member from its heartbeats. Nothing changes meanwhile: with or without them, the deletion does the same.
 */
import type { ByteString } from '../../lib/bytes.js';
import type { Refusal } from '../refusal.js';
import type { Event, StateWrite } from '../result.js';
import type { KeyHistory } from './key-history.js';
import { endOf, isSingleKey, type KeyRange } from './key-range.js';
import { tombstone } from './revision-writer.js';
import type { Store } from './store.js';
import { WriteSize } from './write-size.js';

export class PreparedDeletion {
  /** One of each for every key, in order. */
  readonly events: Event[] = [];
  readonly writes: StateWrite[] = [];
  readonly #histories: KeyHistory[] = [];
  readonly #store: Store;
  readonly #range: KeyRange;
  readonly #main: number;
  readonly #size: WriteSize;
  /** Undefined once it is done. */
  #nextKey: ByteString | undefined;
  #refusal: Refusal | undefined;

  private constructor(store: Store, range: KeyRange) {
    this.#store = store;
    this.#range = range;
    this.#main = store.revision + 1;
    this.#size = new WriteSize(store);
    this.#nextKey = range.key;
  }

  /** Undefined for a range of `maxKeys` or fewer. */
  static of(store: Store, range: KeyRange, maxKeys: number): PreparedDeletion | undefined {
    if (isSingleKey(range) || store.keys.scan(range.key, endOf(range), maxKeys, () => true) === undefined)
      return undefined;
    return new PreparedDeletion(store, range);
  }

  get isDone(): boolean {
    return this.#nextKey === undefined;
  }

  /** The deletion would write too much. */
  get refusal(): Refusal | undefined {
    return this.#refusal;
  }

  /** Whether it is that of this range, and no key was written since it began. */
  isOf({ key, rangeEnd }: KeyRange): boolean {
    return key === this.#range.key && rangeEnd === this.#range.rangeEnd && this.#main === this.#store.revision + 1;
  }

  /** Goes through up to `maxKeys` keys. */
  step(maxKeys: number): void {
    if (this.#nextKey === undefined) return;
    this.#nextKey = this.#store.keys.scan(this.#nextKey, endOf(this.#range), maxKeys, (history) => this.#add(history));
  }

  /** False: that is more than one request may write. */
  #add(history: KeyHistory): boolean {
    const prevKv = history.live;
    if (prevKv === undefined) return true;
    this.#refusal = this.#size.addDelete({ key: prevKv.key, rangeEnd: '' });
    const revision = { main: this.#main, sub: this.events.length };
    const kv = tombstone(prevKv.key, revision.main);
    this.#histories.push(history);
    this.events.push({ type: 'delete', kv, revision, prevKv, cause: 'delete' });
    this.writes.push({ kind: 'putRevision', revision, tombstone: true, kv, cause: 'delete' });
    return this.#refusal === undefined;
  }

  /** Once it is done and not refused. */
  apply(): void {
    const { events } = this;
    if (events.length > 0) this.#store.advance(this.#main);
    for (const [sub, history] of this.#histories.entries()) {
      const event = events[sub] as Event;
      // Its value may have come into memory since.
      const prevKv = history.live;
      if (prevKv !== event.prevKv) events[sub] = { ...event, prevKv };
      history.append(event.kv, sub);
      this.#store.leases.move(event.kv.key, prevKv?.lease ?? 0n, 0n);
      this.#store.countWrite(event.kv, prevKv);
    }
  }
}
