/**
 * The append operation, which corresponds to ZooKeeper's sequential node. The new key ends with the position of its write
 * in the history, so the keys under a prefix sort in the order of their creation, and no counter has to be stored.
 */
import type { ByteString } from '../../lib/bytes.ts';
import type { AppendOp } from '../model/command.ts';
import { prefixKeyRange } from '../model/key-range.ts';
import { type Refusal, refuse } from '../model/refusal.ts';
import type { Revision } from '../model/result.ts';
import type { Store } from '../mvcc/store.ts';
import { checkKey, checkLease, type OpKind } from './op-kind.ts';

/** Enough digits for every safe integer, and for the position of a write within a revision (REQUEST_WRITES_MAX). */
const REVISION_DIGITS = 16;
const POSITION_DIGITS = 6;
const SUFFIX_BYTES = REVISION_DIGITS + 1 + POSITION_DIGITS;

export const APPEND: OpKind<AppendOp> = {
  level: 5,
  needsSpace: true,
  putsKey: false,
  range: ({ key }) => prefixKeyRange(key),
  rights: () => 'write',
  check: ({ key }) => checkKey(key, 'append'),
  validate: (op, { store }) => checkPositionFree(store, op.key) ?? checkLease(store, op),
  measure: ({ key, value, lease }, size) =>
    size.addWrite(key.length + SUFFIX_BYTES + value.length) ?? size.attach(key + '0'.repeat(SUFFIX_BYTES), lease),
  execute({ key: prefix, value, lease }, writer) {
    const key = prefix + formatPosition(writer.next);
    writer.set(key, value, lease);
    return { kind: 'append', revision: writer.headerRevision, key };
  },
};

/** Rejects a write under `prefix` whose key may exist: copied from a cluster with a higher revision, or written by hand. */
export function checkPositionFree(store: Store, prefix: ByteString): Refusal | undefined {
  return store.countLive(prefixKeyRange(prefix + stemOf(store.revision + 1))) > 0 ? taken(store) : undefined;
}

/** Rejects a transaction with an append if one of `keys`, which its other operations write, could be an appended key. */
export function checkBesideAppend(store: Store, keys: readonly ByteString[]): Refusal | undefined {
  const stem = stemOf(store.revision + 1);
  return keys.some((key) => key.endsWith(stem, key.length - POSITION_DIGITS)) ? taken(store) : undefined;
}

/** Returns a text that sorts like the position of a write in the history. */
export function formatPosition({ main, sub }: Revision): ByteString {
  return stemOf(main) + String(sub).padStart(POSITION_DIGITS, '0');
}

function stemOf(revision: number): ByteString {
  return `${String(revision).padStart(REVISION_DIGITS, '0')}-`;
}

function taken(store: Store): Refusal {
  const revision = store.revision + 1;
  return refuse(
    'DUPLICATE_KEY',
    `another key has the suffix that append uses in revision ${revision}: retry after any other write`,
  );
}
