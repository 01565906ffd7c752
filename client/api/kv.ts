import { checkObject, wrongType } from '../core/argument-types.ts';
import type { Revision } from '../core/ids.ts';
import { describeTimeout, describeTimeouts, runCallback } from '../calls/timeout-errors.ts';
import { checkInteger } from '../core/numbers.ts';
import { CALL_OPTIONS, checkOptions, type NamesOf } from '../core/option-names.ts';
import type { PlainOptions } from '../core/plain-options.ts';
import { invalidArgument, isQuorateError, QuorateError } from '../core/quorate-error.ts';
import type { Caller, CallOptions } from '../calls/caller.ts';
import { KeyedQueue } from '../calls/keyed-queue.ts';
import type { RangeChunk } from '../calls/stream/range-stream.ts';
import { pauseAfterConflict, timeLeft, withTimeout } from '../calls/waiting.ts';
import type { Clock } from '../lib/clock.ts';
import type { Random } from '../lib/random.ts';
import { type Bytes, bufferFrom } from '../wire/bytes.ts';
import { isSingleKey, type KeyRange, rangeAfter } from '../wire/key-range.ts';
import type { KeyValue } from '../wire/key-value.ts';
import type { CompactResult, DeleteResult, PutResult, RangeResult } from '../wire/kv-responses.ts';
import type { Sort } from '../wire/kv-requests.ts';
import type { Consistency, Request } from '../wire/request.ts';
import type { AddResult, AppendResult } from '../wire/txn-wire.ts';
import { checkKey, type Requests } from './requests.ts';
import { CallContext } from './call-context.ts';
import { addWithinBounds } from './decimal.ts';
import type { TxnDeps } from './send-txn.ts';
import {
  ADD_OPTIONS,
  addition,
  type AddOptions,
  append,
  APPEND_OPTIONS,
  type AppendOptions,
  cmp,
  type Condition,
  get,
  Op,
  putFields,
  type PutOptions,
  ttlOf,
  Txn,
} from './txn.ts';

/** Options of a key-value read. */
export interface ReadOptions extends CallOptions {
  /** How up to date the result must be. Default: 'linearizable'. */
  readonly consistency?: Consistency;
  /** Reads at this past revision. Short for `consistency: { revision }`; overrides a named consistency level. */
  readonly revision?: Revision;
}

/** Options of {@link Kv.list}. */
export interface ListOptions extends ReadOptions {
  /** The maximum number of keys to return. Default: no limit. */
  readonly limit?: number;
  /** Returns the keys with empty values. Default: false. */
  readonly keysOnly?: boolean;
  /** The order of the entries. Default: ascending by key. */
  readonly sort?: Sort;
}

/** Options of {@link Kv.scan}. */
export interface ScanOptions extends ReadOptions {
  /** The number of keys to fetch per request. Default: 1,000, and a large range is streamed if the member supports it. */
  readonly pageSize?: number;
  /** Returns the keys with empty values. Default: false. */
  readonly keysOnly?: boolean;
}

/** Selects the lease of a written key: attach it to `lease`, give it a `ttl`, or keep its current lease. */
export type LeaseOptions = Pick<PutOptions, 'lease' | 'ttl' | 'keepLease'> & PlainOptions;

/** The precondition of {@link Kv.compareAndSwap}: the key is absent, has this `modRevision`, or has this value. */
export type Expected = 'absent' | { readonly modRevision: Revision } | { readonly value: Bytes };

/** The result of {@link Kv.compareAndSwap}. `ok` is true if the key was written. */
export type SwapResult =
  | { readonly ok: true; readonly revision: Revision }
  /** The precondition failed. `current` is the stored entry, or null if the key does not exist. */
  | { readonly ok: false; readonly current: KeyValue | null; readonly revision: Revision };

