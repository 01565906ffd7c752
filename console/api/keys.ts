/** The screens of keys: the tree, a value, and its history. Every change checks the revision that the user has seen. */
import { cmp, del, type Op, put, revision as revisionOf } from '../../client/index.js';
import {
  type Change,
  type Entry,
  escapeMultiline,
  Failure,
  formatBytes,
  formatSize,
  listDir,
  readHistory,
  readRange,
  singleKey,
  tryDecodeUtf8,
  usageError,
} from '../../ctl/inspect/index.js';
import type { Action, Block, Screen, Text } from '../protocol.js';
import { buttons, code, facts, notice, PAGE_ROWS, pageLinks, state, table, tabs } from './blocks.js';
import { type Act, bytesOfId, encodeName, type Request, TIMEOUT_MS, type View } from './request.js';

/** The part of a value that the console shows. A larger value cannot be edited. */
const VALUE_BYTES_MAX = 64 * 1024;
/** Fewer than other pages have, because each change is read with its whole value. */
const HISTORY_ROWS = 20;
const JSON_DEPTH_MAX = 16;
const PARENTS_MAX = 8;
const KEYS_REFRESH_MS = 5_000;
const CAUSES: Readonly<Record<string, string>> = { leaseExpired: 'lease expired', leaseRevoked: 'lease revoked' };

export const keys: View = async (request) => {
  const prefix = bytesOfId(request.text('search'));
  const dir = prefix.subarray(0, prefix.lastIndexOf('/') + 1);
  const page = { prefix, from: bytesOfId(request.text('from')), limit: PAGE_ROWS };
  const { children, next } = await listDir({ ...request.cluster, namespace: '' }, dir, true, page);
  const history = {
    text: 'Show the history of this key',
    to: { screen: 'key', key: encodeName(prefix), tab: 'history' },
  };
  const rows = table({
    title: 'Folders and keys',
    rows: children,
    id: ({ path }) => encodeName(path),
    pages: pageLinks(request, next && encodeName(next)),
    empty: prefix.length === 0 ? 'The store has no keys.' : 'No key starts with this prefix.',
    example: 'quoratectl put greeting hello',
    columns: {
      Name: ({ path, keys: count }) =>
        code(
          path.subarray(dir.length),
          count === undefined ? { screen: 'key', key: encodeName(path) } : { screen: 'keys', search: encodeName(path) },
        ),
      Type: ({ keys: count }) => (count === undefined ? 'key' : 'folder'),
      Keys: ({ keys: count }) => count,
    },
  });
  return {
    title: dir.length === 0 ? 'Keys' : formatBytes(dir),
    parents: dir.length === 0 ? [] : parentsOf(dir.subarray(0, -1)),
    filters: [{ name: 'search', label: 'Key starts with', placeholder: 'config/' }],
    blocks: [
      rows,
      ...(children.length === 0 && prefix.length > 0 ? [notice('neutral', 'Was this key deleted?', history)] : []),
    ],
    refreshMs: KEYS_REFRESH_MS,
  };
};

/** Returns links to the folders that contain `key`. */
function parentsOf(key: Buffer): readonly Text[] {
  const parents: Text[] = [{ text: 'Keys', to: { screen: 'keys' } }];
  for (
    let start = 0, slash = key.indexOf('/', 1);
    slash !== -1 && parents.length < PARENTS_MAX;
    slash = key.indexOf('/', start + 1)
  ) {
    parents.push(
      code(key.subarray(start, slash + 1), { screen: 'keys', search: encodeName(key.subarray(0, slash + 1)) }),
    );
    start = slash + 1;
  }
  return parents;
}

