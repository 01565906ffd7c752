/**
 * The queue behind etcd's lock and election services. Each caller creates a key under the name, attached to its lease,
 * and the key with the lowest create revision is the owner. It improves on etcd's recipe in three ways:
 *
 * - A waiter also watches its own key, so it fails at once if that key is deleted.
 * - Ownership is reported only after one transaction has read both the caller's key and its predecessors.
 * - A call that reuses an existing key rewrites it, so a late cleanup by an earlier call does not delete it.
 */
import { orAborted } from '../../lib/aborted.ts';
import type { ByteString } from '../../lib/bytes.ts';
import { QuorateError } from '../../lib/quorate-error.ts';
import type { Compare, DeleteRangeCommand, PutCommand, RangeQuery, TxnCommand } from '../../state/model/command.ts';
import { keyQuery } from '../../state/key-query.ts';
import type { KeyValue } from '../../state/model/result.ts';
import type { Header, Member, RequestOptions, TxnReply, WatchSource } from '../member.ts';
import { toWatchSpec, watchOutputs } from '../watch/watch-outputs.ts';

export interface KeyQueueDeps {
  readonly kv: Pick<Member, 'txn'>;
  readonly watches: Pick<WatchSource, 'watch'>;
}

export interface Place {
  readonly key: ByteString;
  /** The key's create revision. It is higher for each key that joins the queue, so it can serve as a fencing token. */
  readonly createRevision: number;
  readonly lease: bigint;
  /** The response header of the transaction that created or found the key. */
  readonly header: Header;
}

/** A queue entry that has reached the front, and so owns the lock or the leadership. */
export interface Ownership extends Place {
  /** The response header of the read that confirmed ownership. */
  readonly acquiredHeader: Header;
}

/** Estimates the log entry size of a Lock or Campaign call. Its txn repeats the lock name up to nine times. */
export function enqueueBytes(nameBytes: number, valueBytes: number): number {
  return 9 * nameBytes + valueBytes;
}

interface Entered {
  readonly place: Place;
  readonly isNew: boolean;
  readonly isFirst: boolean;
}

export class KeyQueue {
  readonly #deps: KeyQueueDeps;
  /** The common prefix of all keys in the queue. */
  readonly prefix: ByteString;

  constructor(deps: KeyQueueDeps, name: ByteString) {
    this.#deps = deps;
    this.prefix = `${name}/`;
  }

  /** The exclusive end of the queue's key range: the prefix with its final `/` replaced by the next byte, `0`. */
  get end(): ByteString {
    return `${this.prefix.slice(0, -1)}0`;
  }

