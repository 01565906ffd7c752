import { checkMethod, wrongType } from '../core/argument-types.ts';
import type { LeaseId, Revision } from '../core/ids.ts';
import { CALL_OPTIONS, checkOptions, type NamesOf } from '../core/option-names.ts';
import { invalidArgument, isQuorateError, QuorateError } from '../core/quorate-error.ts';
import type { CallOptions } from '../calls/caller.ts';
import type { Bytes } from '../wire/bytes.ts';
import type { KeyValue } from '../wire/key-value.ts';
import type { DeleteResult, PutResult } from '../wire/kv-responses.ts';
import type { DeleteCause, WatchEvent } from '../wire/watch-wire.ts';
import { closableIterator } from './closable-iterator.ts';
import type { Kv, LeaseOptions, ListOptions, ReadOptions, ScanOptions, UpdateResult } from './kv.ts';
import type { StandardSchema } from './standard-schema.ts';
import type { PutOptions } from './txn.ts';
import { type Codec, orInvalid, TypedValues } from './typed-values.ts';
import { type OpenWatch, type Watch, WATCH_OPTIONS, type WatchBatch, type WatchOptions } from './watch.ts';

/** Converts between a typed key and the text that follows the prefix of a keyspace. */
export interface KeyCodec<Key> {
  encode(key: Key): string;
  /** May throw for a malformed key, which the keyspace reports as INVALID_VALUE. */
  decode(text: string): Key;
}

/** Options of `client.keyspace`. */
export interface KeyspaceOptions<Input, Output, Key> {
  /** The schema of the values, from zod, valibot or another Standard Schema library. */
  readonly value: StandardSchema<Input, Output>;
  /** Encodes and decodes typed keys. Default: keys are strings. */
  readonly key?: KeyCodec<Key>;
  /** Serializes the values. Default: JSON. */
  readonly codec?: Codec;
}

/** A decoded key with its validated value. */
export interface Entry<Key, Value> {
  readonly key: Key;
  readonly value: Value;
  /** The revision that created the key. */
  readonly createRevision: Revision;
  /** The revision that last wrote the key. */
  readonly modRevision: Revision;
  /** The number of writes since the key was created. */
  readonly version: number;
  /** The lease that the key is attached to, if any. */
  readonly lease: LeaseId | undefined;
}

/** The result of {@link Keyspace.list}, read at `revision`. */
export interface EntryList<Key, Value> {
  readonly entries: readonly Entry<Key, Value>[];
  /** True if `limit` cut the list short. */
  readonly more: boolean;
  /** The number of keys in the keyspace, regardless of `limit`. */
  readonly count: number;
  readonly revision: Revision;
}

/** Makes a keyspace read return invalid entries separately, instead of rejecting with INVALID_VALUE. */
export interface Reporting {
  readonly invalid: 'report';
}

/** Selects the overloads of `Keyspace.list` that return no values. */
export interface KeysOnly {
  readonly keysOnly: true;
}

/** A stored entry whose key cannot be decoded, or whose value fails decoding or schema validation. */
export interface InvalidEntry {
  readonly kv: KeyValue;
  /** The INVALID_VALUE error that describes the problem. */
  readonly error: QuorateError;
}

/** The result of {@link Keyspace.list} with `invalid: 'report'`: valid and invalid entries in separate lists. */
export interface EntryReport<Key, Value> extends EntryList<Key, Value> {
  readonly invalid: readonly InvalidEntry[];
}

/** An item of {@link Keyspace.scan} with `invalid: 'report'`. */
export type ScannedEntry<Key, Value> =
  { readonly kind: 'entry'; readonly entry: Entry<Key, Value> } | ({ readonly kind: 'invalid' } & InvalidEntry);

/** The precondition of {@link Keyspace.compareAndSwap}: the key is absent, or was last modified at this revision. */
export type EntryExpected = 'absent' | { readonly modRevision: Revision };

/** The result of {@link Keyspace.compareAndSwap}. On failure, `current` is the stored entry, or null if absent. */
export type EntrySwapResult<Key, Value> =
  | { readonly ok: true; readonly revision: Revision }
  | { readonly ok: false; readonly revision: Revision; readonly current: Entry<Key, Value> | null };