export const key: View = async (request) => {
  const name = bytesOfId(request.required('key'));
  const tab = request.oneOf('tab', ['value', 'history']);
  const [entry] = (await readRange(request.cluster.admin, singleKey(name))).entries;
  const content = tab === 'value' ? { blocks: valueBlocks(request, entry) } : await historyScreen(request, name, entry);
  const details =
    entry &&
    facts({
      Revision: entry.modRevision,
      Created: `revision ${entry.createRevision}`,
      Version: entry.version,
      Size: formatSize(entry.value.length),
      Lease: entry.lease === undefined ? 'none' : code(entry.lease, { screen: 'lease', lease: entry.lease }),
    });
  return {
    ...content,
    title: formatBytes(name),
    parents: parentsOf(name),
    actions:
      entry === undefined
        ? []
        : [...(entry.value.length > VALUE_BYTES_MAX ? [] : [editAction(entry)]), deleteAction(entry)],
    blocks: [
      details ?? notice('neutral', 'The key does not exist.', 'If it was deleted, its history has the earlier values.'),
      tabs(request, 'tab', tab, { value: 'Value', history: 'History' }),
      ...content.blocks,
    ],
  };
};

function valueBlocks(request: Request, entry: Entry | undefined): readonly Block[] {
  if (entry === undefined) return [];
  const { value } = entry;
  const json = value.length > VALUE_BYTES_MAX ? undefined : indentedJson(tryDecodeUtf8(value));
  const format = request.oneOf('format', [tryDecodeUtf8(value) === undefined ? 'hex' : 'text', 'text', 'json', 'hex']);
  const content = format === 'json' && json !== undefined ? escapeMultiline(json) : shown(value, format === 'hex');
  return [
    tabs(request, 'format', format, { text: 'Text', ...(json !== undefined && { json: 'JSON' }), hex: 'Hex' }),
    { kind: 'value', content },
    ...(value.length > VALUE_BYTES_MAX
      ? [
          notice(
            'neutral',
            `Only the first ${formatSize(VALUE_BYTES_MAX)} are shown, so the value cannot be edited here.`,
          ),
        ]
      : []),
  ];
}

/** Returns undefined if the text is not JSON, or if indenting it would change a number or make it too long. */
function indentedJson(text: string | undefined): string | undefined {
  const isShallow = (value: unknown, depth: number): boolean =>
    typeof value !== 'object' ||
    value === null ||
    (depth > 0 && Object.values(value).every((item) => isShallow(item, depth - 1)));
  try {
    const value: unknown = JSON.parse(text ?? '');
    return isShallow(value, JSON_DEPTH_MAX) && !/\d{16}/.test(text ?? '')
      ? JSON.stringify(value, undefined, 2)
      : undefined;
  } catch {
    return undefined;
  }
}

function shown(value: Buffer, isHex = tryDecodeUtf8(value) === undefined): string {
  const part = value.subarray(0, VALUE_BYTES_MAX);
  if (isHex)
    return part.toString('hex').replace(/(..)(?!$)/g, (byte, _, at: number) => byte + (at % 32 === 30 ? '\n' : ' '));
  return escapeMultiline(tryDecodeUtf8(value) === undefined ? formatBytes(part) : part.toString());
}

async function historyScreen(
  request: Request,
  name: Buffer,
  entry: Entry | undefined,
): Promise<Pick<Screen, 'blocks' | 'refreshMs'>> {
  const page = { before: request.number('from', Infinity), limit: HISTORY_ROWS + 1 };
  const { changes, compactedRevision } = await readHistory(request.cluster.admin, name, TIMEOUT_MS, page);
  const all = changes.toReversed();
  const rows = all.slice(0, HISTORY_ROWS);
  const place = Math.max(
    0,
    rows.findIndex(({ revision }) => revision === request.number('revision', 0)),
  );
  const textAt = (index: number): string => shown(all[index]?.entry?.value ?? Buffer.alloc(0));
  const selected = rows[place]?.revision;
  const list = table({
    title:
      compactedRevision === 0
        ? 'Changes, newest first'
        : `Changes since the compaction at revision ${compactedRevision}`,
    rows,
    id: ({ revision }) => revision,
    pages: pageLinks(request, all.length > HISTORY_ROWS ? rows.at(-1)?.revision : undefined),
    empty: 'The key has no history.',
    columns: {
      Revision: ({ revision }) => ({ text: String(revision), to: request.with({ revision: String(revision) }) }),
      Change: ({ kind, cause = '' }) => (kind === 'put' ? 'put' : state('warning', CAUSES[cause] ?? 'deleted')),
      Size: (change) => change.entry && formatSize(change.entry.value.length),
      Actions: (change) =>
        buttons(
          change.kind === 'put' &&
            change.revision !== entry?.modRevision &&
            restoreAction(name, change, entry, compactedRevision),
        ),
    },
  });
  const diff: Block = {
    kind: 'diff',
    title: `Change at revision ${selected}`,
    before: textAt(place + 1),
    content: textAt(place),
  };
  // Reading a history scans the store's revisions, so it is not repeated.
  return { blocks: selected === undefined ? [list] : [diff, list], refreshMs: 0 };
}

