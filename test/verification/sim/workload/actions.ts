/** The actions of a key-value client. */
import { transfer } from './bank-action.js';
import { compact } from './compact-action.js';
import { append } from './list-action.js';
import type { ActionName } from './mix.js';
import { deleteKey, deleteRange, get, put, range, swapByRevision, swapByValue } from './register-actions.js';
import { sweep } from './sweep-action.js';
import type { Action } from './action-context.js';
import { readOnlyTxn, txn } from './txn-actions.js';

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
