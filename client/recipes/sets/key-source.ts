/** The keys under a prefix as the items of a work set. Only the owner of an item decodes its value. */
import { createHash } from 'node:crypto';
import { itemId } from '../../../common/platform/item-id.ts';
import type { WatchBatch } from '../../api/watch.ts';
import { pause } from '../../calls/waiting.ts';
import type { KeyValue } from '../../wire/key-value.ts';
import type { RangeCopy } from '../runtime/range-mirror.ts';
import type { Worker } from '../workers/worker.ts';
import type { Assignment } from '../workers/assignment.ts';
import type { ItemSource } from './engine/item-source.ts';
import { type ItemSettings, tooLargeText } from './item-settings.ts';
import { OldestKeys } from './oldest-keys.ts';

/** The minimum time between two reads of a prefix that exceeds its limits. */
const RELOAD_MS = 30_000;

type Start = (kv: KeyValue, id: string, assignment: Assignment) => Promise<() => unknown>;

/** Beyond the limits, the oldest keys are the items. */
export class KeySource implements ItemSource, RangeCopy {
  isKnown = false;
  problem: string | undefined;
  readonly #worker: Worker;
  readonly #settings: ItemSettings<unknown>;
  readonly #start: Start;
  readonly #onChange: (id: string) => void;
  readonly #reload: () => void;
  #items: OldestKeys;
  /** The snapshot that is arriving. It replaces `#items` when it is complete. */
  #snapshot: OldestKeys;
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
    this.#items = new OldestKeys(settings);
    this.#snapshot = new OldestKeys(settings);
    this.#reload = worker.keepCurrent({ prefix: settings.prefix }, this, onBatch);
  }

  /** By item ID. */
  get keys(): ReadonlyMap<string, KeyValue> {
    return this.#items.keys;
  }

  has(id: string): boolean {
    return this.keys.has(id);
  }

  /** The digest is short, because the value may contain a secret. */
  versionOf(id: string): string | undefined {
    const kv = this.keys.get(id);
    return kv && `${kv.createRevision}-${createHash('sha256').update(kv.value).digest().toString('hex', 0, 4)}`;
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
        this.#snapshot = new OldestKeys(this.#settings);
        return;
      case 'initial':
        for (const kv of batch.entries) this.#snapshot.put(this.#idOf(kv.keyBytes), kv);
        return;
      case 'synced':
        this.#adoptSnapshot();
        break;
      case 'events':
        for (const event of batch.events) {
          if (event.kind === 'put') this.#put(event.kv);
          else this.#delete(this.#idOf(event.keyBytes));
        }
    }
    this.#reportExcess();
    if (this.#items.isOutdated) this.#reloadLater();
  }

  #idOf(key: Uint8Array): string {
    return itemId(key.subarray(this.#settings.prefixBytes));
  }

  #adoptSnapshot(): void {
    const before = this.keys;
    this.#items = this.#snapshot;
    for (const [id, kv] of this.keys) if (!isSameItem(before.get(id), kv)) this.#onChange(id);
    for (const id of before.keys()) if (!this.has(id)) this.#onChange(id);
    this.isKnown = true;
  }

  #put(kv: KeyValue): void {
    const id = this.#idOf(kv.keyBytes);
    const before = this.keys.get(id);
    for (const forgotten of this.#items.put(id, kv)) this.#onChange(forgotten);
    if (this.has(id) && !isSameItem(before, kv)) this.#onChange(id);
  }

  #delete(id: string): void {
    if (this.#items.delete(id)) this.#onChange(id);
  }

  #reportExcess(): void {
    const { deps, name } = this.#worker;
    const { excess } = this.#items;
    if (excess === undefined) this.problem = undefined;
    else if (this.problem === undefined) {
      this.problem = tooLargeText(this.#settings, excess.count, excess.bytes);
      deps.logger.error(`${name} starts no further items: ${this.problem}`);
    }
  }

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

function isSameItem(before: KeyValue | undefined, kv: KeyValue): boolean {
  return before?.createRevision === kv.createRevision && Buffer.compare(before.value, kv.value) === 0;
}
