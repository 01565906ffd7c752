/** Parses one request of a transaction script: `put`, `get` or `del` with the flags of etcdctl. */
import { del, get, type KeyRange, type LeaseId, leaseId, type Op, put, type Revision } from '../../client/index.ts';
import { parseBoolean } from '../../common/flag-values.ts';
import { formatId } from '../../common/format.ts';
import { parseLeaseId } from '../inspect/leases.ts';
import { BOUNDLESS, checkRangeOption, keyAfter } from '../inspect/ranges.ts';
import { usageError } from '../core/failure.ts';
import { ParsedOptions } from '../core/options.ts';
import { splitWords, unquote } from './txn-strings.ts';

interface Request {
  readonly flags: readonly string[];
  readonly build: (args: readonly Buffer[], opts: ParsedOptions) => Op<unknown>;
}

const requests = new Map<string, Request>([
  ['put', { flags: ['lease', 'prev-kv', 'ignore-lease', 'ignore-value'], build: buildPut }],
  [
    'get',
    {
      // As in etcdctl, --print-value-only has no effect inside a transaction.
      flags: [
        'prefix',
        'from-key',
        'rev',
        'limit',
        'order',
        'sort-by',
        'keys-only',
        'count-only',
        'consistency',
        'print-value-only',
      ],
      build: buildGet,
    },
  ],
  ['del', { flags: ['prefix', 'from-key', 'range', 'all', 'prev-kv'], build: buildDelete }],
]);

const flagsWithValue = new Set(['lease', 'rev', 'limit', 'order', 'sort-by', 'consistency']);

const exclusiveFlags = [
  ['prefix', 'from-key'],
  ['keys-only', 'count-only'],
] as const;

export function parseRequest(line: string): Op<unknown> {
  const words = splitWords(line);
  const terminator = words.findIndex((word) => word.toString() === '--');
  const { plain, flags } = separateFlags(terminator === -1 ? words : words.slice(0, terminator));
  const [verb = '', ...args] = [...plain, ...(terminator === -1 ? [] : words.slice(terminator + 1))];
  const name = verb.toString();
  const request = requests.get(name);
  if (request === undefined)
    throw usageError('expected put, get or del', 'empty lines separate conditions, then and else');
  const unknown = flags.keys().find((flag) => !request.flags.includes(flag));
  if (unknown !== undefined)
    throw usageError(`${name} does not take --${unknown}`, `it takes --${request.flags.join(', --')}`);
  if (args.length > 2) throw usageError('too many arguments', 'quote a key or value that contains spaces');
  // Reject a mistyped flag: `del -p a` would otherwise delete the range from "-p" to "a".
  if (name !== 'put' && args.length === 2 && plain.some((word) => /^-+[a-z]/i.test(word.toString()))) {
    throw usageError('a bound of the range looks like a flag', 'write -- before keys that begin with a dash');
  }
  const opts = new ParsedOptions(
    flags,
    [...requests.values()].flatMap((known) => known.flags),
  );
  const conflict = exclusiveFlags.find((pair) => pair.every((flag) => opts.has(flag)));
  if (conflict !== undefined) throw usageError(`--${conflict.join(' and --')} are mutually exclusive`);
  // Treat `--` as a key or value, and not as the end of the flags, if an argument would otherwise be missing.
  const isLiteral = terminator !== -1 && args.length < (name === 'put' && !opts.has('ignore-value') ? 2 : 1);
  return request.build(isLiteral ? separateFlags(words).plain.slice(1) : args, opts);
}

/** Parses a hexadecimal lease ID. Returns undefined for 0, which means no lease. */
export function parseLease(text: string): LeaseId | undefined {
  return /^0+$/.test(text) ? undefined : leaseId(formatId(parseLeaseId('a lease', text)));
}

function separateFlags(words: readonly Buffer[]): {
  readonly plain: readonly Buffer[];
  readonly flags: ReadonlyMap<string, string | boolean>;
} {
  const plain: Buffer[] = [];
  const flags = new Map<string, string | boolean>();
  const remaining = words.values();
  for (const word of remaining) {
    const [, name, attached] = /^--([a-z-]+)(?:=(.*))?$/s.exec(word.toString()) ?? [];
    if (name === undefined) {
      plain.push(word);
      continue;
    }
    const text = attached === undefined ? undefined : unquote(attached).toString();
    const takesValue = flagsWithValue.has(name);
    const value = takesValue ? (text ?? remaining.next().value?.toString()) : parseBoolean(text ?? 'true');
    if (value === undefined) throw usageError(`--${name} ${takesValue ? 'needs a value' : 'must be true or false'}`);
    flags.set(name, value);
  }
  return { plain, flags };
}

