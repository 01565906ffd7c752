/**
 * The reserve: the space that consumers and other recipes may still use during a NOSPACE alarm, so that a full store
 * drains (adr/0036). Apply enforces its limits, so they must be equal in all releases.
 */
import type { PlainOp, ReserveState, ReserveUse, TxnOp } from './model/command.ts';
import { type Refusal, refuse } from './model/refusal.ts';
import { lookUpOpKind } from './txn/op-kinds.ts';

/** The feature level from which a write can use the reserve. */
export const RESERVE_LEVEL = 6;
/** By how much the existing keys may grow during an alarm. Whatever is deleted meanwhile can be used again. */
export const RESERVE_LIVE_BYTES = 2 * 1024 * 1024;
/** How much may be written between two compactions. It bounds the history of writes that only replace or move a key. */
export const RESERVE_WRITTEN_BYTES = 16 * 1024 * 1024;
/** Data gets only half of the reserve, so that it cannot keep an instance from leaving or a partition from moving. */
const SHARES: Readonly<Record<ReserveUse, number>> = { records: 1, data: 0.5 };
/** What a write counts in addition to its key and value. */
const WRITE_BYTES = 48;

/** Returns the reserve that an action may use, if it is a write that was marked for it. */
export function reserveUseOf(action: { readonly kind: string; readonly reserve?: ReserveUse }): ReserveUse | undefined {
  return action.reserve;
}

/** Returns NO_SPACE if the part of the reserve for `use` is exhausted. The write that exhausts it is still accepted. */
export function checkReserve(use: ReserveUse, state: ReserveState, liveBytes: number): Refusal | undefined {
  const liveMax = RESERVE_LIVE_BYTES * SHARES[use];
  const writtenMax = RESERVE_WRITTEN_BYTES * SHARES[use];
  const grownBytes = liveBytes - state.liveBytes;
  if (grownBytes >= liveMax)
    return refuse(
      'NO_SPACE',
      `the keys have grown by ${grownBytes} bytes during the alarm, at most ${liveMax}: delete keys`,
    );
  if (state.writtenBytes < writtenMax) return undefined;
  return refuse(
    'NO_SPACE',
    `${state.writtenBytes} bytes were written during the alarm, at most ${writtenMax}: compact`,
  );
}

/** Returns the operations, in both branches, that an alarm would block. */
export function opsThatNeedSpace(op: TxnOp): readonly PlainOp[] {
  if (op.kind === 'txn') return [...op.success, ...op.failure].flatMap(opsThatNeedSpace);
  return lookUpOpKind(op).needsSpace ? [op] : [];
}

/** Returns what a write counts toward RESERVE_WRITTEN_BYTES. A kept value counts too, because it is stored again. */
export function writtenBytesOf(command: TxnOp, keptBytes: (key: string) => number): number {
  const valueBytes = (op: PlainOp): number => {
    if (op.kind === 'put' && op.ignoreValue) return keptBytes(op.key);
    return 'value' in op ? op.value.length : 0;
  };
  return opsThatNeedSpace(command).reduce((bytes, op) => bytes + WRITE_BYTES + op.key.length + valueBytes(op), 0);
}