/** A change to one key of a keyspace, decoded and validated. */
export type EntryEvent<Key, Value> =
  | { readonly kind: 'put'; readonly entry: Entry<Key, Value>; readonly prev?: Entry<Key, Value> }
  | { readonly kind: 'delete'; readonly key: Key; readonly revision: Revision; readonly cause?: DeleteCause }
  /** The key or value of the event failed decoding or schema validation. */
  | { readonly kind: 'invalid'; readonly event: WatchEvent; readonly error: QuorateError };

/** An item of {@link Keyspace.watch}. The kinds mean the same as in {@link WatchBatch}. */
export type EntryBatch<Key, Value> =
  | { readonly kind: 'initial'; readonly entries: readonly Entry<Key, Value>[]; readonly revision: Revision }
  | { readonly kind: 'synced' | 'resync'; readonly revision: Revision }
  | { readonly kind: 'events'; readonly events: readonly EntryEvent<Key, Value>[]; readonly revision: Revision };

/** An {@link EntryBatch} whose `initial` batches also list the invalid entries. */
export type ReportingBatch<Key, Value> =
  | Exclude<EntryBatch<Key, Value>, { readonly kind: 'initial' }>
  | ({ readonly kind: 'initial' } & Omit<EntryReport<Key, Value>, 'more' | 'count'>);

const READ_OPTIONS = { consistency: true, revision: true, invalid: true, ...CALL_OPTIONS } as const;
const LIST_OPTIONS: NamesOf<ListOptions & Reporting> = { limit: true, keysOnly: true, sort: true, ...READ_OPTIONS };
const SCAN_OPTIONS: NamesOf<ScanOptions & Reporting> = { pageSize: true, keysOnly: true, ...READ_OPTIONS };

const text: KeyCodec<string> = { encode: (key) => key, decode: (key) => key };

/**
 * The keys under a prefix, with values that a schema validates on every read and write. See `client.keyspace`.
 *
 * @example
 * ```ts
 * const users = client.keyspace('users/', { value: z.object({ name: z.string() }) });
 * await users.put('17', { name: 'Ada' });
 * const name = (await users.get('17'))?.value.name;
 * ```
 */
export class Keyspace<Input, Output, Key> {
  readonly #kv: Kv;
  readonly #watch: OpenWatch;
  readonly #prefix: string;
  readonly #values: TypedValues<Input, Output>;
  readonly #keys: KeyCodec<Key>;

  /** @internal */
  constructor(kv: Kv, watch: OpenWatch, prefix: string, options: KeyspaceOptions<Input, Output, Key>) {
    const { value, key, codec } = options;
    this.#kv = kv;
    this.#watch = watch;
    this.#prefix = prefix;
    this.#values = new TypedValues(value, codec);
    // Without a key codec, the type parameter `Key` defaults to string.
    this.#keys = key ?? (text as unknown as KeyCodec<Key>);
  }

  /** Returns the entry, or null if the key is absent. Rejects with INVALID_VALUE if the stored value is invalid. */
  async get(key: Key, options: ReadOptions = {}): Promise<Entry<Key, Output> | null> {
    const found = await this.#kv.get(this.#path(key), options);
    return found === null ? null : this.#entry(found);
  }

