/**
 * The list-append action: reads two or three lists at one revision, then appends to some of them if none has changed.
 * The comparisons make all the reads part of the writing transaction.
 */
import { type AppendOp, decodeList } from '../../checkers/append-op.ts';
import { appendTxn, type SeenList } from '../../checkers/append-txn.ts';
import type { Operation, Txn } from '../../checkers/operation.ts';
import { chance } from './draw.ts';
import { type Action, succeeded, type ActionContext, txnResults } from './action-context.ts';

export const append: Action = async (context) => {
  const { client, random, keys, tally, appends } = context;
  const names = keys.lists(random);
  const read = await context.sendWithRetries(() => readTxn(names));
  const seen = seenLists(names, read);
  if (read === undefined || seen === undefined) return;
  const readOps = seen.map(({ key, list }): AppendOp => ({ kind: 'read', key, list }));
  appends.push({ client, ops: readOps, outcome: 'ok', startMs: read.startMs, endMs: read.endMs });
  const targets = seen.filter((_, place) => place === 0 || chance(random, 60));
  const added = targets.map((list) => ({ ...list, element: element(context) }));
  const written = await context.send(appendTxn(seen, added));
  if (written === undefined) return;
  if (succeeded(written)) tally.add('appends');
  appends.push({
    client,
    ops: [...readOps, ...added.map(({ key, element }): AppendOp => ({ kind: 'append', key, element }))],
    outcome: outcomeOf(written),
    startMs: written.startMs,
    endMs: written.endMs,
  });
};

function readTxn(names: readonly string[]): Txn {
  const success = names.map((key) => ({ kind: 'range', key, revision: 0, limit: 0 }) as const);
  return { kind: 'txn', compares: [], success, failure: [] };
}

function seenLists(names: readonly string[], read: Operation | undefined): readonly SeenList[] | undefined {
  const results = txnResults(read);
  if (results.length === 0) return undefined;
  return names.map((key, place) => {
    const result = results[place];
    const kv = result?.kind === 'range' ? result.kvs[0] : undefined;
    return { key, modRevision: kv?.modRevision ?? 0, list: decodeList(kv?.value ?? '') };
  });
}

/** Returns a unique element without padding, to keep the lists short. */
function element({ client, values }: ActionContext): string {
  return values.token(client);
}

function outcomeOf(written: Operation): 'ok' | 'failed' | 'unknown' {
  if (written.outcome.kind !== 'ok') return written.outcome.kind;
  return succeeded(written) ? 'ok' : 'failed';
}
