/** The `get`, `put` and `del` commands. */
import {
  cmp,
  del as deletion,
  type DeleteResult,
  get as read,
  type KeyValue,
  type LeaseId,
  leaseId,
  put as write,
  type PutResult,
  type Revision,
} from '@quorate/client';
import { RangeRequest_SortOrder, RangeRequest_SortTarget } from '@quorate/proto/etcd/kv.js';
import { type Entry, type Found, type ReadOptions, readRange } from '../cluster/keys.js';
import { fromMember } from '../cluster/local-answer.js';
import { hexId, idFrom } from '../cluster/ids.js';
import { clientRange, isSingle, rangeFrom, type WireRange } from '../cluster/ranges.js';
import { Failure, misuse } from '../core/failure.js';
import type { Given } from '../core/options.js';
import { counted, manyLines, oneLine, shownBytes } from '../output/text.js';
import { listView, type View } from '../output/view.js';
import type { Call, Command } from './command.js';

const orders = { ascend: RangeRequest_SortOrder.ASCEND, descend: RangeRequest_SortOrder.DESCEND } as const;
const targets = {
  key: RangeRequest_SortTarget.KEY,
  version: RangeRequest_SortTarget.VERSION,
  create: RangeRequest_SortTarget.CREATE,
  modify: RangeRequest_SortTarget.MOD,
  value: RangeRequest_SortTarget.VALUE,
} as const;

export const get: Command = async (call) => {
  const { args, given, output } = call;
  const range = rangeFrom(args, given);
  const isOne = isSingle(range);
  const { admin, namespace } = await call.cluster();
  const found = await readRange(admin, range, { ...wishesFrom(given), namespace, serializable: isLocal(given) });
  const note = isLocal(given) ? await fromMember(admin, found.member) : undefined;
  if (given.has('count-only')) {
    await output.show({ ...countView(found), note });
    return 'done';
  }
  const [entry] = found.entries;
  if (isOne && entry === undefined) throw new Failure('notFound', `there is no key ${JSON.stringify(args[0])}`);
  if (isOne && entry !== undefined) await output.show({ ...valueView(entry, given.has('keys-only')), note });
  else await output.show(entriesView(found, given, note));
  return 'done';
};

/** Returns whether a serializable read was requested, with `--local` or with etcdctl's `--consistency=s`. */
export function isLocal(given: Given): boolean {
  return given.has('local') || given.oneOf('consistency', ['l', 's']) === 's';
}

function wishesFrom(given: Given): ReadOptions {
  const order = given.oneOf('order', ['ascend', 'descend']);
  const target = given.oneOf('sort-by', ['key', 'version', 'create', 'modify', 'value']);
  return {
    limit: given.number('limit') ?? 0,
    revision: BigInt(given.number('rev') ?? 0),
    keysOnly: given.has('keys-only'),
    countOnly: given.has('count-only'),
    ...(order !== undefined && { sortOrder: orders[order] }),
    ...(target !== undefined && { sortTarget: targets[target] }),
  };
}

function countView({ count, revision }: Found): View {
  return { json: { count, revision }, text: () => `${count}`, raw: () => `${count}` };
}

function valueView(entry: Entry, isKeyAlone: boolean): View {
  const bytes = isKeyAlone ? entry.key : entry.value;
  return { json: entry, text: () => manyLines(shownBytes(bytes)), raw: () => bytes };
}

function entriesView({ entries, more, count, revision }: Found, given: Given, note: string | undefined): View {
  const [keysOnly, valuesOnly] = [given.has('keys-only'), given.has('print-value-only')];
  const keys = { title: 'KEY', of: ({ key }: Entry) => shownBytes(key) };
  const values = { title: 'VALUE', of: ({ value }: Entry) => shownBytes(value) };
  const columns = keysOnly ? [keys] : valuesOnly ? [values] : [keys, values];
  return listView({
    rows: entries,
    columns,
    raw: ({ key, value }) => (valuesOnly ? value : key),
    json: (entry) => entry.toJSON(),
    document: (items) => ({ entries: items, more, count, revision }),
    none: 'no keys there',
    note: note ?? (more ? `${entries.length} of ${counted(count, 'key')}` : undefined),
  });
}

