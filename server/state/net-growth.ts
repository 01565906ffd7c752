/** Estimates the growth of the heap by a write that also frees memory, such as one that moves a job or drains an outbox. */
import { growthOf, growthOfOp } from './command-growth.ts';
import { LEASE_KEY_SET_BYTES, LEASED_KEY_BYTES, LIVE_KEY_BYTES, OLD_VERSION_BYTES, stringBytes } from './heap-bytes.ts';
import type { Command, TxnOp } from './model/command.ts';
import { exclusiveEnd, isSingleKey, type KeyRange, singleKeyRange } from './model/key-range.ts';
import type { KeyValue } from './model/result.ts';
import type { StateMachine } from './state-machine.ts';
import { slotKeys } from './txn/queue.ts';

/** Of a deleted range, only this many keys count as freed, which bounds the work for one command. */
const COUNTED_KEYS_MAX = 256;

type StateView = Pick<StateMachine, 'grants' | 'live' | 'visitKeys'>;

/**
 * Returns what `command` adds to the heap of the present state minus what it frees, and at least 0. Only values count as
 * freed, because a deleted key stays in memory until it is compacted. It takes more work than `growthOf`.
 */
export function netGrowthOf(command: Command, state: StateView): number {
  if (command.kind === 'put') return Math.max(0, netGrowthOfOps([command], state));
  if (command.kind !== 'txn') return growthOf(command, state)?.bytes ?? 0;
  return Math.max(0, netGrowthOfOps(command.success, state), netGrowthOfOps(command.failure, state));
}

function netGrowthOfOps(ops: readonly TxnOp[], state: StateView): number {
  /** By key, because several operations can delete the same key. */
  const freed = new Map<string, number>();
  let addedBytes = 0;
  for (const op of ops) {
    const removed = keysIn(removedBy(op), state);
    const isOverwrite = op.kind === 'put' && removed.length > 0;
    for (const { key, value } of removed)
      freed.set(key, stringBytes(value.length) + (isOverwrite ? 0 : LIVE_KEY_BYTES));
    if (isOverwrite) {
      const leaseBytes = op.lease === 0n ? 0 : LEASED_KEY_BYTES + LEASE_KEY_SET_BYTES;
      addedBytes += OLD_VERSION_BYTES + stringBytes(op.value.length) + leaseBytes;
    } else if (op.kind === 'add' && state.live(op.key) !== undefined) addedBytes += OLD_VERSION_BYTES;
    else addedBytes += growthOfOp(op, state)?.bytes ?? 0;
  }
  return addedBytes - [...freed.values()].reduce((sum, bytes) => sum + bytes, 0);
}

/** Returns the keys whose values `op` removes from memory. */
function removedBy(op: TxnOp): KeyRange | undefined {
  if (op.kind === 'deleteRange') return op;
  if (op.kind === 'put') return op.ignoreValue ? undefined : singleKeyRange(op.key);
  return op.kind === 'claim' && op.token > 0 ? singleKeyRange(slotKeys(op).active) : undefined;
}

function keysIn(range: KeyRange | undefined, state: StateView): readonly KeyValue[] {
  if (range === undefined) return [];
  const found: KeyValue[] = [];
  const end = isSingleKey(range) ? `${range.key}\0` : exclusiveEnd(range);
  state.visitKeys(range.key, isSingleKey(range) ? 1 : COUNTED_KEYS_MAX, (kv) => found.push(kv));
  return found.filter(({ key }) => end === undefined || key < end);
}
