/** Where people look for a request when they ask what is busy: at the first key that it names. */
import type { ByteString } from '../lib/bytes.js';
import type { Command, TxnOp } from '../state/model/command.js';

/** Undefined: it is about no key. */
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
