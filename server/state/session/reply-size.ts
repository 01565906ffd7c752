/** Estimates the memory that a stored session reply takes. The estimate is identical on every member. */
import type { KeyValue, CommandOutcome, TxnOpResult } from '../model/result.ts';

/** The fixed cost of a reply, and of each transaction operation in it. */
const REPLY_BYTES = 128;
const KEY_VALUE_BYTES = 64;
const QUERY_BYTES = 192;

export function replyBytes(outcome: CommandOutcome): number {
  // Apply compares this size with a limit, so a released text must keep its length.
  if (!outcome.ok) return REPLY_BYTES + outcome.detail.length;
  const { result } = outcome;
  if (result.kind === 'put' || result.kind === 'deleteRange' || result.kind === 'txn') return opReplyBytes(result);
  return REPLY_BYTES;
}

/** The result of a transaction operation or standalone request. It omits `revision`, which REPLY_BYTES covers. */
type Op = TxnOpResult extends infer Result ? (Result extends unknown ? Omit<Result, 'revision'> : never) : never;

function opReplyBytes(op: Op): number {
  switch (op.kind) {
    case 'put':
      return REPLY_BYTES + (op.prevKv === undefined ? 0 : bytesOfKv(op.prevKv));
    case 'deleteRange':
      return op.prevKvs.reduce((bytes, kv) => bytes + bytesOfKv(kv), REPLY_BYTES);
    case 'range':
      return REPLY_BYTES + QUERY_BYTES + op.query.key.length + op.query.rangeEnd.length;
    case 'add':
      return REPLY_BYTES;
    case 'append':
      return REPLY_BYTES + op.key.length;
    case 'txn':
      return op.results.reduce((bytes, result) => bytes + opReplyBytes(result), REPLY_BYTES);
  }
}

function bytesOfKv({ key, value }: KeyValue): number {
  return KEY_VALUE_BYTES + key.length + value.length;
}
