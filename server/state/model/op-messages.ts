/**
 * Builds the operations of transactions from their messages, which have the same fields in the API and in the log.
 * A number that is not a safe integer stays unsafe, so that the operation is rejected.
 */
import { byteStringFrom } from '../../lib/bytes.ts';
import type {
  AddOp,
  AppendOp,
  ClaimOp,
  DeleteRangeCommand,
  DispatchOp,
  EnqueueOp,
  PutCommand,
  ReleaseOp,
} from './command.ts';

type Message<Bytes extends string, Others> = Readonly<Record<Bytes, Uint8Array> & Others>;
type Bounds = { min?: bigint | undefined; max?: bigint | undefined };
type EnqueueExtras = { rerun: boolean; maxGroupDepth: number; leavesGroup: boolean };
type DeleteMessage = Message<'key' | 'rangeEnd', { prevKv: boolean }>;

export function putFromWire(put: Message<'key' | 'value', Omit<PutCommand, 'kind' | 'key' | 'value'>>): PutCommand {
  const { lease, prevKv, ignoreValue, ignoreLease } = put;
  const key = byteStringFrom(put.key);
  return { kind: 'put', key, value: byteStringFrom(put.value), lease, prevKv, ignoreValue, ignoreLease };
}

export function deleteFromWire({ key, rangeEnd, prevKv }: DeleteMessage): DeleteRangeCommand {
  return { kind: 'deleteRange', key: byteStringFrom(key), rangeEnd: byteStringFrom(rangeEnd), prevKv };
}

export function addFromWire(
  message: Message<'key', Bounds & { delta: bigint; lease: bigint; reportBounds: boolean }>,
): AddOp {
  const { key, delta, min, max, lease, reportBounds } = message;
  const bounds = { min: min === undefined ? min : Number(min), max: max === undefined ? max : Number(max) };
  return { kind: 'add', key: byteStringFrom(key), delta: Number(delta), ...bounds, lease, reportBounds };
}

export function appendFromWire({ prefix, value, lease }: Message<'prefix' | 'value', { lease: bigint }>): AppendOp {
  return { kind: 'append', key: byteStringFrom(prefix), value: byteStringFrom(value), lease };
}

export function enqueueFromWire(
  message: Message<'prefix' | 'value' | 'place' | 'id', { maxDepth: number } & Partial<EnqueueExtras>>,
): EnqueueOp {
  const { prefix, value, place, id, maxDepth, maxGroupDepth = 0 } = message;
  return {
    kind: 'enqueue',
    key: byteStringFrom(prefix),
    value: byteStringFrom(value),
    place: byteStringFrom(place),
    id: byteStringFrom(id),
    maxDepth,
    ...(message.rerun === true && { isRerun: true }),
    ...(maxGroupDepth > 0 && { maxGroupDepth }),
    ...(message.leavesGroup === true && { leavesGroup: true }),
  };
}

export function dispatchFromWire({
  prefix,
  limit,
  group,
}: Message<'prefix' | 'group', { limit?: number | undefined }>): DispatchOp {
  return { kind: 'dispatch', key: byteStringFrom(prefix), limit, group: byteStringFrom(group) };
}

export function claimFromWire(
  message: Message<'prefix' | 'consumer' | 'id', { slot: number; lease: bigint; token: bigint; done: boolean }>,
): ClaimOp {
  const { prefix, consumer, slot, lease, token, done, id } = message;
  return {
    kind: 'claim',
    key: byteStringFrom(prefix),
    consumer: byteStringFrom(consumer),
    slot,
    lease,
    token: Number(token),
    isDone: done,
    id: byteStringFrom(id),
  };
}

export function releaseFromWire({ name, attempt }: Message<'name', { attempt: string }>): ReleaseOp {
  return { kind: 'release', key: byteStringFrom(name), attempt };
}
