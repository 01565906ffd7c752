/**
 * Recognizes the writes with which the SDK's recipes drain a full store or keep an application safe, so that they may use
 * the reserve during a NOSPACE alarm. The member that receives a write decides by its keys and operations, so clients
 * need not mark it. Only the result is logged, so these rules may change without a feature level.
 */
import type { Command, EnqueueOp, PlainOp, ReserveUse, TxnOp } from '../../state/model/command.ts';
import { opsThatNeedSpace } from '../../state/reserve.ts';
import { isFeedCursor } from './feed-cursors.ts';

/** A key can have any namespace before it, so only its end is matched. The SDK's names fit into this many bytes. */
const KEY_END_BYTES = 320;
/** A queue's consumer, the worker of a partition set or work set, or the owner of a partition or item. */
const WORKER_KEY = /(?:queue\/[^/]+\/consumers|(?:partitions|work-sets)\/[^/]+\/(?:workers|owners))\/[^/]+$/;
const DEPTH_KEY = /queue\/[^/]+\/depth$/;
const HOLD_KEY = /queue\/[^/]+\/(?:active|holds)\/[^/]+\/[\d.]+held$/;
const INSTANCE_KEY = /registry\/[^/]+\/[^/]+$/;
const INSTANCE_VALUE = /^\{"address":.*"state":"(?:ready|failing|draining)"/s;
/** The largest record of a recipe: an instance with the longest address and metadata. */
const RECORD_BYTES_MAX = 20 * 1024;

/** Returns `command`, marked for the reserve if it may use it. */
export function markForReserve(command: Command): Command {
  if (command.kind !== 'put' && command.kind !== 'txn') return command;
  const reserve = useOf(command);
  return reserve === undefined ? command : { ...command, reserve };
}

function useOf(command: TxnOp): ReserveUse | undefined {
  const writes = opsThatNeedSpace(command);
  const [first] = writes;
  if (first === undefined) return undefined;
  // The second write of an instance is its DNS record.
  const isOfInstance = isInstance(first) && writes.length <= 2 && writes.every(isSmallPut);
  if (isOfInstance || writes.every((op) => isLeased(op, WORKER_KEY) || isCursor(op) || lowersDepth(op)))
    return 'records';
  const movesJobs = writes.every((op) => op.kind === 'enqueue' && op.maxDepth === 0 && !isSchedule(op));
  const holdsPlace = writes.every((op) => isHold(op) || lowersDepth(op));
  return movesJobs || holdsPlace || writes.some(isCursor) || endsAttempt(command) ? 'data' : undefined;
}

/** A queue's schedule is stored like a job that moves, but it is new data. */
function isSchedule({ place }: EnqueueOp): boolean {
  return place.startsWith('schedules/');
}

/** A hold keeps the place of a canceled or released job until its function has returned. */
function isHold(op: PlainOp): boolean {
  return op.kind === 'put' && HOLD_KEY.test(op.key.slice(-KEY_END_BYTES));
}

function isSmallPut(op: PlainOp): op is Extract<PlainOp, { kind: 'put' }> {
  return op.kind === 'put' && !op.ignoreValue && op.key.length + op.value.length <= RECORD_BYTES_MAX;
}

function isLeased(op: PlainOp, key: RegExp): boolean {
  return isSmallPut(op) && op.lease !== 0n && key.test(op.key.slice(-KEY_END_BYTES));
}

function isInstance(op: PlainOp): boolean {
  if (!isSmallPut(op) || (op.lease === 0n && !op.ignoreLease)) return false;
  return INSTANCE_KEY.test(op.key.slice(-KEY_END_BYTES)) && INSTANCE_VALUE.test(op.value);
}

function isCursor(op: PlainOp): boolean {
  return isSmallPut(op) && isFeedCursor(op);
}

/** Deleting a dead letter lowers the depth of its queue. With a minimum of 0, the addition cannot create the key. */
function lowersDepth(op: PlainOp): boolean {
  return op.kind === 'add' && op.delta < 0 && op.min === 0 && DEPTH_KEY.test(op.key.slice(-KEY_END_BYTES));
}

function endsAttempt(op: TxnOp): boolean {
  return op.kind === 'txn' ? op.success.some(endsAttempt) : op.kind === 'claim' && op.token > 0;
}
