/** Keys and values. */
import { backoffMs } from '../core/backoff.js';
import type { Revision } from '../core/ids.js';
import { checkInteger, deadlineAfter } from '../core/numbers.js';
import {
  CALL_OPTIONS,
  checkOptions,
  MISLEADING_IN_WRITES,
  type NamesOf,
  unknownOptionsWarning,
} from '../core/option-names.js';
import { isQuorateError, QuorateError } from '../core/quorate-error.js';
import type { Caller, CallOptions } from '../calls/caller.js';
import { KeyedQueue } from '../calls/keyed-queue.js';
import { withTimeout } from '../calls/with-timeout.js';
import type { Clock } from '../lib/clock.js';
import { type Logger, warnOnce } from '../lib/logger.js';
import type { Random } from '../lib/random.js';
import { type Bytes, bufferFrom } from '../wire/bytes.js';
import { isSingleKey, type KeyRange, rangeAfter } from '../wire/key-range.js';
import type { KeyValue } from '../wire/key-value.js';
import type { CompactResult, DeleteResult, PutResult, RangeResult } from '../wire/kv-responses.js';
import type { Sort } from '../wire/kv-requests.js';
import type { Consistency, Request } from '../wire/request.js';
import { pause } from './pause.js';
import { checkKey, type Requests } from './requests.js';
import { Surroundings } from './call-context.js';
import { cmp, type Condition, get, put, putFields, type PutOptions, Txn } from './txn.js';

export interface ReadOptions extends CallOptions {
  /** Default: 'linearizable'. */
  readonly consistency?: Consistency;
  /** Read the store as it was at this revision. Short for `consistency: { revision }`, and overrides a named consistency. */
  readonly revision?: Revision;
}

export interface ListOptions extends ReadOptions {
  /** Most keys to return. */
  readonly limit?: number;
  /** Leave the values out. */
  readonly keysOnly?: boolean;
  readonly sort?: Sort;
}

export interface ScanOptions extends ReadOptions {
  /** Keys that are fetched at a time. Default: 1,000. */
  readonly pageSize?: number;
  readonly keysOnly?: boolean;
}

/** What becomes of the lease of a key that is written. */
export type LeaseOptions = Pick<PutOptions, 'lease' | 'keepLease'>;

/** What a key must be like to be written. */
export type Expected = 'absent' | { readonly modRevision: Revision } | { readonly value: Bytes };

export type SwapResult =
  | { readonly ok: true; readonly revision: Revision }
  /** `current`: what stood in the way; null: the key does not exist. */
  | { readonly ok: false; readonly current: KeyValue | null; readonly revision: Revision };

export interface UpdateResult {
  /** Of the write; when nothing was written, of what was read. */
  readonly revision: Revision;
  readonly isWritten: boolean;
}

interface Update {
  readonly key: Bytes;
  readonly change: Parameters<Kv['update']>[1];
  readonly lease: LeaseOptions;
}

/** Who writes `ttl` here, as other stores have it, would else find the key there for ever. */
const PUT_OPTIONS: NamesOf<PutOptions & CallOptions> = { lease: true, prevKv: true, keepLease: true, ...CALL_OPTIONS };
const READ_OPTIONS: NamesOf<ReadOptions> = { consistency: true, revision: true, ...CALL_OPTIONS };
const LIST_OPTIONS: NamesOf<ListOptions> = { limit: true, keysOnly: true, sort: true, ...READ_OPTIONS };
const SCAN_OPTIONS: NamesOf<ScanOptions> = { pageSize: true, keysOnly: true, ...READ_OPTIONS };
const DELETE_OPTIONS: NamesOf<{ readonly prevKv?: boolean } & CallOptions> = { prevKv: true, ...CALL_OPTIONS };
const SWAP_OPTIONS: NamesOf<LeaseOptions & CallOptions> = { lease: true, keepLease: true, ...CALL_OPTIONS };
const COMPACT_OPTIONS = { physical: true, ...CALL_OPTIONS } as const;
const NONE = {};
const PAGE_SIZE = 1_000;
/** As many as calls of a client can wait. */
const UPDATES_WAITING_MAX = 65_536;
/** Of updates: each is inside its `change`. */
const changing = new Surroundings<Update>();

interface KvPorts {
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

export class Kv {
  readonly #caller: Caller;
  readonly #requests: Requests;
  readonly #clock: Clock;
  readonly #random: Random;
  readonly #logger: Logger;
  readonly #timeoutMs: number;
  readonly #updates: KeyedQueue;

