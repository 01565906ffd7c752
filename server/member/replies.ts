/**
 * Builds KV responses from the results of applied commands. Call it synchronously after the entry is applied: a
 * transaction's ranges must be opened at exactly that state.
 */
import type { Applied, RangeResult, TxnOpResult } from '../state/model/result.js';
import type { DeleteRangeReply, Header, PutReply, TxnReply, TxnOpReply } from './member.js';
import type { RangeReader } from './range-reader.js';
import type { RaftNode } from '../node/raft-node.js';
import { cursorOf, type Maybe, resultOf } from './requests.js';

export class Replies {
  readonly #node: RaftNode;
  readonly #ranges: RangeReader;
  readonly #header: (revision: number) => Header;

  constructor(node: RaftNode, ranges: RangeReader, header: (revision: number) => Header) {
    this.#node = node;
    this.#ranges = ranges;
    this.#header = header;
  }

  put(applied: Applied): PutReply {
    const { prevKv } = resultOf(applied, 'put');
    return { header: this.#header(applied.revision), prevKv };
  }

  deleteRange(applied: Applied): DeleteRangeReply {
    const { deleted, prevKvs } = resultOf(applied, 'deleteRange');
    return { header: this.#header(applied.revision), deleted, prevKvs };
  }

  txn(applied: Applied): Maybe<TxnReply> {
    const { succeeded, results } = resultOf(applied, 'txn');
    const header = this.#header(applied.revision);
    return map(this.#ops(results), (replies) => ({ header, succeeded, results: replies }));
  }

  #ops(results: readonly TxnOpResult[]): Maybe<readonly TxnOpReply[]> {
    return all(results.map((result) => this.#op(result)));
  }

  #op(result: TxnOpResult): Maybe<TxnOpReply> {
    if (result.kind === 'range') {
      const { query, at, revision } = result;
      const cursor = cursorOf(this.#node.machine.openRange(query, at));
      return map(this.#ranges.read(cursor), (range: RangeResult) => ({ kind: 'range', revision, ...range }));
    }
    if (result.kind !== 'txn') return result;
    const { succeeded } = result;
    return map(this.#ops(result.results), (results) => ({ kind: 'txn', succeeded, results }));
  }
}

export function map<T, U>(value: Maybe<T>, change: (value: T) => U): Maybe<U> {
  return value instanceof Promise ? value.then(change) : change(value);
}

function all<T>(values: readonly Maybe<T>[]): Maybe<readonly T[]> {
  const isSettled = (value: Maybe<T>): value is T => !(value instanceof Promise);
  return values.every(isSettled) ? values : Promise.all(values);
}
