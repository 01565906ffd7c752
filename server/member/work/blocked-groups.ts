/**
 * Finds the job that blocks a group of a queue, and keeps such groups from filling the queue. The state machine does the
 * latter only for dead letters. For a failing job, the member that receives a new job of the group lowers that job's
 * `maxDepth`. Only the result is logged, so this rule needs no feature level.
 */
import { groupOfId, storedGroupId } from '../../../common/recipes/queue-groups.ts';
import { decodeJobHeader, isFailingHead } from '../../../common/recipes/queue.ts';
import type { ByteString } from '../../lib/bytes.ts';
import type { EnqueueOp, TxnCommand, TxnOp } from '../../state/model/command.ts';
import { type KeyRange, prefixKeyRange } from '../../state/model/key-range.ts';
import { type Refusal, refuse } from '../../state/model/refusal.ts';
import type { KeyValue } from '../../state/model/result.ts';
import { formatPosition } from '../../state/txn/append.ts';
import { recordOf, type WorkState } from './work-state.ts';

type KeyIndex = WorkState['machine']['keyIndex'];

/** The most ready jobs, and the most active jobs, that are searched for the head of one group. */
const SEARCHED_JOBS_MAX = 2_000;

/** Returns the head of a group if it is a dead letter or keeps failing. `prefix` is that of the queue. */
export function blockingJobOf(keyIndex: KeyIndex, prefix: ByteString, group: ByteString): KeyValue | undefined {
  const mark = keyIndex.live(`${prefix}heads/${group}`);
  if (mark === undefined) return undefined;
  const head = mark.value === '' ? retriedHeadOf(keyIndex, prefix, group, mark) : keyIndex.live(prefix + mark.value);
  if (head === undefined || mark.value.startsWith('dead/')) return head;
  const job = decodeJobHeader(recordOf(head));
  return job !== undefined && isFailingHead(job) ? head : undefined;
}

/** Searches for a head that is ready or active after a backoff. The end of the backoff was the last write of `mark`. */
function retriedHeadOf(
  keyIndex: KeyIndex,
  prefix: ByteString,
  group: ByteString,
  mark: KeyValue,
): KeyValue | undefined {
  const hasHadBackoff = mark.version > 1;
  if (!hasHadBackoff) return undefined;
  const search = (range: KeyRange): KeyValue | undefined => {
    let found: KeyValue | undefined;
    let left = SEARCHED_JOBS_MAX;
    keyIndex.everyLive(range, (kv) => {
      if (storedGroupId(kv.value) === group) found = kv;
      return found === undefined && (left -= 1) > 0;
    });
    return found;
  };
  const readyAt = (main: number): ByteString => `${prefix}ready/${formatPosition({ main, sub: 0 })}`;
  const requeued = { key: readyAt(mark.modRevision), rangeEnd: readyAt(mark.modRevision + 1) };
  return search(requeued) ?? search(prefixKeyRange(`${prefix}active/`));
}

export interface LimitedTxn {
  readonly command: TxnCommand;
  /** Names the group in a refusal that a lowered limit has caused. */
  readonly explain: (refusal: Refusal) => Refusal;
}

/** Lets the new jobs of failing groups use only half of their queue. Returns undefined if `txn` has no such job. */
export function limitBlockedGroups(keyIndex: KeyIndex, txn: TxnCommand): LimitedTxn | undefined {
  if (!addsToGroup(txn)) return undefined;
  const lowered: EnqueueOp[] = [];
  const limitOp = (op: TxnOp): TxnOp => {
    if (op.kind === 'txn') return limitTxn(op);
    if (op.kind !== 'enqueue' || !addsToGroup(op)) return op;
    const group = storedGroupId(op.value);
    const blocker = group === undefined ? undefined : blockingJobOf(keyIndex, op.key, group);
    if (blocker === undefined || blocker.key.startsWith(`${op.key}dead/`)) return op;
    lowered.push(op);
    return { ...op, maxDepth: loweredDepth(op) };
  };
  const limitTxn = (one: TxnCommand): TxnCommand => ({
    ...one,
    success: one.success.map(limitOp),
    failure: one.failure.map(limitOp),
  });
  const command = limitTxn(txn);
  return lowered.length === 0 ? undefined : { command, explain: (refusal) => explained(refusal, lowered) };
}

function addsToGroup(op: TxnOp): boolean {
  if (op.kind === 'txn') return op.success.some(addsToGroup) || op.failure.some(addsToGroup);
  return op.kind === 'enqueue' && op.maxDepth > 0 && op.maxGroupDepth !== undefined;
}

/** Returns the lowest depth at which the queue is more than half full. */
function loweredDepth({ maxDepth }: EnqueueOp): number {
  return Math.floor(maxDepth / 2) + 1;
}

/** The texts of the state machine's refusals never change. */
function explained(refusal: Refusal, lowered: readonly EnqueueOp[]): Refusal {
  const [, depth, limit] = /^(\d+) jobs, and the limit is (\d+)$/.exec(refusal.detail) ?? [];
  const op = lowered.find((one) => loweredDepth(one) === Number(limit));
  if (refusal.code !== 'QUEUE_FULL' || op === undefined) return refusal;
  const group = JSON.stringify(groupOfId(storedGroupId(op.value) ?? ''));
  return refuse(
    'QUEUE_FULL',
    `a failed job blocks the group ${group}, and the queue has ${depth} jobs, more than half of ${op.maxDepth}`,
  );
}