  /** @internal */
  constructor(caller: Caller, requests: Requests, ports: KvPorts, timeoutMs: number) {
    this.#caller = caller;
    this.#requests = requests;
    this.#clock = ports.clock;
    this.#random = ports.random;
    this.#logger = ports.logger;
    this.#timeoutMs = timeoutMs;
    this.#updates = new KeyedQueue(ports.clock, UPDATES_WAITING_MAX);
  }

  /** Null: the key does not exist. */
  get(key: Bytes, options: ReadOptions = NONE): Promise<KeyValue | null> {
    return this.#call(() => {
      this.#lookAt('get', options, READ_OPTIONS);
      return this.#requests.get(key, consistencyOf(options));
    }, options);
  }

  /** All keys of a range at one moment. */
  list(range: KeyRange, options: ListOptions = NONE): Promise<RangeResult> {
    return this.#call(() => {
      this.#lookAt('list', options, LIST_OPTIONS);
      return this.#requests.range(range, consistencyOf(options), options);
    }, options);
  }

  /** How many keys a range has. */
  async count(range: KeyRange, options: ReadOptions = NONE): Promise<number> {
    this.#lookAt('count', options, READ_OPTIONS);
    const wanted = { countOnly: true };
    const { count } = await this.#call(() => this.#requests.range(range, consistencyOf(options), wanted), options);
    return count;
  }

  /**
   * The keys of a range one by one, in their order, all as they were at one moment. Fetches pages as they are needed; a
   * compaction of that moment in between ends the scan with COMPACTED. Pages are smaller where the values are so large that a member does
   * not send as many.
   */
  async *scan(range: KeyRange, options: ScanOptions = NONE): AsyncGenerator<KeyValue, void, undefined> {
    this.#lookAt('scan', options, SCAN_OPTIONS, ['limit', 'sort']);
    const { pageSize = PAGE_SIZE, keysOnly = false } = options;
    const consistency = consistencyOf(options);
    checkInteger('pageSize', pageSize, 0);
    let limit = pageSize;
    const fetch = async (part: KeyRange, at: Consistency): Promise<RangeResult> => {
      for (;;) {
        try {
          return await this.#call(() => this.#requests.range(part, at, { limit, keysOnly }), options);
        } catch (error) {
          if (!isQuorateError(error, 'RESPONSE_TOO_LARGE') || limit <= 1) throw error;
          limit = Math.ceil(limit / 2);
        }
      }
    };
    let page = await fetch(range, consistency);
    const isPinned = typeof consistency === 'object' && 'revision' in consistency;
    const pinned = isPinned ? consistency : { revision: page.revision };
    for (;;) {
      yield* page.entries;
      const last = page.entries.at(-1);
      if (!page.more || last === undefined || isSingleKey(range)) return;
      page = await fetch(rangeAfter(range, last.keyBytes), pinned);
    }
  }

  put(key: Bytes, value: Bytes, options: PutOptions & CallOptions = NONE): Promise<PutResult> {
    return this.#call(() => {
      this.#lookAt('put', options, PUT_OPTIONS, MISLEADING_IN_WRITES);
      return this.#requests.put(key, value, putFields(options));
    }, options);
  }

  /** Deletes a key, or a range of them, in one step. */
  delete(range: KeyRange, options: { readonly prevKv?: boolean } & CallOptions = NONE): Promise<DeleteResult> {
    return this.#call(() => {
      this.#lookAt('delete', options, DELETE_OPTIONS, ['revision', 'limit']);
      return this.#requests.delete(range, options.prevKv ?? false);
    }, options);
  }

  /** Writes the key if it is as expected. */
  async compareAndSwap(
    key: Bytes,
    expected: Expected,
    next: Bytes,
    options: LeaseOptions & CallOptions = {},
  ): Promise<SwapResult> {
    checkOptions('client.kv.compareAndSwap', options, SWAP_OPTIONS, MISLEADING_IN_WRITES);
    const { ok, revision, results } = await new Txn(this.#caller, this.#requests)
      .if(conditionOf(key, expected))
      .then(put(key, next, options))
      .else(get(key))
      .commit(options);
    return ok ? { ok, revision } : { ok, revision, current: results[0] };
  }

  /**
   * Writes what `change` makes of the key. `change` is given null when the key does not exist, and returns undefined to
   * leave things as they are. Another client may write the key meanwhile: then `change` is called again.
   *
   * Updates of one key through one client run one after the other, in the order in which they were made. The timeout
   * covers everything: the wait for the turn, `change`, and all attempts. The key keeps its lease unless `lease` names
   * another one or `keepLease` is false.
   */
  async update(
    key: Bytes,
    change: (current: KeyValue | null) => Bytes | undefined | Promise<Bytes | undefined>,
    options: LeaseOptions & CallOptions = {},
  ): Promise<UpdateResult> {
    checkOptions('client.kv.update', options, SWAP_OPTIONS, MISLEADING_IN_WRITES);
    const { signal, timeout = this.#timeoutMs, lease, keepLease = lease === undefined } = options;
    checkKey(key);
    if (keepLease && lease !== undefined) throw new QuorateError('LEASE_PROVIDED');
    const deadlineAt = deadlineAfter(this.#clock.now(), timeout);
    const left = (): CallOptions => ({ signal, timeout: Math.max(1, deadlineAt - this.#clock.now()) });
    const write = { key, change, lease: lease === undefined ? { keepLease } : { lease } };
    const attempts = async (): Promise<UpdateResult> => {
      for (let count = 1; ; count += 1) {
        const result = await this.#attempt(write, left);
        if (result !== undefined) return result;
        await this.#pause(count, deadlineAt, signal);
      }
    };
    // An update that `change` makes does not queue: it could wait for the very update that waits for it.
    return changing.present.length > 0
      ? attempts()
      : this.#updates.run(bufferFrom(key).toString('latin1'), attempts, { signal, timeout });
  }

  /** Undefined: another client has written the key meanwhile. */
  async #attempt(update: Update, left: () => CallOptions): Promise<UpdateResult | undefined> {
    const { key, change, lease } = update;
    const { entries, revision } = await this.list(key, left());
    const current = entries[0] ?? null;
    const changed = changing.run(update, () => change(current));
    const next = await withTimeout(this.#clock, left(), changed, '`change` takes too long');
    if (next === undefined) return { revision, isWritten: false };
    const expected: Expected = current === null ? 'absent' : { modRevision: current.modRevision };
    // A key that is new, or whose lease has ended since it was read, has none to keep.
    const options = current === null ? { ...lease, keepLease: false } : lease;
    const result = await this.compareAndSwap(key, expected, next, { ...left(), ...options });
    return result.ok ? { revision: result.revision, isWritten: true } : undefined;
  }

  async #pause(attempts: number, deadlineAt: number, signal: AbortSignal | undefined): Promise<void> {
    const pauseMs = backoffMs(attempts, this.#random);
    if (this.#clock.now() + pauseMs >= deadlineAt) {
      const detail = `other clients were faster ${attempts} times`;
      throw new QuorateError('DEADLINE_EXCEEDED', { outcome: 'notApplied', retryable: true, attempts, detail });
    }
    await pause(this.#clock, pauseMs, signal);
  }

  /** Gives up the history before a revision. */
  compact(revision: Revision, options: { readonly physical?: boolean } & CallOptions = {}): Promise<CompactResult> {
    return this.#call(() => {
      this.#lookAt('compact', options, COMPACT_OPTIONS);
      return this.#requests.compact(revision, options.physical ?? false);
    }, options);
  }

  #lookAt(
    method: string,
    options: object,
    known: Readonly<Record<string, true>>,
    misleading?: readonly string[],
  ): void {
    if (options === NONE) return;
    checkOptions(`client.kv.${method}`, options, known, misleading);
    const unread = unknownOptionsWarning(`client.kv.${method}`, options, known);
    if (unread !== undefined) warnOnce(this.#logger, unread);
  }

  /** What makes no sense is a rejection like everything else. */
  #call<Answer>(make: () => Request<Answer>, options: CallOptions): Promise<Answer> {
    let request: Request<Answer>;
    try {
      request = make();
    } catch (error) {
      return Promise.reject(error as QuorateError);
    }
    return this.#caller.call(request, options);
  }
}

/** Throws INVALID_ARGUMENT when `revision` contradicts `consistency`. */
function consistencyOf({ consistency, revision }: ReadOptions): Consistency {
  const level = consistency ?? 'linearizable';
  if (revision === undefined || revision === null) return level;
  if (typeof level === 'object' && 'revision' in level && level.revision !== revision) {
    const detail = `revision is ${revision}, but consistency.revision is ${level.revision}`;
    throw new QuorateError('INVALID_ARGUMENT', { detail });
  }
  return { revision };
}

function conditionOf(key: Bytes, expected: Expected): Condition {
  if (expected === 'absent') return cmp(key).absent();
  if ('modRevision' in expected) return cmp(key).modRevision.equals(expected.modRevision);
  return cmp(key).value.equals(expected.value);
}
