import { isUtf8 } from 'node:buffer';
import type { StandardSchema } from '../../api/standard-schema.ts';
import { checkSchema, type Codec, TypedValues } from '../../api/typed-values.ts';
import type { WatchBatch } from '../../api/watch.ts';
import type { CallOptions } from '../../calls/caller.ts';
import { timeLeft, withLinkedSignal, withTimeout } from '../../calls/waiting.ts';
import { checkCapacity } from '../../core/capacity.ts';
import { describeWaits } from '../../calls/timeout-errors.ts';
import type { Revision } from '../../core/ids.ts';
import { checkInteger } from '../../core/numbers.ts';
import { CALL_OPTIONS, checkOptions, type NamesOf } from '../../core/option-names.ts';
import { invalidArgument, isQuorateError, QuorateError } from '../../core/quorate-error.ts';
import { isDueThisMinute } from '../../lib/logger.ts';
import { bufferFrom } from '../../wire/bytes.ts';
import type { KeyValue } from '../../wire/key-value.ts';
import type { WatchEvent } from '../../wire/watch-wire.ts';
import type { RecipeDeps } from '../runtime/recipe-deps.ts';
import { LiveView } from './live-view.ts';

/** Options of `client.mirror`. `timeout` (default: none) and `signal` apply to the first load. */
export interface MirrorOptions<Value> extends CallOptions {
  /** The schema of the values, from zod, valibot or another Standard Schema library. */
  readonly value: StandardSchema<unknown, Value>;
  /** Decodes the values. Default: JSON. */
  readonly codec?: Codec;
  /** The most keys to hold. Beyond it, the mirror ends with MIRROR_TOO_LARGE. Default: 100,000. */
  readonly maxKeys?: number;
  /** The most bytes of stored keys and values to hold, with the same effect. Default: 64 MiB. */
  readonly maxBytes?: number;
}

/** A change of a {@link Mirror}. `key` is relative to the prefix, and `previous` is the value that the mirror had. */
export type MirrorChange<Value> = { readonly key: string; readonly previous: Value | undefined } & (
  | { readonly kind: 'put'; readonly value: Value }
  | { readonly kind: 'delete' }
  /** The key now holds an invalid value, and is absent from the mirror until a valid one is written. */
  | { readonly kind: 'invalid'; readonly error: QuorateError }
);

/** A stored key, valid or not. */
type Item<Value> = { readonly bytes: number; readonly modRevision: Revision } & (
  | { readonly value: Value; readonly error?: undefined }
  | { readonly error: QuorateError }
);

/** The new state of some keys. Undefined stands for a deletion. */
type Updates<Value> = Map<string, Item<Value> | undefined>;

const MIRROR_OPTIONS: NamesOf<MirrorOptions<unknown>> = {
  value: true,
  codec: true,
  maxKeys: true,
  maxBytes: true,
  ...CALL_OPTIONS,
};
export const MIRROR_LIMITS = { maxKeys: 100_000, maxBytes: 67_108_864 } as const;
/** How long `waitFor` waits for events before it reads the cluster. The wait doubles up to the maximum. */
const PROBE_MS = 50;
const PROBE_MS_MAX = 1_000;
/** The most invalid values that a mirror logs per minute. One change of the schema can invalidate all keys. */
const WARNINGS_MAX = 5;
const NEWEST = { limit: 1, keysOnly: true, sort: { by: 'modRevision', order: 'descending' } } as const;

/**
 * A local, read-only map of the valid values under a prefix. It always equals the store at `revision`.
 *
 * @example
 * ```ts
 * await using flags = await client.mirror('flags/', { value: z.boolean() });
 * if (flags.get('dark-mode') === true) console.log('dark');
 * ```
 */
