/** The actions of a key-value client. */
import { transfer } from './bank-action.ts';
import { compact } from './compact-action.ts';
import { append } from './list-action.ts';
import type { ActionName } from './mix.ts';
import { deleteKey, deleteRange, get, put, range, swapByRevision, swapByValue } from './register-actions.ts';
import { sweep } from './sweep-action.ts';
import type { Action } from './action-context.ts';
import { readOnlyTxn, txn } from './txn-actions.ts';

export const actions: Readonly<Record<ActionName, Action>> = {
  put,
  get,
  range,
  deleteKey,
  deleteRange,
  swapByRevision,
  swapByValue,
  txn,
  readOnlyTxn,
  append,
  transfer,
  compact,
  sweep,
};
