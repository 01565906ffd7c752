/** The `get`, `put`, `add`, `append`, `del` and `txn` commands. */
import {
  type Client,
  cmp,
  type Condition,
  del as deletion,
  type DeleteResult,
  get as read,
  leaseId,
  type LeaseOptions,
  type Op,
  put as write,
  type PutResult,
  type Revision,
} from '../../client/index.ts';
import { RangeRequest_SortOrder, RangeRequest_SortTarget } from '../../proto/gen/etcd/kv.ts';
import { formatId } from '../../common/format.ts';
import { type Entry, type Found, type ReadOptions, readRange } from '../inspect/keys.ts';
import { localReadNote } from '../inspect/members.ts';
import { parseLeaseId } from '../inspect/leases.ts';
import { checkRangeOption, clientRange, isSingle, rangeFrom, writtenRangeFrom } from '../inspect/ranges.ts';
import { Failure, usageError } from '../core/failure.ts';
import { type ParsedOptions, wholeNumber } from '../core/options.ts';
import { escapeMultiline, oneLine } from '../../common/control-characters.ts';
import { formatBytes, jsonText, pluralize } from '../output/text.ts';
import { listView, type View } from '../output/view.ts';
import type { Command } from './command.ts';
import { parseTxn } from './txn-script.ts';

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
  const keysOnly = opts.has('keys-only');
  const valuesOnly = opts.has('print-value-only');
  const keys = { title: 'KEY', of: ({ key }: Entry) => formatBytes(key) };
  const values = { title: 'VALUE', of: ({ value }: Entry) => formatBytes(value) };
  const columns = keysOnly ? [keys] : valuesOnly ? [values] : [keys, values];
  return listView({
    rows: entries,
    columns,
    raw: ({ key, value }) => (valuesOnly ? value : key),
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
  const options = { ...leaseFrom(opts, opts.has('keep-lease')), prevKv: opts.has('prev-kv') };
  const revision = opts.number('if-rev', 1);
  const isAbsent = opts.has('if-absent');
  if (revision !== undefined && isAbsent) throw usageError('--if-rev and --if-absent are mutually exclusive');
  const client = await (await call.cluster()).client();
  if (revision === undefined && !isAbsent) return writtenView(await client.kv.put(key, value, options));
  const condition = revision === undefined ? cmp(key).absent() : cmp(key).modRevision.equals(revision as Revision);
  return writtenView(await commitIf(client, key, condition, write(key, value, options)));
};

export const add: Command = async ({ args, opts, cluster }) => {
  const [key = '', text = '1'] = args;
  const delta = wholeNumber('DELTA', text, Number.MIN_SAFE_INTEGER);
  const [min, max] = ['min', 'max'].map((name) => opts.number(name, Number.MIN_SAFE_INTEGER));
  const ttl = opts.duration('ttl');
  const { ok, value, revision } = await (await (await cluster()).client()).kv.add(key, delta, { min, max, ttl });
  if (ok) return { json: { value, revision }, text: () => `${value}`, raw: () => `${value}` };
  const message = `nothing was written: ${JSON.stringify(key)} is ${value}, and ${value + delta} is out of bounds`;
  throw new Failure('conditionFalse', message, { outcome: 'notApplied' });
};

export const append: Command = async ({ args, opts, host, cluster }) => {
  const [prefix = '', text] = args;
  const options = leaseFrom(opts, false);
  const value = text ?? (await host.readInput());
  const { key, revision } = await (await (await cluster()).client()).kv.append(prefix, value, options);
  return { json: { key, revision }, text: () => oneLine(key), raw: () => key };
};

export const del: Command = async (call) => {
  const { args, opts, output } = call;
  const wire = writtenRangeFrom(args, opts);
  checkRangeOption(args.length === 2, opts);
  const [key = ''] = args;
  const expected = opts.number('if-rev', 1);
  const prevKv = opts.has('prev-kv');
  const client = await (await call.cluster()).client();
  if (expected !== undefined) {
    if (!isSingle(wire)) throw usageError('--if-rev needs a single key, not a range');
    const condition = cmp(key).modRevision.equals(expected as Revision);
    return deletedView(await commitIf(client, key, condition, deletion(key, { prevKv })));
  }
  const result = await client.kv.delete(clientRange(wire), { prevKv });
  await output.show(deletedView(result));
  if (result.deleted > 0 || !isSingle(wire)) return 'done';
  throw new Failure('notFound', `there was no key ${JSON.stringify(key)}`);
};

/** Applies `op` if `condition` holds. Otherwise throws a Failure that describes the current state of `key`. */
async function commitIf<Result>(client: Client, key: string, condition: Condition, op: Op<Result>): Promise<Result> {
  const { ok, results } = await client.txn().if(condition).then(op).else(read(key)).commit();
  if (ok) return results[0];
  const [current] = results;
  const found = current === null ? 'does not exist' : `has mod revision ${current.modRevision}`;
  throw new Failure('conditionFalse', `nothing was written: ${JSON.stringify(key)} ${found}`, {
    outcome: 'notApplied',
  });
}

function leaseFrom(opts: ParsedOptions, keepLease: boolean): LeaseOptions {
  const lease = opts.text('lease');
  const ttl = opts.duration('ttl');
  if (keepLease && lease !== undefined) throw usageError('--lease and --keep-lease are mutually exclusive');
  if (ttl !== undefined && (keepLease || lease !== undefined))
    throw usageError('--ttl cannot be combined with a lease');
  if (keepLease) return { keepLease };
  return lease === undefined ? { ttl } : { lease: leaseId(formatId(parseLeaseId('--lease', lease))) };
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

export const txn: Command = async ({ host, cluster }) => {
  const { conditions, success, failure } = parseTxn(await host.readInput());
  const client = await (await cluster()).client();
  const { ok, revision, results } = await client
    .txn()
    .if(...conditions)
    .then(...success)
    .else(...failure)
    .commit();
  const lines = results.map((result) => jsonText(result));
  return {
    json: { ok, revision, results },
    text: () => [ok ? 'the conditions hold' : 'a condition does not hold', ...lines].map(oneLine).join('\n'),
    raw: () => lines.map((line) => `${line}\n`).join(''),
    exit: ok ? 'done' : 'conditionFalse',
  };
};
