/** Helpers that extract the reads and writes of a completed operation. */
import type { Answer, Operation, OpAnswer, Put, Range, RangeAnswer, TxnOp } from './operation.ts';

/** An operation with a successful response. */
export interface Answered extends Operation {
  readonly outcome: Extract<Operation['outcome'], { kind: 'ok' }>;
}

export function isAnswered(operation: Operation): operation is Answered {
  return operation.outcome.kind === 'ok';
}

/** Returns whether the response has the right shape for the call. */
export function isFitting(call: Operation['call'], answer: Answer): boolean {
  if (call.kind !== answer.kind) return false;
  if (call.kind !== 'txn' || answer.kind !== 'txn') return true;
  const ops = answer.succeeded ? call.success : call.failure;
  return ops.length === answer.results.length && ops.every((op, index) => op.kind === answer.results[index]?.kind);
}

/** Returns the executed single operations of a call, each with its result. A lease end yields one delete per key. */
export function stepsOf({ call, outcome }: Answered): readonly (readonly [TxnOp, OpAnswer])[] {
  const { answer } = outcome;
  if (answer.kind === 'leaseEnd') return answer.keys.map((key) => [{ kind: 'deleteRange', key }, DELETED]);
  if (call.kind === 'compact' || call.kind === 'leaseEnd' || answer.kind === 'compact') return [];
  if (call.kind !== 'txn') return answer.kind === 'txn' ? [] : [[call, answer]];
  if (answer.kind !== 'txn') return [];
  return (answer.succeeded ? call.success : call.failure).flatMap((op, index) => {
    const result = answer.results[index];
    return result === undefined ? [] : [[op, result] as const];
  });
}

const DELETED: OpAnswer = { kind: 'deleteRange', deleted: 1 };

/** Returns whether the response shows a write, in which case the operation created the revision in its header. */
export function hasWritten(operation: Answered): boolean {
  return stepsOf(operation).some(
    ([, answer]) => answer.kind === 'put' || (answer.kind === 'deleteRange' && answer.deleted > 0),
  );
}

/**
 * Returns whether the call may return stale data. That includes a transaction with two empty branches, which the member
 * evaluates locally.
 */
export function isSerializable({ call }: Operation): boolean {
  if (call.kind === 'txn') return call.success.length === 0 && call.failure.length === 0;
  return call.kind === 'range' && call.read === 'serializable';
}

/** A range read and its result. */
export interface RangeRead {
  readonly query: Range;
  readonly answer: RangeAnswer;
  /** The revision whose state the result shows. */
  readonly revision: number;
  /** True if the result may also include earlier writes of the same transaction, which have the next revision. */
  readonly showsOwn: boolean;
}

export function rangeReadsOf(operation: Answered): readonly RangeRead[] {
  const { revision } = operation.outcome;
  const current = hasWritten(operation) ? revision - 1 : revision;
  let showsOwn = false;
  return stepsOf(operation).flatMap(([query, answer]) => {
    if (query.kind === 'range' && answer.kind === 'range') {
      return query.revision > 0
        ? [{ query, answer, revision: query.revision, showsOwn: false }]
        : [{ query, answer, revision: current, showsOwn }];
    }
    showsOwn = true;
    return [];
  });
}

export function putsOf(call: Operation['call']): readonly Put[] {
  if (call.kind === 'put') return [call];
  return call.kind === 'txn' ? [...call.success, ...call.failure].filter((op) => op.kind === 'put') : [];
}
