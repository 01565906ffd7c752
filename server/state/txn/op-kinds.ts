/**
 * The table of transaction operations. Validation, permissions, alarms, feature levels and apply all read it, so a new
 * operation changes none of them. A kind without an entry is a compile error.
 */
import type { PlainOp } from '../model/command.ts';
import { ADD } from './add.ts';
import { APPEND } from './append.ts';
import { DELETE_RANGE, PUT, RANGE } from './etcd-ops.ts';
import { FENCE } from './fence.ts';
import type { OpKind } from './op-kind.ts';
import { CLAIM, DISPATCH, ENQUEUE } from './queue.ts';
import { RELEASE } from './release.ts';

const OP_KINDS: { readonly [Op in PlainOp as Op['kind']]: OpKind<Op> } = {
  range: RANGE,
  put: PUT,
  deleteRange: DELETE_RANGE,
  fence: FENCE,
  add: ADD,
  append: APPEND,
  enqueue: ENQUEUE,
  claim: CLAIM,
  dispatch: DISPATCH,
  release: RELEASE,
};

export function lookUpOpKind({ kind }: PlainOp): OpKind<PlainOp> {
  return OP_KINDS[kind];
}

export function isPlainOp(action: { readonly kind: string }): action is PlainOp {
  return Object.hasOwn(OP_KINDS, action.kind);
}