  /**
   * Joins the queue and waits until the caller is first. A lease has at most one key in the queue: an existing key is
   * reused and rewritten, with `value` if that is defined. Rejects with LEASE_NOT_FOUND, with TURN_LOST if the key is
   * deleted while waiting, or with the signal's abort reason. On failure, a key that this call created is deleted.
   */
  async enter(lease: bigint, value: ByteString | undefined, options: RequestOptions = {}): Promise<Ownership> {
    const key = `${this.prefix}${lease.toString(16)}`;
    const caller = callerIn(options);
    const { place, isNew, isFirst } = await this.#take(key, lease, value, caller);
    try {
      return { ...place, acquiredHeader: await this.#untilFirst(place, isFirst, options) };
    } catch (error) {
      if (isNew) void this.#leave(place, caller);
      throw error;
    }
  }

  /** Returns the queue's oldest key, if any, which owns the lock or election, and the header of that read. */
  async first(options?: RequestOptions): Promise<{ readonly header: Header; readonly kv: KeyValue | undefined }> {
    const response = await this.#read([this.#oldest()], options);
    const [result] = response.results;
    return { header: response.header, kv: result?.kind === 'range' ? result.kvs[0] : undefined };
  }

  /**
   * Creates or reuses the caller's key in the queue. It cannot be aborted, because the cleanup after an aborted wait
   * must know whether this call created the key.
   */
  async #take(key: ByteString, lease: bigint, value: ByteString | undefined, caller: RequestOptions): Promise<Entered> {
    const entering: TxnCommand = {
      kind: 'txn',
      compares: [createdAt(key, 0)],
      success: [putCommand(key, value ?? '', lease), keyQuery(key), this.#oldest()],
      failure: [value === undefined ? markOf(key) : putCommand(key, value, lease), keyQuery(key), this.#oldest()],
    };
    const { header, succeeded, results } = await this.#deps.kv.txn(entering, caller);
    const [own, first] = results.flatMap((result) => (result.kind === 'range' ? [result.kvs[0]] : []));
    const createRevision = own?.createRevision ?? header.revision;
    return { place: { key, createRevision, lease, header }, isNew: succeeded, isFirst: first?.key === key };
  }

  async #untilFirst(place: Place, isFirst: boolean, options: RequestOptions): Promise<Header> {
    const { key, createRevision } = place;
    const { signal } = options;
    // An aborted caller must not get the lock, even if it is first in the queue. It falls through to the loop below,
    // which throws, so that its key is deleted and blocks no waiter.
    if (isFirst && signal?.aborted !== true) return place.header;
    for (;;) {
      const ranges = [keyQuery(key), this.#youngestBefore(createRevision)];
      const { header, results } = await retryRead(() => this.#read(ranges, callerIn(options)), signal);
      const [own, before] = results.map((result) => (result.kind === 'range' ? result.kvs[0] : undefined));
      if (own?.createRevision !== createRevision) throw new QuorateError('TURN_LOST');
      if (before === undefined) return header;
      await this.#untilDeleted([key, before.key], header.revision + 1, options);
    }
  }

  /** Resolves when one of `keys` is deleted or its watch is canceled. The caller should then reread the waiters. */
  async #untilDeleted(keys: readonly ByteString[], from: number, options: RequestOptions): Promise<void> {
    const specs = keys.map((key) => ({ ...toWatchSpec(key, '', from), noPut: true }));
    for await (const { kind } of watchOutputs(this.#deps.watches, specs, options)) if (kind !== 'created') return;
  }

  /** Reads all `ranges` in one linearizable transaction. */
  #read(ranges: readonly RangeQuery[], options?: RequestOptions): Promise<TxnReply> {
    return this.#deps.kv.txn({ kind: 'txn', compares: [], success: ranges, failure: [] }, options);
  }

  #oldest(): RangeQuery {
    return { ...keyQuery(this.prefix), rangeEnd: this.end, limit: 1, sortOrder: 'ascend', sortTarget: 'create' };
  }

  #youngestBefore(createRevision: number): RangeQuery {
    return { ...this.#oldest(), sortOrder: 'descend', maxCreateRevision: createRevision - 1, keysOnly: true };
  }

  /**
   * Deletes the queue key that a failed `enter` call created, unless a later call has rewritten the key. If the delete
   * fails, the key remains until its lease ends.
   */
  async #leave({ key, createRevision }: Place, caller: RequestOptions): Promise<void> {
    const compares: Compare[] = [{ key, rangeEnd: '', result: 'equal', target: 'mod', operand: createRevision }];
    try {
      await this.#deps.kv.txn({ kind: 'txn', compares, success: [deleteCommand(key)], failure: [] }, caller);
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
    }
  }
}

/** Keeps only the caller's identity, for a request that must ignore the deadline and the abort signal. */
export function callerIn({ caller }: RequestOptions): RequestOptions {
  return caller === undefined ? {} : { caller };
}

export function createdAt(key: ByteString, revision: number): Compare {
  return { key, rangeEnd: '', result: 'equal', target: 'create', operand: revision };
}

export function putCommand(key: ByteString, value: ByteString, lease: bigint): PutCommand {
  return { kind: 'put', key, value, lease, prevKv: false, ignoreValue: false, ignoreLease: false };
}

export function deleteCommand(key: ByteString): DeleteRangeCommand {
  return { kind: 'deleteRange', key, rangeEnd: '', prevKv: false };
}

/**
 * Returns a put that changes only the key's mod revision and version. This marks a lock or election key as reused, so
 * that the cleanup of an earlier, failed call does not delete it.
 */
function markOf(key: ByteString): PutCommand {
  return { ...putCommand(key, '', 0n), ignoreValue: true, ignoreLease: true };
}

/** Retries `read` after each TIMEOUT until `signal` is aborted, so that waiters outlast a time without a leader. */
export async function retryRead<T>(read: () => Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  for (;;) {
    try {
      return await orAborted(read(), signal);
    } catch (error) {
      if (!(error instanceof QuorateError) || error.code !== 'TIMEOUT') throw error;
    }
  }
}