/** The result of {@link Kv.update}. */
export interface UpdateResult<Value = Bytes> {
  /** The revision of the write, or of the read if nothing was written. */
  readonly revision: Revision;
  /** False if `change` returned undefined. */
  readonly isWritten: boolean;
  /** The value that was written, as `change` returned it. Undefined if nothing was written. */
  readonly value: Value | undefined;
}

interface Update {
  readonly key: Bytes;
  readonly change: Parameters<Kv['update']>[1];
  /** The lease options for a key that exists, and for one that does not. */
  readonly existing: LeaseOptions;
  readonly created: LeaseOptions;
}

export const READ_OPTIONS: NamesOf<ReadOptions> = { consistency: true, revision: true, ...CALL_OPTIONS };
const LIST_OPTIONS: NamesOf<ListOptions> = { limit: true, keysOnly: true, sort: true, ...READ_OPTIONS };
const SCAN_OPTIONS: NamesOf<ScanOptions> = { pageSize: true, keysOnly: true, ...READ_OPTIONS };
const DELETE_OPTIONS: NamesOf<{ readonly prevKv?: boolean } & CallOptions> = { prevKv: true, ...CALL_OPTIONS };
const SWAP_OPTIONS: NamesOf<LeaseOptions & CallOptions> = { lease: true, ttl: true, keepLease: true, ...CALL_OPTIONS };
const PUT_OPTIONS: NamesOf<PutOptions & CallOptions> = { prevKv: true, ...SWAP_OPTIONS };
const KV_ADD_OPTIONS: NamesOf<AddOptions & CallOptions> = { ...ADD_OPTIONS, ...CALL_OPTIONS };
const COMPACT_OPTIONS = { physical: true, ...CALL_OPTIONS } as const;
const PAGE_SIZE = 1_000;
/** `scan` streams a range with more keys than this. For each page, a member counts all remaining keys of the range. */
const PAGED_KEYS_MAX = 10_000;
/** The maximum number of queued `update` calls per client. It equals the client's limit of pending calls. */
const UPDATES_WAITING_MAX = 65_536;
/** Marks the callbacks that run in their turn. An `update` inside one skips the per-key queue, where it could deadlock. */
export const changing: CallContext<unknown> = new CallContext();

interface KvDeps extends TxnDeps {
  readonly clock: Clock;
  readonly random: Random;
  readonly streamRange: (request: Uint8Array, options: CallOptions) => AsyncIterable<RangeChunk>;
}

/** Reads and writes keys. Reads at a past revision reject with COMPACTED or FUTURE_REVISION if it is unavailable. */
export class Kv {
  static {
    describeTimeouts(
      this,
      'kv',
      { get: 1, list: 1, count: 1, put: 2, add: 2, append: 2, delete: 1, compareAndSwap: 3, update: 2, compact: 1 },
      (self) => self.#deps,
    );
  }

  readonly #caller: Caller;
  readonly #requests: Requests;
  readonly #deps: KvDeps;
  readonly #updates: KeyedQueue;

  /** @internal */
  constructor(deps: KvDeps) {
    this.#caller = deps.caller;
    this.#requests = deps.requests;
    this.#deps = deps;
    this.#updates = new KeyedQueue(deps.clock, UPDATES_WAITING_MAX);
  }

