/** The `get`, `put`, `del` and `txn` commands. */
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
import { localReadNote } from '../cluster/members.js';
import { hexId, idFrom } from '../cluster/ids.js';
import { clientRange, isSingle, rangeFrom, type WireRange } from '../cluster/ranges.js';
import { Failure, usageError } from '../core/failure.js';
import type { ParsedOptions } from '../core/options.js';
import { escapeMultiline, formatBytes, jsonText, oneLine, pluralize } from '../output/text.js';
import { listView, type View } from '../output/view.js';
import type { Call, Command } from './command.js';
import { parseTxn } from './txn-script.js';

const orders = { ascend: RangeRequest_SortOrder.ASCEND, descend: RangeRequest_SortOrder.DESCEND } as const;
const targets = {
  key: RangeRequest_SortTarget.KEY,
  version: RangeRequest_SortTarget.VERSION,
  create: RangeRequest_SortTarget.CREATE,
  modify: RangeRequest_SortTarget.MOD,
  value: RangeRequest_SortTarget.VALUE,
} as const;

export const get: Command = async (call) => {
  const { args, opts } = call;
  const range = rangeFrom(args, opts);
  const { admin, namespace } = await call.cluster();
  const found = await readRange(admin, range, { ...readOptionsFrom(opts), namespace, serializable: isLocal(opts) });
  const note = isLocal(opts) ? await localReadNote(admin, found.member) : undefined;
  if (opts.has('count-only')) return { ...countView(found), note };
  if (!isSingle(range)) return entriesView(found, opts, note);
  const [entry] = found.entries;
  if (entry === undefined) throw new Failure('notFound', `there is no key ${JSON.stringify(args[0])}`);
  return { ...valueView(entry, opts.has('keys-only')), note };
};

/** Returns whether a serializable read was requested, with `--local` or with etcdctl's `--consistency=s`. */
export function isLocal(opts: ParsedOptions): boolean {
  return opts.has('local') || opts.oneOf('consistency', ['l', 's']) === 's';
}

function readOptionsFrom(opts: ParsedOptions): ReadOptions {
  const order = opts.oneOf('order', ['ascend', 'descend']);
  const target = opts.oneOf('sort-by', ['key', 'version', 'create', 'modify', 'value']);
  return {
    limit: opts.number('limit') ?? 0,
    revision: BigInt(opts.number('rev') ?? 0),
    keysOnly: opts.has('keys-only'),
    countOnly: opts.has('count-only'),
    ...(order !== undefined && { sortOrder: orders[order] }),
    ...(target !== undefined && { sortTarget: targets[target] }),
  };
}

function countView({ count, revision }: Found): View {
  return { json: { count, revision }, text: () => `${count}`, raw: () => `${count}` };
}

function valueView(entry: Entry, isKeyAlone: boolean): View {
  const bytes = isKeyAlone ? entry.key : entry.value;
  return { json: entry, text: () => escapeMultiline(formatBytes(bytes)), raw: () => bytes };
}

function entriesView({ entries, more, count, revision }: Found, opts: ParsedOptions, note: string | undefined): View {
  const [keysOnly, valuesOnly] = [opts.has('keys-only'), opts.has('print-value-only')];
  const keys = { title: 'KEY', of: ({ key }: Entry) => formatBytes(key) };
  const values = { title: 'VALUE', of: ({ value }: Entry) => formatBytes(value) };
  const columns = keysOnly ? [keys] : valuesOnly ? [values] : [keys, values];
  return listView({
    rows: entries,
    columns,
    raw: ({ key, value }) => (valuesOnly ? value : key),
    json: (entry) => entry.toJSON(),
    document: (items) => ({ entries: items, more, count, revision }),
    none: 'no keys found',
    note: note ?? (more ? `${entries.length} of ${pluralize(count, 'key')}` : undefined),
  });
}

/** Writes a key. With `--if-rev` or `--if-absent`, the write is a conditional transaction. */
export const put: Command = async (call) => {
  const { args, opts, host } = call;
  const [key = '', text] = args;
  const value = text ?? (await host.readInput());
  const options = { ...leaseFrom(opts), prevKv: opts.has('prev-kv') };
  const [revision, isAbsent] = [opts.number('if-rev', 1), opts.has('if-absent')];
  if (revision !== undefined && isAbsent) throw usageError('--if-rev and --if-absent are mutually exclusive');
  const client = await (await call.cluster()).client();
  if (revision === undefined && !isAbsent) return writtenView(await client.kv.put(key, value, options));
  const { ok, results } = await client
    .txn()
    .if(revision === undefined ? cmp(key).absent() : cmp(key).modRevision.equals(revision as Revision))
    .then(write(key, value, options))
    .else(read(key))
    .commit();
  if (!ok) throw notAsExpected(key, results[0]);
  return writtenView(results[0]);
};

export const del: Command = async (call) => {
  const { args, opts, output } = call;
  const wire = rangeFrom(args, opts);
  const range = clientRange(wire);
  const expected = opts.number('if-rev', 1);
  const prevKv = opts.has('prev-kv');
  const client = await (await call.cluster()).client();
  if (expected !== undefined) return deleteIf(call, wire, expected as Revision);
  const result = await client.kv.delete(range, { prevKv });
  await output.show(deletedView(result));
  if (result.deleted > 0 || !isSingle(wire)) return 'done';
  throw new Failure('notFound', `there was no key ${JSON.stringify(args[0])}`);
};

async function deleteIf({ cluster, args, opts }: Call, wire: WireRange, modRevision: Revision): Promise<View> {
  if (!isSingle(wire)) throw usageError('--if-rev needs a single key, not a range');
  const client = await (await cluster()).client();
  const { ok, results } = await client
    .txn()
    .if(cmp(wire.key).modRevision.equals(modRevision))
    .then(deletion(wire.key, { prevKv: opts.has('prev-kv') }))
    .else(read(wire.key))
    .commit();
  if (!ok) throw notAsExpected(args[0] ?? '', results[0]);
  return deletedView(results[0]);
}

function leaseFrom(opts: ParsedOptions): { readonly lease?: LeaseId; readonly keepLease?: boolean } {
  const lease = opts.text('lease');
  if (opts.has('keep-lease')) {
    if (lease !== undefined) throw usageError('--lease and --keep-lease are mutually exclusive');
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

export const txn: Command = async ({ output, host, cluster }) => {
  const { conditions, success, failure } = parseTxn(await host.readInput());
  const client = await (await cluster()).client();
  const { ok, revision, results } = await client
    .txn()
    .if(...conditions)
    .then(...success)
    .else(...failure)
    .commit();
  const lines = results.map((result) => jsonText(result));
  await output.show({
    json: { ok, revision, results },
    text: () => [ok ? 'the conditions hold' : 'a condition does not hold', ...lines].map(oneLine).join('\n'),
    raw: () => lines.map((line) => `${line}\n`).join(''),
  });
  return ok ? 'done' : 'conditionFalse';
};
