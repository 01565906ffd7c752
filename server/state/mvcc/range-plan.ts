/**
 * Translates a range query into a filter, an order and a limit, matching etcd 3.5 exactly. Without a sort order and
 * filters, the first limit + 1 keys are taken in key order; the extra key determines `more`. A sort target other than
 * the key then still sorts those keys, including the extra one, in ascending order.
 */
import { compareByteStrings } from '../../lib/bytes.ts';
import type { RangeQuery, SortTarget } from '../model/command.ts';
import { isInMemory, type SelectedVersion } from './key-history.ts';

export type Order = (a: SelectedVersion, b: SelectedVersion) => number;

export interface RangePlan {
  /** The maximum number of keys that the range read collects, in key order. Later keys are only counted. */
  readonly selectMax: number;
  /** The revision filters of the query, or undefined if it has none. */
  readonly filter: ((version: SelectedVersion) => boolean) | undefined;
  /** The result is in descending key order. */
  readonly isReversed: boolean;
  /** A total order for the result, or undefined when sorting by key. */
  readonly order: Order | undefined;
  /** The sort is by value, so old values must be fetched before sorting. */
  readonly needsValues: boolean;
  /** The maximum number of keys in the result, or Infinity. */
  readonly limit: number;
}

export function planRange(query: RangeQuery): RangePlan {
  const limit = query.limit > 0 ? query.limit : Infinity;
  const filter = filterOf(query);
  const cutsInKeyOrder = query.sortOrder === 'none' && filter === undefined;
  return {
    selectMax: query.countOnly ? 0 : cutsInKeyOrder ? limit + 1 : Infinity,
    filter,
    isReversed: query.sortTarget === 'key' && query.sortOrder === 'descend',
    order: orderOf(query),
    needsValues: query.sortTarget === 'value',
    limit,
  };
}

function filterOf(query: RangeQuery): RangePlan['filter'] {
  const { minModRevision, maxModRevision, minCreateRevision, maxCreateRevision } = query;
  if (minModRevision === 0 && maxModRevision === 0 && minCreateRevision === 0 && maxCreateRevision === 0) {
    return undefined;
  }
  return ({ modRevision, createRevision }) =>
    (minModRevision === 0 || modRevision >= minModRevision) &&
    (maxModRevision === 0 || modRevision <= maxModRevision) &&
    (minCreateRevision === 0 || createRevision >= minCreateRevision) &&
    (maxCreateRevision === 0 || createRevision <= maxCreateRevision);
}

/** Returns the comparator for the sort target. Ties are in ascending key order, even in a descending sort. */
function orderOf({ sortOrder, sortTarget }: RangeQuery): Order | undefined {
  if (sortTarget === 'key') return undefined;
  const byTarget = TARGET_ORDERS[sortTarget];
  return sortOrder === 'descend'
    ? (a, b) => byTarget(b, a) || compareByteStrings(a.key, b.key)
    : (a, b) => byTarget(a, b) || compareByteStrings(a.key, b.key);
}

const TARGET_ORDERS: Readonly<Record<Exclude<SortTarget, 'key'>, Order>> = {
  version: (a, b) => a.version - b.version,
  create: (a, b) => a.createRevision - b.createRevision,
  mod: (a, b) => a.modRevision - b.modRevision,
  value: (a, b) => compareByteStrings(valueInMemory(a), valueInMemory(b)),
};

function valueInMemory(version: SelectedVersion): string {
  return isInMemory(version) ? version.value : '';
}
