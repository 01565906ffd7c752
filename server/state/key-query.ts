/** Returns a linearizable range query for a single key, with all options at their defaults. */
import type { ByteString } from '../lib/bytes.ts';
import type { RangeQuery } from './model/command.ts';

export function keyQuery(key: ByteString): RangeQuery {
  return {
    kind: 'range',
    key,
    rangeEnd: '',
    limit: 0,
    revision: 0,
    sortOrder: 'none',
    sortTarget: 'key',
    serializable: false,
    keysOnly: false,
    countOnly: false,
    minModRevision: 0,
    maxModRevision: 0,
    minCreateRevision: 0,
    maxCreateRevision: 0,
  };
}