export class Mirror<Value> extends LiveView<MirrorChange<Value>> implements Iterable<[string, Value]> {
  static {
    describeWaits(this, 'mirror', { waitFor: 1 }, (self) => self.#deps);
  }

  readonly #deps: RecipeDeps;
  readonly #prefix: string;
  readonly #codec: TypedValues<unknown, Value>;
  readonly #limits: { readonly maxKeys: number; readonly maxBytes: number };
  readonly #items = new Map<string, Item<Value>>();
  readonly #values = new Map<string, Value>();
  readonly #invalid = new Map<string, QuorateError>();
  #bytes = 0;
  /** The part of a snapshot that has arrived. It replaces the contents when it is complete. */
  #snapshot: { readonly items: Updates<Value>; bytes: number } = { items: new Map(), bytes: 0 };
  #isProbing = false;
  #warningsLeft = 0;
  /** Wakes each pending `waitFor`. */
  readonly #waiters = new Set<() => void>();

  /** @internal */
  constructor(deps: RecipeDeps, prefix: string, options: MirrorOptions<Value>) {
    if (typeof prefix !== 'string') throw invalidArgument('the prefix of a mirror must be a string');
    checkOptions('client.mirror', options, MIRROR_OPTIONS);
    checkSchema('value', options?.value);
    const { value, codec, maxKeys = MIRROR_LIMITS.maxKeys, maxBytes = MIRROR_LIMITS.maxBytes } = options;
    checkInteger('maxKeys', maxKeys, 1);
    checkInteger('maxBytes', maxBytes, 1);
    super(deps, { prefix }, `the mirror of ${JSON.stringify(prefix)}`);
    this.#deps = deps;
    this.#prefix = prefix;
    this.#codec = new TypedValues(value, codec);
    this.#limits = { maxKeys, maxBytes };
  }

  /** The number of valid values. */
  get size(): number {
    return this.#values.size;
  }

  /** The keys that are absent from the mirror because their values are invalid, each with its INVALID_VALUE error. */
  get invalid(): ReadonlyMap<string, QuorateError> {
    return this.#invalid;
  }

  /** Returns the value of a key, which is relative to the prefix. */
  get(key: string): Value | undefined {
    return this.#values.get(key);
  }

  has(key: string): boolean {
    return this.#values.has(key);
  }

  keys(): IterableIterator<string> {
    return this.#values.keys();
  }

  values(): IterableIterator<Value> {
    return this.#values.values();
  }

  /** Iterates over the keys and values, in no particular order. */
  [Symbol.iterator](): IterableIterator<[string, Value]> {
    return this.#values.entries();
  }

  /**
   * Resolves once the mirror has reached `revision`, such as that of a write that the caller wants to read. There is no
   * default timeout. Rejects with the reason of `signal` if the mirror ends first, and with TOO_MANY_WAITING beyond
   * 65,536 pending calls.
   */
  async waitFor(revision: number, options: CallOptions = {}): Promise<void> {
    checkOptions('mirror.waitFor', options, CALL_OPTIONS);
    checkInteger('revision', revision, 0);
    if (this.revision < revision) checkCapacity('pending waitFor calls per mirror', this.#waiters.size);
    const { clock } = this.#deps;
    try {
      await withLinkedSignal([options.signal, this.signal], async (signal) => {
        const left = timeLeft(clock, { signal, timeout: options.timeout });
        for (let waitMs = PROBE_MS; this.revision < revision; waitMs = Math.min(2 * waitMs, PROBE_MS_MAX)) {
          const timeout = Math.min(waitMs, left().timeout ?? Infinity);
          const { promise, resolve } = Promise.withResolvers<void>();
          this.#waiters.add(resolve);
          try {
            await withTimeout(clock, { signal, timeout }, promise);
          } catch (error) {
            if (timeout < waitMs || signal.aborted) throw error;
            void this.#probe();
          } finally {
            this.#waiters.delete(resolve);
          }
        }
      });
    } catch (error) {
      throw this.signal.aborted ? this.signal.reason : error;
    }
  }

  /** Advances `revision` if the prefix has not changed: it has as many keys as the mirror, and none of them is newer. */
  async #probe(): Promise<void> {
    if (this.#isProbing) return;
    this.#isProbing = true;
    // After a failure, a caller that still waits starts another probe.
    const newest = await this.#deps.kv
      .list({ prefix: this.#prefix }, { ...NEWEST, signal: this.signal })
      .catch(() => undefined);
    this.#isProbing = false;
    if (newest === undefined) return;
    const { entries, count, revision } = newest;
    const isUnchanged = count === this.#items.size && (entries[0]?.modRevision ?? 0) <= this.revision;
    if (isUnchanged && revision > this.revision && !this.stale) this.#apply(new Map(), revision);
  }

  /** @internal */
  protected async take(batch: WatchBatch): Promise<void> {
    if (batch.kind === 'events') return this.#takeEvents(batch.events, batch.revision);
    const snapshot = this.#snapshot;
    if (batch.kind === 'initial') {
      for (const kv of batch.entries) {
        const item = await this.#itemOf(kv);
        snapshot.items.set(this.#keyOf(kv.keyBytes), item);
        snapshot.bytes += item.bytes;
      }
      return this.#checkSize(snapshot.items.size, snapshot.bytes);
    }
    this.#snapshot = { items: new Map(), bytes: 0 };
    if (batch.kind === 'resync') return;
    for (const key of this.#items.keys()) if (!snapshot.items.has(key)) snapshot.items.set(key, undefined);
    this.#apply(snapshot.items, batch.revision);
  }

  async #takeEvents(events: readonly WatchEvent[], revision: Revision): Promise<void> {
    const items = await Promise.all(
      events.map(async (event) => (event.kind === 'put' ? this.#itemOf(event.kv) : undefined)),
    );
    const updates: Updates<Value> = new Map();
    for (const [at, event] of events.entries()) {
      const { keyBytes, modRevision } = event.kind === 'put' ? event.kv : { ...event, modRevision: event.revision };
      // A probe may have passed some events, having found that they cancel each other out.
      if (modRevision > this.revision) updates.set(this.#keyOf(keyBytes), items[at]);
    }
    if (revision > this.revision) this.#apply(updates, revision);
  }

  /** Changes the contents in one synchronous step, so that no reader sees a part of a revision. */
  #apply(updates: Updates<Value>, revision: Revision): void {
    let count = this.#items.size;
    let bytes = this.#bytes;
    for (const [key, item] of updates) {
      const before = this.#items.get(key);
      count += Number(item !== undefined) - Number(before !== undefined);
      bytes += (item?.bytes ?? 0) - (before?.bytes ?? 0);
    }
    this.#checkSize(count, bytes);
    this.#bytes = bytes;
    this.publish(
      revision,
      [...updates].flatMap(([key, item]) => this.#set(key, item) ?? []),
    );
    for (const wake of this.#waiters) wake();
  }

  /** Returns the change to report, if any. A snapshot also contains the keys that have not changed. */
  #set(key: string, item: Item<Value> | undefined): MirrorChange<Value> | undefined {
    const isReported = item?.modRevision !== this.#items.get(key)?.modRevision;
    const previous = this.#values.get(key);
    for (const map of [this.#items, this.#values, this.#invalid]) map.delete(key);
    if (item === undefined) return isReported ? { kind: 'delete', key, previous } : undefined;
    this.#items.set(key, item);
    if (item.error !== undefined) {
      this.#invalid.set(key, item.error);
      if (isReported) this.#warnOfInvalid(item.error);
      return isReported ? { kind: 'invalid', key, previous, error: item.error } : undefined;
    }
    this.#values.set(key, item.value);
    return isReported ? { kind: 'put', key, previous, value: item.value } : undefined;
  }

  #warnOfInvalid({ detail }: QuorateError): void {
    const { clock, logger } = this.#deps;
    if (isDueThisMinute(this, clock.now(), 'invalid')) this.#warningsLeft = WARNINGS_MAX;
    if (this.#warningsLeft === 0) return;
    this.#warningsLeft -= 1;
    const end = this.#warningsLeft === 0 ? '. For the rest of this minute, only mirror.invalid lists such keys' : '';
    logger.warn(`the mirror of ${JSON.stringify(this.#prefix)} omits a key with an invalid value: ${detail}${end}`);
  }

  async #itemOf({ key, keyBytes, value, modRevision }: KeyValue): Promise<Item<Value>> {
    const stored = { bytes: keyBytes.length + value.length, modRevision };
    try {
      if (!isUtf8(keyBytes)) throw new QuorateError('INVALID_VALUE', { detail: `the key ${key} is not valid UTF-8` });
      return { ...stored, value: await this.#codec.decode(value, key) };
    } catch (error) {
      if (!isQuorateError(error, 'INVALID_VALUE')) throw error;
      return { ...stored, error };
    }
  }

  /** Returns the key without the prefix. A key that is not UTF-8 gets a text that no valid key has. */
  #keyOf(keyBytes: Uint8Array): string {
    const bytes = bufferFrom(keyBytes);
    return isUtf8(bytes) ? bytes.toString().slice(this.#prefix.length) : `\ud800${bytes.toString('hex')}`;
  }

  #checkSize(count: number, bytes: number): void {
    const { maxKeys, maxBytes } = this.#limits;
    if (count <= maxKeys && bytes <= maxBytes) return;
    const detail = `${JSON.stringify(this.#prefix)} has at least ${count} keys and ${bytes} bytes: maxKeys is ${maxKeys}, and maxBytes is ${maxBytes}`;
    throw new QuorateError('MIRROR_TOO_LARGE', { detail });
  }
}
