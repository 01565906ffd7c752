/**
 * The table of transaction operations. Validation, permissions, alarms, feature levels and apply all read it, so a new
 * operation changes none of them. A kind without an entry is a compile error.
 */
import type { PlainOp } from '../model/command.js';
import { ADD } from './add.js';
import { APPEND } from './append.js';
import { DELETE_RANGE, PUT, RANGE } from './etcd-ops.js';
import { FENCE } from './fence.js';
import type { OpKind } from './op-kind.js';
import { CLAIM, DISPATCH, ENQUEUE } from './queue.js';
import { RELEASE } from './release.js';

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
