/** Converts range queries to and from the message in command.proto, which log entries and stored replies use. */
import type * as wire from '../../../proto/gen/quorate/internal/command.ts';
import { bytesFrom, byteStringFrom } from '../../lib/bytes.ts';
import { safeInteger } from '../../lib/integers.ts';
import type { RangeQuery, SortOrder, SortTarget } from '../../state/model/command.ts';

/** SORT_ORDERS and SORT_TARGETS are indexed by protobuf enum number. */
const SORT_ORDERS: readonly SortOrder[] = ['none', 'ascend', 'descend'];
const SORT_TARGETS: readonly SortTarget[] = ['key', 'version', 'create', 'mod', 'value'];

export function queryToWire(query: RangeQuery): wire.RangeQuery {
  const { serializable, keysOnly, countOnly } = query;
  return {
    key: bytesFrom(query.key),
    rangeEnd: bytesFrom(query.rangeEnd),
    limit: BigInt(query.limit),
    revision: BigInt(query.revision),
    sortOrder: SORT_ORDERS.indexOf(query.sortOrder) as wire.SortOrder,
    sortTarget: SORT_TARGETS.indexOf(query.sortTarget) as wire.SortTarget,
    serializable,
    keysOnly,
    countOnly,
    minModRevision: BigInt(query.minModRevision),
    maxModRevision: BigInt(query.maxModRevision),
    minCreateRevision: BigInt(query.minCreateRevision),
    maxCreateRevision: BigInt(query.maxCreateRevision),
  };
}

/** Throws RangeError for an unknown enum number or an unsafe integer. */
export function queryFromWire(query: wire.RangeQuery): RangeQuery {
  const { serializable, keysOnly, countOnly } = query;
  return {
    kind: 'range',
    key: byteStringFrom(query.key),
    rangeEnd: byteStringFrom(query.rangeEnd),
    limit: safeInteger(query.limit),
    revision: safeInteger(query.revision),
    sortOrder: enumValueAt(SORT_ORDERS, query.sortOrder),
    sortTarget: enumValueAt(SORT_TARGETS, query.sortTarget),
    serializable,
    keysOnly,
    countOnly,
    minModRevision: safeInteger(query.minModRevision),
    maxModRevision: safeInteger(query.maxModRevision),
    minCreateRevision: safeInteger(query.minCreateRevision),
    maxCreateRevision: safeInteger(query.maxCreateRevision),
  };
}

/** Maps a protobuf enum number to its value in `values`. Throws RangeError for an unknown number. */
export function enumValueAt<T>(values: readonly T[], number: number): T {
  const value = values[number];
  if (value === undefined) throw new RangeError(`unknown enum number ${number}`);
  return value;
}
