import type { ByteString } from '../lib/bytes.js';
import type { Command, TxnOp } from '../state/model/command.js';

/** Returns the first key that a request names, for the statistics by key prefix. Undefined if it names no key. */
export function firstKeyOf(request: Command | TxnOp): ByteString | undefined {
  let found: Command | TxnOp | undefined = request;
  while (found?.kind === 'txn') {
    if (found.compares[0] !== undefined) return found.compares[0].key;
    found = found.success[0] ?? found.failure[0];
  }
  switch (found?.kind) {
    case 'range':
    case 'put':
    case 'deleteRange':
    case 'fence':
      return found.key;
    default:
      return undefined;
  }
}