function editAction({ key: name, value, modRevision }: Entry): Action {
  // A text field would silently change carriage returns, and hide other control characters.
  const text = tryDecodeUtf8(value);
  const isText = text !== undefined && escapeMultiline(text) === text && !text.includes('\r');
  return {
    name: 'edit-key',
    label: isText ? 'Edit' : 'Edit as hex',
    args: { key: encodeName(name), revision: String(modRevision), encoding: isText ? 'text' : 'hex' },
    question: `Change the value of ${formatBytes(name)}?`,
    consequence: `The value is saved only if the key is still at revision ${modRevision}. It keeps its lease.`,
    content: shown(value, !isText),
  };
}

function deleteAction({ key: name, modRevision }: Entry): Action {
  return {
    name: 'delete-key',
    label: 'Delete',
    args: { key: encodeName(name), revision: String(modRevision) },
    question: `Delete the key ${formatBytes(name)}?`,
    consequence: `The key is deleted only if it is still at revision ${modRevision}. You can restore it until its history is compacted.`,
  };
}

function restoreAction(
  name: Buffer,
  { revision }: Change,
  current: Entry | undefined,
  compactedRevision: number,
): Action {
  return {
    name: 'restore-key',
    label: 'Restore',
    // The oldest value of a compacted history can be read only at the revision of the compaction.
    args: {
      key: encodeName(name),
      revision: String(current?.modRevision ?? 0),
      source: String(Math.max(revision, compactedRevision)),
    },
    question: `Restore the value that ${formatBytes(name)} had at revision ${revision}?`,
    consequence: `The old value is written as a new revision, unless the key has changed meanwhile. ${current === undefined ? 'The key gets no lease.' : 'The key keeps its current lease.'}`,
  };
}

export const editKey: Act = (request) => {
  const { value } = request.params;
  if (value === undefined) throw usageError('the parameter value is missing');
  const isHex = request.oneOf('encoding', ['text', 'hex']) === 'hex';
  const digits = value.replace(/\s/g, '');
  if (isHex && (digits.length % 2 === 1 || /[^\da-f]/i.test(digits)))
    throw usageError('the value must consist of pairs of hexadecimal digits');
  return write(request, isHex ? Buffer.from(digits, 'hex') : Buffer.from(value));
};

export const restoreKey: Act = async (request) => {
  const source = request.number('source');
  const range = singleKey(bytesOfId(request.required('key')));
  const [old] = (await readRange(request.cluster.admin, range, { revision: BigInt(source) })).entries;
  if (old === undefined || source === 0) throw new Failure('notFound', `the key did not exist at revision ${source}`);
  return write(request, old.value);
};

export const deleteKey: Act = (request) => write(request, undefined);

/** Writes `value`, or deletes the key without one, if the key is at the request's `revision`. 0 means that it is absent. */
async function write(request: Request, value: Buffer | undefined): ReturnType<Act> {
  const name = bytesOfId(request.required('key'));
  const revision = request.number('revision');
  const op: Op<unknown> = value === undefined ? del(name) : put(name, value, revision === 0 ? {} : { keepLease: true });
  const unchanged = revision === 0 ? cmp(name).absent() : cmp(name).modRevision.equals(revisionOf(revision));
  const result = await request.client.txn().if(unchanged).then(op).commit();
  if (!result.ok)
    throw new Failure('conditionFalse', 'the key has changed since you loaded it, so nothing was written');
  return { done: value === undefined ? 'The key was deleted.' : `The value was saved at revision ${result.revision}.` };
}