  /** Returns the entry of a key, or null if the key does not exist. */
  get(key: Bytes, options: ReadOptions = {}): Promise<KeyValue | null> {
    return this.#call(() => {
      checkOptions('client.kv.get', options, READ_OPTIONS);
      return this.#requests.get(key, consistencyOf(options));
    }, options);
  }

  /**
   * Returns the entries of a range, all read at one revision. Rejects with RESPONSE_TOO_LARGE if they exceed the
   * member's response limit: use `limit` or {@link Kv.scan}.
   */
  list(range: KeyRange, options: ListOptions = {}): Promise<RangeResult> {
    return this.#call(() => {
      checkOptions('client.kv.list', options, LIST_OPTIONS);
      return this.#requests.range(range, consistencyOf(options), options);
    }, options);
  }

  /** Returns the number of keys in a range. */
  async count(range: KeyRange, options: ReadOptions = {}): Promise<number> {
    checkOptions('client.kv.count', options, READ_OPTIONS);
    const request = this.#requests.range(range, consistencyOf(options), { countOnly: true });
    return (await this.#caller.call(request, options)).count;
  }

  /**
   * Iterates over a range in key order, fetching one page at a time. All pages are read at the revision of the first.
   * Throws COMPACTED if that revision is compacted during the scan. The page size shrinks when a response is too large.
   *
   * @example
   * ```ts
   * for await (const kv of client.kv.scan({ prefix: 'jobs/' })) console.log(kv.key, kv.text());
   * ```
   */
  async *scan(range: KeyRange, options: ScanOptions = {}): AsyncGenerator<KeyValue, void, undefined> {
    checkOptions('client.kv.scan', options, SCAN_OPTIONS);
    const { pageSize = PAGE_SIZE, keysOnly = false } = options;
    const consistency = consistencyOf(options);
    checkInteger('pageSize', pageSize, 0);
    let limit = pageSize;
    const fetch = async (part: KeyRange, at: Consistency): Promise<RangeResult> => {
      for (;;) {
        try {
          return await this.#call(() => this.#requests.range(part, at, { limit, keysOnly }), options);
        } catch (error) {
          if (!isQuorateError(error, 'RESPONSE_TOO_LARGE') || limit <= 1)
            throw describeTimeout(error, 'kv.scan', options.timeout ?? this.#deps.timeoutMs, this.#deps);
          limit = Math.ceil(limit / 2);
        }
      }
    };
    let page = await fetch(range, consistency);
    const isPinned = typeof consistency === 'object' && 'revision' in consistency;
    const pinned = isPinned ? consistency : { revision: page.revision };
    let shouldStream = options.pageSize === undefined && page.count > PAGED_KEYS_MAX;
    for (;;) {
      yield* page.entries;
      let last = page.entries.at(-1);
      if (!page.more || last === undefined || isSingleKey(range)) return;
      if (shouldStream) {
        shouldStream = false;
        const { body } = this.#requests.range(rangeAfter(range, last.keyBytes), pinned, { keysOnly });
        for await (const { entries, isLast } of this.#deps.streamRange(body, options)) {
          yield* entries;
          if (isLast) return;
          last = entries.at(-1) ?? last;
        }
      }
      page = await fetch(rangeAfter(range, last.keyBytes), pinned);
    }
  }

  /**
   * Writes a key. With `ttl`, the key expires by itself. An ended `lease` causes LEASE_LOST or LEASE_NOT_FOUND.
   *
   * @example
   * ```ts
   * await client.kv.put('sessions/17', 'active', { ttl: 60_000 });
   * ```
   */
  put(key: Bytes, value: Bytes, options: PutOptions & CallOptions = {}): Promise<PutResult> {
    try {
      checkOptions('client.kv.put', options, PUT_OPTIONS);
      const ttl = ttlOf(options);
      if (ttl === undefined) return this.#caller.call(this.#requests.put(key, value, putFields(options)), options);
      const { prevKv } = options;
      return this.#deps.expiring.call(
        (leaseFor) => this.#requests.put(key, value, { lease: leaseFor(ttl), prevKv }),
        options,
      );
    } catch (error) {
      return Promise.reject(error as QuorateError);
    }
  }

  /**
   * Atomically adds `delta` to the integer that a key holds as decimal text, and returns the sum. A missing key counts
   * as 0. If the sum is beyond `min` or `max`, nothing is written and `ok` is false. On etcd, it uses compare-and-swap.
   *
   * @throws NOT_AN_INTEGER if the key holds another value, or INTEGER_OVERFLOW if the sum is not a safe integer.
   * @example
   * ```ts
   * const { ok, value } = await client.kv.add('stock', -1, { min: 0 });
   * ```
   */
  async add(key: Bytes, delta: number, options: AddOptions & CallOptions = {}): Promise<AddResult> {
    checkOptions('client.kv.add', options, KV_ADD_OPTIONS);
    const { signal, timeout = this.#deps.timeoutMs } = options;
    const left = timeLeft(this.#deps.clock, { signal, timeout });
    try {
      return await this.#runAlone(addition(key, delta, options, true), options);
    } catch (error) {
      if (!isQuorateError(error, 'UNSUPPORTED') || error.outcome !== 'notApplied') throw error;
    }
    let sum = { ok: false, value: 0 };
    const change = (current: KeyValue | null): string | undefined => {
      sum = addWithinBounds(current, delta, options);
      return sum.ok ? String(sum.value) : undefined;
    };
    const update = { key, change, existing: { keepLease: true }, created: { ttl: options.ttl } };
    const { revision } = await this.#update(update, left());
    return { ...sum, revision };
  }

  /**
   * Writes `value` under a new key that starts with `prefix` and sorts after every key appended to that prefix before.
   *
   * @throws UNSUPPORTED on etcd.
   * @example
   * ```ts
   * const { key } = await client.kv.append('events/', 'signed up'); // events/0000000000000042-000000
   * ```
   */
  async append(prefix: Bytes, value: Bytes, options: AppendOptions & CallOptions = {}): Promise<AppendResult> {
    checkOptions('client.kv.append', options, { ...APPEND_OPTIONS, ...CALL_OPTIONS });
    const { lease, ttl } = options;
    return this.#runAlone(append(prefix, value, { ttl, ...(lease !== undefined && { lease }) }), options);
  }

  async #runAlone<Result>(op: Op<Result>, { signal, timeout }: CallOptions): Promise<Result> {
    return (await new Txn(this.#deps).then(op).commit({ signal, timeout })).results[0] as Result;
  }

  /** Atomically deletes a key or a range of keys. With `prevKv`, the result includes the deleted entries. */
  delete(range: KeyRange, options: { readonly prevKv?: boolean } & CallOptions = {}): Promise<DeleteResult> {
    return this.#call(() => {
      checkOptions('client.kv.delete', options, DELETE_OPTIONS);
      return this.#requests.delete(range, options.prevKv ?? false);
    }, options);
  }

  /** Writes `next` only if the key matches `expected`. A mismatch resolves with `ok: false` and the current entry. */
  async compareAndSwap(
    key: Bytes,
    expected: Expected,
    next: Bytes,
    options: LeaseOptions & CallOptions = {},
  ): Promise<SwapResult> {
    checkOptions('client.kv.compareAndSwap', options, SWAP_OPTIONS);
    const { ok, revision, results } = await new Txn(this.#deps)
      .if(toCondition(key, expected))
      .then(new Op<PutResult>({ kind: 'put', key, value: next, options: putFields(options) }, ttlOf(options)))
      .else(get(key))
      .commit({ signal: options.signal, timeout: options.timeout });
    return ok ? { ok, revision } : { ok, revision, current: results[0] };
  }

  /**
   * Reads a key, passes it to `change` and writes the result, calling `change` again after a conflicting write.
   * `change` receives null if the key does not exist, and returns undefined to write nothing.
   *
   * One client runs its updates of a key one at a time, in call order. The timeout covers that queue, `change` and all
   * attempts; the call then rejects with DEADLINE_EXCEEDED. The key keeps its lease and its expiry, unless `lease` or
   * `ttl` is set or `keepLease` is false.
   *
   * @example
   * ```ts
   * await client.kv.update('visits', (current) => String(Number(current?.text() ?? 0) + 1));
   * ```
   */
  async update(
    key: Bytes,
    change: (current: KeyValue | null) => Bytes | undefined | Promise<Bytes | undefined>,
    options: LeaseOptions & CallOptions = {},
  ): Promise<UpdateResult> {
    checkOptions('client.kv.update', options, SWAP_OPTIONS);
    if (typeof change !== 'function') throw wrongType('kv.update needs a function that returns the new value', change);
    const { lease, keepLease = lease === undefined && ttlOf(options) === undefined } = options;
    if (keepLease && lease !== undefined) throw new QuorateError('LEASE_PROVIDED');
    // A key that does not exist, for example because its lease has expired, has no lease to keep.
    const created = { ttl: ttlOf(options), ...(lease !== undefined && { lease }) };
    return this.#update({ key, change, existing: { ...created, keepLease }, created }, options);
  }

  async #update(write: Update, { signal, timeout = this.#deps.timeoutMs }: CallOptions): Promise<UpdateResult> {
    const { key } = write;
    checkKey(key);
    const left = timeLeft(this.#deps.clock, { signal, timeout }, 1);
    const attempts = async (): Promise<UpdateResult> => {
      for (let count = 1; ; count += 1) {
        const result = await this.#attempt(write, left);
        if (result !== undefined) return result;
        await pauseAfterConflict(this.#deps, count, left());
      }
    };
    return this.inTurn(key, attempts, { signal, timeout });
  }

  /** @internal Runs `attempts` after this client's earlier updates of `key`, with which they would only conflict. */
  inTurn<Result>(key: Bytes, attempts: () => Promise<Result>, options: CallOptions): Promise<Result> {
    if (changing.active.length > 0) return attempts();
    return this.#updates.run(bufferFrom(key).toString('latin1'), attempts, options);
  }

  /** Runs one read-modify-write cycle. Returns undefined if another client wrote the key in between. */
  async #attempt(update: Update, left: () => CallOptions): Promise<UpdateResult | undefined> {
    const { key, change, existing, created } = update;
    const { entries, revision } = await this.list(key, left());
    const current = entries[0] ?? null;
    const changed = runCallback(() => changing.run(update, () => change(current)));
    const next = await withTimeout(this.#deps.clock, left(), changed, '`change` did not return in time');
    if (next === undefined) return { revision, isWritten: false, value: undefined };
    const expected: Expected = current === null ? 'absent' : { modRevision: current.modRevision };
    const options = current === null ? created : existing;
    const result = await this.compareAndSwap(key, expected, next, { ...left(), ...options });
    return result.ok ? { revision: result.revision, isWritten: true, value: next } : undefined;
  }

  /** Discards the history before `revision`. With `physical`, also waits until it is removed from storage. */
  compact(revision: Revision, options: { readonly physical?: boolean } & CallOptions = {}): Promise<CompactResult> {
    return this.#call(() => {
      checkOptions('client.kv.compact', options, COMPACT_OPTIONS);
      return this.#requests.compact(revision, options.physical ?? false);
    }, options);
  }

  /** Builds and sends a request. A validation error from `make` becomes a rejection instead of a synchronous throw. */
  #call<Answer>(make: () => Request<Answer>, options: CallOptions): Promise<Answer> {
    try {
      return this.#caller.call(make(), options);
    } catch (error) {
      return Promise.reject(error as QuorateError);
    }
  }
}

/** Throws INVALID_ARGUMENT when `revision` contradicts `consistency`. */
function consistencyOf(options: ReadOptions): Consistency {
  const { consistency, revision } = options;
  const level = consistency ?? 'linearizable';
  if (revision === undefined || revision === null) return level;
  if (typeof level === 'object' && 'revision' in level && level.revision !== revision) {
    throw invalidArgument(`revision is ${revision}, but consistency.revision is ${level.revision}`);
  }
  return { revision };
}

function toCondition(key: Bytes, expected: Expected): Condition {
  if (expected === 'absent') return cmp(key).absent();
  checkObject("the expected state must be 'absent', { value } or { modRevision }", expected);
  if ('modRevision' in expected) return cmp(key).modRevision.equals(expected.modRevision);
  return cmp(key).value.equals(expected.value);
}
