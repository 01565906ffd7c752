/** Decides which transactions bypass the Raft log. As in etcd, one that nests another transaction never does. */
import type { TxnCommand } from './model/command.ts';

/** Whether both branches contain only ranges. A transaction without operations is read-only too. */
export function isReadOnlyTxn(txn: TxnCommand): boolean {
  return [...txn.success, ...txn.failure].every((op) => op.kind === 'range');
}

/** Whether every operation is a serializable range, so local state suffices. As in etcd, true if there is none. */
export function isSerializableTxn(txn: TxnCommand): boolean {
  return [...txn.success, ...txn.failure].every((op) => op.kind === 'range' && op.serializable);
}
