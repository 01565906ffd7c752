/** The actions of the workload's clients: mostly writes, with enough of each kind to exercise every checker. */
import type { Random } from '../../../server/lib/random.ts';
import { type AppendOp, type AppendRecord, decodeList } from '../../verification/checkers/append-op.ts';
import { appendTxn, type SeenList } from '../../verification/checkers/append-txn.ts';
import type { Operation, Range } from '../../verification/checkers/operation.ts';
import { type LoadKeys, ownSpan } from './load-keys.ts';
import type { SentCall } from './member-calls.ts';

export interface ActionContext {
  readonly client: number;
  readonly random: Random;
  readonly keys: LoadKeys;
  /** Returns a value that is unique within the run. */
  freshValue(): string;
  /** The revision of the store before the workload started. */
  readonly firstRevision: number;
  /** Returns the highest revision that any client has seen. */
  newestRevision(): number;
  execute(call: SentCall): Promise<Operation>;
  addAppend(append: AppendRecord): void;
}

export type Action = (context: ActionContext) => Promise<unknown>;

const historyDepthMax = 300;

const putFresh: Action = (context) => {
  const value = context.freshValue();
  return context.execute({ kind: 'put', key: `fresh/${value}`, value });
};

const putOwn: Action = (context) =>
  context.execute({ kind: 'put', key: context.keys.own(context.client), value: context.freshValue() });

const getOwn: Action = (context) => context.execute({ ...get(context.keys.own(context.client)), read: 'linearizable' });

const rangeOwn: Action = (context) =>
  context.execute({ kind: 'range', ...ownSpan, revision: 0, limit: context.random.below(4), read: readOf(context) });

const putRegister: Action = (context) =>
  context.execute({ kind: 'put', key: context.keys.register(context.random), value: context.freshValue() });

const getRegister: Action = (context) =>
  context.execute({ ...get(context.keys.register(context.random)), read: readOf(context) });

const readHistory: Action = (context) => {
  const { client, random, keys } = context;
  const revision = Math.max(context.firstRevision, context.newestRevision() - random.below(historyDepthMax));
  const where = random.below(2) === 0 ? { key: keys.own(client) } : ownSpan;
  return context.execute({ kind: 'range', ...where, revision, limit: 0, read: readOf(context) });
};

/** Compare-and-swap: reads a register, then writes it and a unique marker key if the register is unchanged. */
const swap: Action = async (context) => {
  const key = context.keys.register(context.random);
  const { outcome } = await context.execute({ ...get(key), read: 'linearizable' });
  if (outcome.kind !== 'ok' || outcome.answer.kind !== 'range') return;
  const value = context.freshValue();
  await context.execute({
    kind: 'txn',
    compares: [{ key, target: 'mod', is: 'equal', operand: outcome.answer.kvs[0]?.modRevision ?? 0 }],
    success: [
      { kind: 'put', key, value },
      { kind: 'put', key: `won/${value}`, value: context.freshValue() },
    ],
    failure: [],
  });
};

/** Reads two or three lists in one transaction, then appends to some of them if all are unchanged. */
const append: Action = async (context) => {
  const { client, random } = context;
  const names = context.keys.lists(random);
  const read = await context.execute({ kind: 'txn', compares: [], success: names.map(get), failure: [] });
  const seen = listsIn(read, names);
  if (seen === undefined) return;
  const reads = seen.map(({ key, list }): AppendOp => ({ kind: 'read', key, list }));
  context.addAppend({ client, ops: reads, outcome: 'ok', startMs: read.startMs, endMs: read.endMs });
  const count = 1 + random.below(seen.length);
  const added = seen.slice(0, count).map((list) => ({ ...list, element: context.freshValue() }));
  const written = await context.execute(appendTxn(seen, added));
  context.addAppend({
    client,
    ops: [...reads, ...added.map(({ key, element }): AppendOp => ({ kind: 'append', key, element }))],
    outcome: appendOutcome(written),
    startMs: written.startMs,
    endMs: written.endMs,
  });
};

/** The actions and their weights, in percent. */
const mix: readonly (readonly [number, Action])[] = [
  [32, putFresh],
  [14, putOwn],
  [6, getOwn],
  [4, rangeOwn],
  [8, putRegister],
  [10, getRegister],
  [12, swap],
  [8, append],
  [6, readHistory],
];

export function randomAction(random: Random): Action {
  let left = random.below(mix.reduce((sum, [weight]) => sum + weight, 0));
  for (const [weight, action] of mix) {
    if (left < weight) return action;
    left -= weight;
  }
  throw new Error('the random number exceeds the total weight');
}

function get(key: string): Range {
  return { kind: 'range', key, revision: 0, limit: 0 };
}

function readOf({ random }: ActionContext): 'linearizable' | 'serializable' {
  return random.below(100) < 60 ? 'linearizable' : 'serializable';
}

/** Returns the lists that a transaction read, or undefined if the transaction did not succeed. */
function listsIn({ outcome }: Operation, names: readonly string[]): readonly SeenList[] | undefined {
  if (outcome.kind !== 'ok' || outcome.answer.kind !== 'txn') return undefined;
  const { results } = outcome.answer;
  return names.map((key, place) => {
    const result = results[place];
    const kv = result?.kind === 'range' ? result.kvs[0] : undefined;
    return { key, modRevision: kv?.modRevision ?? 0, list: decodeList(kv?.value ?? '') };
  });
}

function appendOutcome({ outcome }: Operation): AppendRecord['outcome'] {
  if (outcome.kind !== 'ok') return outcome.kind;
  return outcome.answer.kind === 'txn' && outcome.answer.succeeded ? 'ok' : 'failed';
}
