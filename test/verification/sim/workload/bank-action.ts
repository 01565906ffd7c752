/** The bank workload's action: transfers money between two accounts, if neither has changed since they were read. */
import type { Compare, KeyValue, Operation, Put, Txn } from '../../checkers/operation.ts';
import { balanceOf, OPENING_BALANCE } from './bank.ts';
import { between, pickSome } from './draw.ts';
import { fresh, type Action, succeeded, type ActionContext } from './action-context.ts';

export const transfer: Action = async (context) => {
  const { random, keys, tally } = context;
  const { key, rangeEnd, accounts } = keys.bank();
  const read = await context.sendWithRetries(() => ({
    kind: 'range',
    key,
    rangeEnd,
    revision: 0,
    limit: 0,
    read: 'linearizable',
  }));
  if (read?.outcome.kind !== 'ok') return;
  const [from, to] = pickSome(random, kvsOf(read), 2);
  if (from === undefined || to === undefined) {
    await context.send(opening(context, accounts));
    return;
  }
  const moved = await context.send(move(context, from, to));
  if (succeeded(moved)) tally.add('transfers');
};

function opening(context: ActionContext, accounts: readonly string[]): Txn {
  return {
    kind: 'txn',
    compares: accounts.map((key): Compare => ({ key, target: 'create', is: 'equal', operand: 0 })),
    success: accounts.map((key) => balance(context, key, OPENING_BALANCE)),
    failure: [],
  };
}

function move(context: ActionContext, from: KeyValue, to: KeyValue): Txn {
  const amount = between(context.random, 1, 30);
  return {
    kind: 'txn',
    compares: [from, to].map(
      ({ key, modRevision }): Compare => ({ key, target: 'mod', is: 'equal', operand: modRevision }),
    ),
    success: [
      balance(context, from.key, balanceOf(from.value) - amount),
      balance(context, to.key, balanceOf(to.value) + amount),
    ],
    failure: [],
  };
}

function balance(context: ActionContext, key: string, amount: number): Put {
  return { kind: 'put', key, value: fresh(context, String(amount)) };
}

function kvsOf({ outcome }: Operation): readonly KeyValue[] {
  return outcome.kind === 'ok' && outcome.answer.kind === 'range' ? outcome.answer.kvs : [];
}
