/** Actions that send random transactions, with comparisons and with reads and writes in both branches. */
import type { Compare, Txn, TxnOp } from '../../checkers/operation.ts';
import { between, chance, pick } from './draw.ts';
import { someRevision } from './register-actions.ts';
import { fresh, type Action, type ActionContext } from './action-context.ts';

export const txn: Action = (context) => context.sendWithRetries(() => drawTxn(context, drawOps));

export const readOnlyTxn: Action = (context) => context.sendWithRetries(() => drawTxn(context, drawReads));

function drawTxn(context: ActionContext, ops: (context: ActionContext, count: number) => readonly TxnOp[]): Txn {
  const { random } = context;
  return {
    kind: 'txn',
    compares: Array.from({ length: random.below(4) }, () => drawCompare(context)),
    success: ops(context, random.below(5)),
    failure: ops(context, random.below(4)),
  };
}

/** Draws a comparison that usually holds for the key's last seen state. */
function drawCompare(context: ActionContext): Compare {
  const { random, keys, client, sightings } = context;
  const key = keys.any(client, random);
  const { value, modRevision, version = 1, createRevision = modRevision } = sightings.of(key);
  if (modRevision > 0 && chance(random, 25)) return { key, target: 'value', is: 'equal', operand: value };
  const target = pick(random, ['version', 'create', 'mod'] as const);
  const seen = { version, create: createRevision, mod: modRevision }[target];
  const is = pick(random, ['equal', 'equal', 'greater', 'less'] as const);
  const beside = { equal: 0, greater: -1, less: 1 }[is];
  return { key, target, is, operand: Math.max(0, seen + (chance(random, 15) ? between(random, -2, 2) : beside)) };
}

function drawReads(context: ActionContext, count: number): readonly TxnOp[] {
  return Array.from({ length: count }, () => drawRead(context));
}

/** Draws the operations of a branch. It avoids writing a key twice, which the server would reject. */
function drawOps(context: ActionContext, count: number): readonly TxnOp[] {
  const { random, keys, client } = context;
  const ops: TxnOp[] = [];
  while (ops.length < count) {
    const roll = random.below(100);
    let op: TxnOp;
    if (roll < 40) op = { kind: 'put', key: keys.any(client, random), value: fresh(context) };
    else if (roll < 50) op = { kind: 'deleteRange', key: keys.any(client, random) };
    else if (roll < 60) op = { kind: 'deleteRange', ...keys.span(random) };
    else op = drawRead(context);
    ops.push(ops.some((other) => clashes(op, other)) ? drawRead(context) : op);
  }
  return ops;
}

function drawRead(context: ActionContext): TxnOp {
  const { random, keys, client } = context;
  return {
    kind: 'range',
    ...(chance(random, 60) ? { key: keys.any(client, random) } : keys.span(random)),
    revision: chance(random, 15) ? someRevision(context) : 0,
    limit: chance(random, 20) ? between(random, 1, 3) : 0,
  };
}

function clashes(a: TxnOp, b: TxnOp): boolean {
  if (a.kind === 'put' && b.kind === 'put') return a.key === b.key;
  if (a.kind === 'put' && b.kind === 'deleteRange') return isWithin(a.key, b);
  return a.kind === 'deleteRange' && b.kind === 'put' && isWithin(b.key, a);
}

function isWithin(key: string, where: { readonly key: string; readonly rangeEnd?: string }): boolean {
  return where.rangeEnd === undefined ? key === where.key : key >= where.key && key < where.rangeEnd;
}