function buildPut([key, value]: readonly Buffer[], opts: ParsedOptions): Op<unknown> {
  const keepValue = opts.has('ignore-value');
  if (keepValue !== (value === undefined)) throw usageError('put needs a key and a value, or a key and --ignore-value');
  const lease = parseLease(opts.text('lease') ?? '0');
  const keepLease = opts.has('ignore-lease');
  if (lease !== undefined && keepLease) throw usageError('--lease and --ignore-lease are mutually exclusive');
  return put(requireKey(key), value ?? '', {
    keepValue,
    ...(lease !== undefined && { lease }),
    keepLease,
    prevKv: opts.has('prev-kv'),
  });
}

const sortTargets = {
  key: 'key',
  version: 'version',
  create: 'createRevision',
  modify: 'modRevision',
  value: 'value',
} as const;

function buildGet(args: readonly Buffer[], opts: ParsedOptions): Op<unknown> {
  const range = parseRange(args, opts);
  // `--consistency` is only validated: a transaction is always linearizable, which also satisfies `s`.
  opts.oneOf('consistency', ['l', 's']);
  const by = opts.oneOf('sort-by', ['key', 'version', 'create', 'modify', 'value']);
  const order = opts.oneOf('order', ['ascend', 'descend']);
  const sort = { by: sortTargets[by ?? 'key'], order: order === 'descend' ? 'descending' : 'ascending' } as const;
  const options = {
    limit: decimalFlag(opts, 'limit'),
    revision: decimalFlag(opts, 'rev') as Revision,
    keysOnly: opts.has('keys-only'),
    countOnly: opts.has('count-only'),
    ...((by ?? order) !== undefined && { sort }),
  };
  // Without `--order`, etcd applies the limit before it sorts. The SDK always sends an order, so results would differ.
  if (options.limit > 0 && order === undefined && sort.by !== 'key')
    throw usageError('--sort-by with --limit needs --order');
  if (!(range instanceof Uint8Array)) return get(range, options);
  if (options.revision === 0 && !options.keysOnly && !options.countOnly) return get(range);
  // The SDK's `get` takes options only with a range, so use a range that holds just this key.
  return get({ start: range, end: keyAfter(range) }, options);
}

function buildDelete(args: readonly Buffer[], opts: ParsedOptions): Op<unknown> {
  const [key, end] = args;
  const isAll = opts.has('all');
  if (isAll && args.some(({ length }) => length > 0)) throw usageError('--all cannot be combined with a key');
  if (!isAll && key?.length === 0) throw usageError('the key is empty', 'to select every key, use --all');
  const range = isAll ? { prefix: '' } : parseRange(args, opts);
  checkRangeOption(end !== undefined && end.length > 0, opts);
  return del(range, { prevKv: opts.has('prev-kv') });
}

function parseRange([key, end]: readonly Buffer[], opts: ParsedOptions): Exclude<KeyRange, string> {
  if (key !== undefined && (opts.has('prefix') || opts.has('from-key'))) {
    if (end !== undefined) throw usageError('--prefix and --from-key take no range end');
    return opts.has('prefix') ? { prefix: key } : { start: key };
  }
  const start = requireKey(key);
  if (end === undefined || end.length === 0) return start;
  return end.equals(BOUNDLESS) ? { start } : { start, end };
}

export function requireKey(key: Buffer | undefined): Buffer {
  if (key === undefined || key.length === 0) throw usageError('the key is missing or empty');
  return key;
}

/** Returns 0 if the flag is absent. A leading zero is refused, because etcdctl reads such a number as octal. */
function decimalFlag(opts: ParsedOptions, name: string): number {
  if (/^0./.test(opts.text(name) ?? '')) throw usageError(`--${name} must be a decimal number without a leading zero`);
  return opts.number(name) ?? 0;
}
