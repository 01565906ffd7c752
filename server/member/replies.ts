/**
 * Builds KV responses from the results of applied commands. Call it synchronously after the entry is applied: a
 * transaction's ranges must be opened at exactly that state.
 */
import { QuorateError } from '../lib/quorate-error.js';
import type { RequestMemory } from '../lib/request-memory.js';
import { stringBytes } from '../state/heap-bytes.js';
import type { Applied, KeyValue, RangeResult, TxnOpResult } from '../state/model/result.js';
import type { DeleteRangeReply, Header, PutReply, TxnReply, TxnOpReply } from './member.js';
import type { RangeReader } from './range-reader.js';
import type { RaftNode } from '../node/raft-node.js';
import { cursorOf, type Maybe, resultOf } from './requests.js';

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
    const { prevKv } = resultOf(applied, 'put');
    if (prevKv !== undefined) holdPrevious([prevKv], memory);
    return { header: this.#header(applied.revision), prevKv };
  }

  deleteRange(applied: Applied, memory?: RequestMemory): DeleteRangeReply {
    const { deleted, prevKvs } = resultOf(applied, 'deleteRange');
    holdPrevious(prevKvs, memory);
    return { header: this.#header(applied.revision), deleted, prevKvs };
  }

  /** Rejects instead of throwing if a range does not fit, so that `Requests.within` can report an applied write. */
  txn(applied: Applied, memory?: RequestMemory): Maybe<TxnReply> {
    const { succeeded, results } = resultOf(applied, 'txn');
    const header = this.#header(applied.revision);
    const ranges: Maybe<RangeResult>[] = [];
    try {
      this.#readRanges(results, ranges, memory);
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      ranges.push(Promise.reject(error));
    }
    return map(all(ranges), (read) => ({ header, succeeded, results: withRanges(results, read.values()) }));
  }

  /** Starts to read the ranges of a transaction, and appends them to `ranges` in order. */
  #readRanges(results: readonly TxnOpResult[], ranges: Maybe<RangeResult>[], memory: RequestMemory | undefined): void {
    for (const result of results) {
      if (result.kind === 'range')
        ranges.push(this.#ranges.read(cursorOf(this.#node.machine.openRange(result.query, result.at)), memory));
      else if (result.kind === 'txn') this.#readRanges(result.results, ranges, memory);
      else if (result.kind === 'deleteRange') holdPrevious(result.prevKvs, memory);
      else if (result.kind === 'put' && result.prevKv !== undefined) holdPrevious([result.prevKv], memory);
    }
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