  /**
   * Lists the entries. With `keysOnly`, values are neither fetched nor validated, and each `value` is undefined.
   * Rejects with INVALID_VALUE if a key or value is invalid, unless `invalid` is 'report'.
   */
  list(options: ListOptions & KeysOnly & Reporting): Promise<EntryReport<Key, undefined>>;
  list(options: ListOptions & KeysOnly): Promise<EntryList<Key, undefined>>;
  list(options: ListOptions & Reporting): Promise<EntryReport<Key, Output>>;
  list(options?: ListOptions): Promise<EntryList<Key, Output>>;
  async list(options: ListOptions & Partial<Reporting> = {}): Promise<EntryList<Key, Output | undefined>> {
    checkOptions('keyspace.list', options, LIST_OPTIONS);
    checkReporting(options);
    const { invalid: _, ...listOptions } = options;
    const { entries, ...rest } = await this.#kv.list({ prefix: this.#prefix }, listOptions);
    return { ...rest, ...(await (options.keysOnly ? this.#withoutValues() : this).#entries(entries, options)) };
  }

  /** Iterates like {@link Kv.scan}. Throws INVALID_VALUE at the first invalid entry, unless `invalid` is 'report'. */
  scan(options: Omit<ScanOptions, 'keysOnly'> & Reporting): AsyncGenerator<ScannedEntry<Key, Output>, void, undefined>;
  scan(options?: Omit<ScanOptions, 'keysOnly'>): AsyncGenerator<Entry<Key, Output>, void, undefined>;
  async *scan(
    options: Omit<ScanOptions, 'keysOnly'> & Partial<Reporting> = {},
  ): AsyncGenerator<ScannedEntry<Key, Output> | Entry<Key, Output>, void, undefined> {
    checkOptions('keyspace.scan', options, SCAN_OPTIONS);
    checkReporting(options);
    const { invalid, ...scanOptions } = options;
    if ((options as ScanOptions).keysOnly) {
      throw invalidArgument('keyspace.scan does not support keysOnly: use keyspace.list or kv.scan');
    }
    for await (const kv of this.#kv.scan({ prefix: this.#prefix }, scanOptions)) {
      yield invalid === 'report' ? await this.#scanned(kv) : await this.#entry(kv);
    }
  }

  /** Writes a value. Rejects with INVALID_VALUE, without sending anything, if it is invalid or could not be read back. */
  async put(key: Key, value: Input, options: Omit<PutOptions, 'prevKv'> & CallOptions = {}): Promise<PutResult> {
    return this.#kv.put(this.#path(key), await this.#values.encode(value), options);
  }

  /** Deletes a key. A missing key is not an error. */
  async delete(key: Key, options: CallOptions = {}): Promise<DeleteResult> {
    return this.#kv.delete(this.#path(key), options);
  }

  /**
   * Writes `next` only if the key matches `expected`; otherwise returns the current entry. Rejects with INVALID_VALUE
   * if `next` is invalid, or if the key does not match and its stored value is invalid.
   */
  async compareAndSwap(
    key: Key,
    expected: EntryExpected,
    next: Input,
    options: LeaseOptions & CallOptions = {},
  ): Promise<EntrySwapResult<Key, Output>> {
    const result = await this.#kv.compareAndSwap(this.#path(key), expected, await this.#values.encode(next), options);
    if (result.ok) return result;
    const { revision, current } = result;
    return { ok: false, revision, current: current === null ? null : await this.#entry(current) };
  }

  /** Like {@link Kv.update}, with validated values: calls `change` again after another client's conflicting write. */
  async update(
    key: Key,
    change: (current: Entry<Key, Output> | null) => Input | undefined | Promise<Input | undefined>,
    options: LeaseOptions & CallOptions = {},
  ): Promise<UpdateResult<Input>> {
    if (typeof change !== 'function')
      throw wrongType('keyspace.update needs a function that returns the new value', change);
    let next: Input | undefined;
    const changeBytes = async (current: KeyValue | null): Promise<Bytes | undefined> => {
      next = await change(current === null ? null : await this.#entry(current));
      return next === undefined ? undefined : this.#values.encode(next);
    };
    const result = await this.#kv.update(this.#path(key), changeBytes, options);
    return { ...result, value: next };
  }

  /**
   * Watches the keyspace. Throws INVALID_VALUE if the initial state has an invalid entry, unless `invalid` is 'report'.
   * A later invalid write never ends the watch: it arrives as an event of kind `invalid`.
   */
  watch(options: WatchOptions & Reporting): AsyncIterableIterator<ReportingBatch<Key, Output>>;
  watch(options?: WatchOptions): AsyncIterableIterator<EntryBatch<Key, Output>>;
  watch(options: WatchOptions & Partial<Reporting> = {}): AsyncIterableIterator<EntryBatch<Key, Output>> {
    checkOptions('keyspace.watch', options, { ...WATCH_OPTIONS, invalid: true });
    checkReporting(options);
    const watch = this.#watch({ prefix: this.#prefix }, options);
    return closableIterator(this.#batches(watch, options), () => watch.close());
  }

  async *#batches(
    watch: Watch,
    reporting: Partial<Reporting>,
  ): AsyncGenerator<EntryBatch<Key, Output>, void, undefined> {
    for await (const batch of watch) yield await this.#batch(batch, reporting);
  }

  async #batch(batch: WatchBatch, reporting: Partial<Reporting>): Promise<EntryBatch<Key, Output>> {
    const { revision } = batch;
    switch (batch.kind) {
      case 'initial':
        return { kind: 'initial', ...(await this.#entries(batch.entries, reporting)), revision };
      case 'synced':
      case 'resync':
        return { kind: batch.kind, revision };
      case 'events': {
        const events = await Promise.all(batch.events.map((event) => this.#event(event)));
        return { kind: 'events', events, revision };
      }
    }
  }

  async #event(event: WatchEvent): Promise<EntryEvent<Key, Output>> {
    try {
      if (event.kind === 'delete') {
        const { kind, revision, cause } = event;
        return { kind, key: this.#key(event.key), revision, ...(cause === undefined ? {} : { cause }) };
      }
      const entry = await this.#entry(event.kv);
      const prev = event.prev === undefined ? undefined : await this.#scanned(event.prev);
      // An invalid previous value is omitted, because it must not hide the valid value that replaces it.
      return prev?.kind === 'entry' ? { kind: 'put', entry, prev: prev.entry } : { kind: 'put', entry };
    } catch (error) {
      if (error instanceof QuorateError) return { kind: 'invalid', event, error };
      throw error;
    }
  }

  /** Returns a view of this keyspace that decodes the keys and reads every value as undefined. */
  #withoutValues(): Keyspace<Input, undefined, Key> {
    const value = { '~standard': { version: 1, vendor: 'quorate', validate: () => ({ value: undefined }) } } as const;
    const codec = { encode: () => '', decode: () => undefined };
    return new Keyspace<Input, undefined, Key>(this.#kv, this.#watch, this.#prefix, { value, codec, key: this.#keys });
  }

  #path(key: Key): string {
    checkMethod('the option key of a keyspace must be { encode, decode }', this.#keys, 'encode');
    const encoded = this.#keys.encode(key);
    if (typeof encoded !== 'string')
      throw invalidArgument(`a key of a keyspace must be encoded as a string, not ${typeof encoded}`);
    return `${this.#prefix}${encoded}`;
  }

  #key(path: string): Key {
    return orInvalid(`cannot decode the key ${path}`, () => this.#keys.decode(path.slice(this.#prefix.length)));
  }

  async #entries(
    kvs: readonly KeyValue[],
    { invalid: mode }: Partial<Reporting>,
  ): Promise<{ readonly entries: readonly Entry<Key, Output>[]; readonly invalid?: readonly InvalidEntry[] }> {
    if (mode !== 'report') return { entries: await Promise.all(kvs.map((kv) => this.#entry(kv))) };
    const entries: Entry<Key, Output>[] = [];
    const invalid: InvalidEntry[] = [];
    for (const scanned of await Promise.all(kvs.map((kv) => this.#scanned(kv)))) {
      if (scanned.kind === 'entry') entries.push(scanned.entry);
      else invalid.push({ kv: scanned.kv, error: scanned.error });
    }
    return { entries, invalid };
  }

  async #scanned(kv: KeyValue): Promise<ScannedEntry<Key, Output>> {
    try {
      return { kind: 'entry', entry: await this.#entry(kv) };
    } catch (error) {
      if (isQuorateError(error, 'INVALID_VALUE')) return { kind: 'invalid', kv, error };
      throw error;
    }
  }

  async #entry(kv: KeyValue): Promise<Entry<Key, Output>> {
    const { createRevision, modRevision, version, lease } = kv;
    const key = this.#key(kv.key);
    const value = await this.#values.decode(kv.value, kv.key);
    return { key, value, createRevision, modRevision, version, lease };
  }
}

function checkReporting({ invalid }: { readonly invalid?: unknown }): void {
  if (invalid === undefined || invalid === 'report') return;
  throw invalidArgument(`the option invalid must be "report", not ${JSON.stringify(invalid)}`);
}
