/**
 * Builds KV responses from the results of applied commands. Call it synchronously after the entry is applied: a
 * transaction's ranges must be opened at exactly that state.
 */
import { QuorateError } from '../lib/quorate-error.ts';
import type { RequestMemory } from '../lib/request-memory.ts';
import { LIMITS } from '../node/limits.ts';
import { isSingleKey } from '../state/model/key-range.ts';
import { stringBytes } from '../state/heap-bytes.ts';
import type { Applied, KeyValue, PendingRange, RangeResult, TxnOpResult } from '../state/model/result.ts';
import type { DeleteRangeReply, Header, PutReply, TxnReply, TxnOpReply } from './member.ts';
import type { RangeReader } from './range-reader.ts';
import type { RaftNode } from '../node/raft-node.ts';
import { unwrapCursor, type Maybe, unwrapResult } from './requests.ts';

/** The heap of a replaced or deleted version without its value. Its key stays in the state until a compaction. */
const PREVIOUS_VERSION_BYTES = 112;

export class Replies {
  readonly #node: RaftNode;
  readonly #ranges: RangeReader;
  readonly #header: (revision: number) => Header;

  constructor(node: RaftNode, ranges: RangeReader, header: (revision: number) => Header) {
    this.#node = node;
    this.#ranges = ranges;
    this.#header = header;
  }

  put(applied: Applied, memory?: RequestMemory): PutReply {
    const { prevKv } = unwrapResult(applied, 'put');
    if (prevKv !== undefined) holdPrevious([prevKv], memory);
    return { header: this.#header(applied.revision), prevKv };
  }

  deleteRange(applied: Applied, memory?: RequestMemory): DeleteRangeReply {
    const { deleted, prevKvs } = unwrapResult(applied, 'deleteRange');
    holdPrevious(prevKvs, memory);
    return { header: this.#header(applied.revision), deleted, prevKvs };
  }

  /** Rejects instead of throwing if a range does not fit, so that `Requests.within` can report an applied write. */
  txn(applied: Applied, memory?: RequestMemory): Maybe<TxnReply> {
    const { succeeded, results } = unwrapResult(applied, 'txn');
    const header = this.#header(applied.revision);
    const ranges: Maybe<RangeResult>[] = [];
    const scans: Maybe<RangeResult>[] = [];
    try {
      visitResults(results, memory, (range) => ranges.push(this.#read(range, scans, memory)));
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      ranges.push(Promise.reject(error));
    }
    return map(all(ranges), (read) => ({ header, succeeded, results: withRanges(results, read.values()) }));
  }

  /**
   * Starts to read one range of a transaction. `scans` collects its reads of more than one key. Nested transactions can
   * have thousands, which would block the event loop together, so each later one waits for an earlier one.
   */
  #read({ query, at }: PendingRange, scans: Maybe<RangeResult>[], memory?: RequestMemory): Maybe<RangeResult> {
    const isScan = !isSingleKey(query);
    const earlier = isScan ? scans.at(-LIMITS.concurrentRangesMax) : undefined;
    const cursor = unwrapCursor(this.#node.machine.openRange(query, at, earlier === undefined ? undefined : 0));
    const result = this.#ranges.read(cursor, memory, earlier);
    if (isScan) scans.push(result);
    return result;
  }
}

/** Passes the ranges of a transaction to `read` in order, and counts the previous versions that its writes return. */
function visitResults(
  results: readonly TxnOpResult[],
  memory: RequestMemory | undefined,
  read: (range: PendingRange) => unknown,
): void {
  for (const result of results) {
    if (result.kind === 'range') read(result);
    else if (result.kind === 'txn') visitResults(result.results, memory, read);
    else if (result.kind === 'deleteRange') holdPrevious(result.prevKvs, memory);
    else if (result.kind === 'put' && result.prevKv !== undefined) holdPrevious([result.prevKv], memory);
  }
}

/** Counts the versions that a write has removed from the state, and that its response keeps on the heap. */
function holdPrevious(kvs: readonly KeyValue[], memory: RequestMemory | undefined): void {
  memory?.hold(kvs.reduce((bytes, { value }) => bytes + PREVIOUS_VERSION_BYTES + stringBytes(value.length), 0));
}

function withRanges(results: readonly TxnOpResult[], ranges: Iterator<RangeResult>): readonly TxnOpReply[] {
  return results.map((result): TxnOpReply => {
    if (result.kind === 'range')
      return { kind: 'range', revision: result.revision, ...(ranges.next().value as RangeResult) };
    if (result.kind !== 'txn') return result;
    return { kind: 'txn', succeeded: result.succeeded, results: withRanges(result.results, ranges) };
  });
}

export function map<T, U>(value: Maybe<T>, change: (value: T) => U): Maybe<U> {
  return value instanceof Promise ? value.then(change) : change(value);
}

function all<T>(values: readonly Maybe<T>[]): Maybe<readonly T[]> {
  const isSettled = (value: Maybe<T>): value is T => !(value instanceof Promise);
  return values.every(isSettled) ? values : Promise.all(values);
}