/** Writes a key. With `--if-rev` or `--if-absent`, the write is a conditional transaction. */
export const put: Command = async (call) => {
  const { args, given, output, host } = call;
  const [key = '', text] = args;
  const value = text ?? (await host.readInput());
  const options = { ...leaseFrom(given), prevKv: given.has('prev-kv') };
  const [revision, isAbsent] = [given.number('if-rev', 1), given.has('if-absent')];
  if (revision !== undefined && isAbsent) throw misuse('--if-rev and --if-absent exclude each other');
  const client = await (await call.cluster()).client();
  if (revision === undefined && !isAbsent) {
    const done = await client.kv.put(key, value, options);
    await output.show(writtenView(done));
    return 'done';
  }
  const { ok, results } = await client
    .txn()
    .if(revision === undefined ? cmp(key).absent() : cmp(key).modRevision.equals(revision as Revision))
    .then(write(key, value, options))
    .else(read(key))
    .commit();
  if (!ok) throw notAsExpected(key, results[0]);
  await output.show(writtenView(results[0]));
  return 'done';
};

export const del: Command = async (call) => {
  const { args, given, output } = call;
  const wire = rangeFrom(args, given);
  const range = clientRange(wire);
  const expected = given.number('if-rev', 1);
  const prevKv = given.has('prev-kv');
  const client = await (await call.cluster()).client();
  if (expected !== undefined) return deleteIf(call, wire, expected as Revision);
  const result = await client.kv.delete(range, { prevKv });
  await output.show(deletedView(result));
  if (result.deleted > 0 || !isSingle(wire)) return 'done';
  throw new Failure('notFound', `there was no key ${JSON.stringify(args[0])}`);
};

async function deleteIf(
  { cluster, output, args, given }: Call,
  wire: WireRange,
  modRevision: Revision,
): Promise<'done'> {
  if (!isSingle(wire)) throw misuse('--if-rev is about one key');
  const client = await (await cluster()).client();
  const { ok, results } = await client
    .txn()
    .if(cmp(wire.key).modRevision.equals(modRevision))
    .then(deletion(wire.key, { prevKv: given.has('prev-kv') }))
    .else(read(wire.key))
    .commit();
  if (!ok) throw notAsExpected(args[0] ?? '', results[0]);
  await output.show(deletedView(results[0]));
  return 'done';
}

function leaseFrom(given: Given): { readonly lease?: LeaseId; readonly keepLease?: boolean } {
  const lease = given.text('lease');
  if (given.has('keep-lease')) {
    if (lease !== undefined) throw misuse('--lease and --keep-lease exclude each other');
    return { keepLease: true };
  }
  return lease === undefined ? {} : { lease: leaseId(hexId(idFrom('--lease', lease))) };
}

function deletedView(result: DeleteResult): View {
  return {
    json: result,
    text: () =>
      [`${result.deleted}`, ...(result.prev ?? []).map((kv) => `${kv.key}  ${kv.text()}`)].map(oneLine).join('\n'),
    raw: () => `${result.deleted}`,
  };
}

function writtenView({ revision, prev }: PutResult): View {
  const before = prev === undefined || prev === null ? '' : `, before: ${prev.text()}`;
  return { json: { revision, prev }, text: () => oneLine(`revision ${revision}${before}`), raw: () => `${revision}` };
}

function notAsExpected(key: string, current: KeyValue | null): Failure {
  const found = current === null ? 'does not exist' : `has mod revision ${current.modRevision}`;
  return new Failure('conditionFalse', `nothing was written: ${JSON.stringify(key)} ${found}`, {
    outcome: 'notApplied',
  });
}
