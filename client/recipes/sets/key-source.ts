/** The keys under a prefix as the items of a work set. Only the owner of an item decodes its value. */
import { itemId } from '#common/platform/item-id.js';
import type { WatchBatch } from '../../api/watch.js';
import { pause } from '../../calls/waiting.js';
import type { KeyValue } from '../../wire/key-value.js';
import type { RangeCopy } from '../runtime/range-mirror.js';
import type { Worker } from '../workers/worker.js';
import type { Assignment } from '../workers/assignment.js';
import type { ItemSource } from './engine/item-source.js';
import { type ItemSettings, tooLargeText } from './item-settings.js';

/** The minimum time between two reads of a prefix that exceeds its limits. */
const RELOAD_MS = 30_000;

type Start = (kv: KeyValue, id: string, assignment: Assignment) => Promise<() => unknown>;

/** Beyond the limits, it ignores new keys and growing values, but follows all other changes. */
export class KeySource implements ItemSource, RangeCopy {
  /** By item ID. */
  readonly keys = new Map<string, KeyValue>();
  isKnown = false;
  problem: string | undefined;
  readonly #worker: Worker;
  readonly #settings: ItemSettings<unknown>;
  readonly #start: Start;
  readonly #onChange: (id: string) => void;
  readonly #reload: () => void;
  #bytes = 0;
  /** While a snapshot arrives: the known items that it has not contained yet. */
  #unseen = new Set<string>();
  #hasIgnored = false;
  #isReloadDue = false;

  constructor(
    worker: Worker,
    settings: ItemSettings<unknown>,
    start: Start,
    onChange: (id: string) => void,
    onBatch: () => void,
  ) {
    this.#worker = worker;
    this.#settings = settings;
    this.#start = start;
    this.#onChange = onChange;
    this.#reload = worker.keepCurrent({ prefix: settings.prefix }, this, onBatch);
  }

  has(id: string): boolean {
    return this.keys.has(id);
  }

  async prepare(id: string, assignment: Assignment): Promise<() => unknown> {
    const kv = this.keys.get(id);
    // The worker stops a deleted item in its next step.
    return kv === undefined ? () => undefined : this.#start(kv, id, assignment);
  }

  apply(batch: WatchBatch): void {
    switch (batch.kind) {
      case 'resync':
        this.isKnown = false;
        this.#hasIgnored = false;
        this.#unseen = new Set(this.keys.keys());
        return;
      case 'initial':
        for (const kv of batch.entries) this.#put(kv);
        return;
      case 'synced':
        for (const id of this.#unseen) this.#delete(id);
        this.#unseen.clear();
        this.isKnown = true;
        if (!this.#hasIgnored) this.problem = undefined;
        return;
      case 'events':
        for (const event of batch.events) {
          if (event.kind === 'put') this.#put(event.kv);
          else this.#delete(this.#idOf(event.keyBytes));
        }
        // A shorter value can also make room, and an ignored key may have been deleted.
        if (this.#hasIgnored) this.#reloadLater();
    }
  }

  #idOf(key: Uint8Array): string {
    return itemId(key.subarray(this.#settings.prefixBytes));
  }

  #put(kv: KeyValue): void {
    const { maxKeys, maxBytes } = this.#settings;
    const id = this.#idOf(kv.keyBytes);
    const before = this.keys.get(id);
    const count = this.keys.size + Number(before === undefined);
    const bytes = this.#bytes + sizeOf(kv) - sizeOf(before);
    this.#unseen.delete(id);
    if (count > maxKeys || bytes > maxBytes) return this.#ignore(count, bytes);
    this.#bytes = bytes;
    this.keys.set(id, kv);
    const isEqual = before?.createRevision === kv.createRevision && Buffer.compare(before.value, kv.value) === 0;
    if (!isEqual) this.#onChange(id);
  }

  #delete(id: string): void {
    const before = this.keys.get(id);
    if (before === undefined) return;
    this.#bytes -= sizeOf(before);
    this.keys.delete(id);
    this.#onChange(id);
    if (this.#hasIgnored) this.#reloadLater();
  }

  #ignore(count: number, bytes: number): void {
    const { deps, name } = this.#worker;
    this.#hasIgnored = true;
    if (this.problem !== undefined) return;
    this.problem = tooLargeText(this.#settings, count, bytes);
    deps.logger.error(`${name} starts no further items: ${this.problem}`);
  }

  /** Only a new snapshot has the ignored keys. */
  #reloadLater(): void {
    if (this.#isReloadDue) return;
    const { deps, signal } = this.#worker;
    this.#isReloadDue = true;
    const reload = (): void => {
      this.#isReloadDue = false;
      this.#reload();
    };
    pause(deps.clock, RELOAD_MS, signal).then(reload, () => undefined);
  }
}

function sizeOf(kv: KeyValue | undefined): number {
  return kv === undefined ? 0 : kv.keyBytes.length + kv.value.length;
}
