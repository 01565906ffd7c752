/**
 * The sweep action: a transaction that mixes puts with an open-ended range delete. etcd allows that, so one revision
 * can write a key twice. The last put survives, which lets reads identify the revision.
 */
import type { TxnOp } from '../../checkers/operation.ts';
import { chance } from './draw.ts';
import { fresh, type Action } from './action-context.ts';

export const sweep: Action = (context) => {
  const { key, rangeEnd, names } = context.keys.swept(context.random);
  const before = names.slice(1).filter(() => chance(context.random, 50));
  const after = names.slice(0, 1);
  const clear: TxnOp = { kind: 'deleteRange', key, rangeEnd };
  const put = (name: string): TxnOp => ({ kind: 'put', key: name, value: fresh(context) });
  return context.sendWithRetries(() => {
    return { kind: 'txn', compares: [], success: [...before.map(put), clear, ...after.map(put)], failure: [] };
  });
};
