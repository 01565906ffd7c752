/** The screens of keys: the tree, a value, and its history. Every change checks the revision that the user has seen. */
import { cmp, del, type Op, put, revision as revisionOf } from '../../client/index.ts';
import {
  type Change,
  type Entry,
  Failure,
  formatBytes,
  formatSize,
  ignore,
  listDir,
  readHistory,
  readRange,
  singleKey,
  tryDecodeUtf8,
  usageError,
} from '../../ctl/inspect/index.ts';
import { type Action, type Block, type Filter, isJson, type Screen } from '../protocol.ts';
import { buttons, code, facts, notice, PAGE_ROWS, pageLinks, state, table, tabs } from './blocks.ts';
import { keyRoute, parentsOf, prefixOf, prefixRoute } from './key-routes.ts';
import { sizeBlocks } from './key-sizes.ts';
import {
  compared,
  editable,
  edited,
  type Encoding,
  ENCODINGS,
  indentedJson,
  invisibleParts,
  shown,
  VALUE_BYTES_MAX,
} from './key-values.ts';
import { type Act, bytesOfId, Conflict, encodeName, type Request, TIMEOUT_MS, type View } from './request.ts';

/** Fewer than other pages have, because each change is read with its whole value. */
const HISTORY_ROWS = 20;
const KEYS_REFRESH_MS = 5_000;
/** Measuring scans every key with the prefix. */
const SIZES_REFRESH_MS = 60_000;
/** A history of large values is refreshed less often, so that it reads about 1 MB per second at most. */
const HISTORY_BYTES_PER_MS = 1_000;
const VIEW_FILTER: Filter = {
  name: 'view',
  label: 'Show',
  options: [
    ['', 'Names'],
    ['size', 'Size, the largest first'],
  ],
};
const CAUSES: Readonly<Record<string, string>> = { leaseExpired: 'lease expired', leaseRevoked: 'lease revoked' };

export const keys: View = async (request) => {
  const view = request.oneOf('view', ['names', 'size']);
  const prefix = prefixOf(request);
  const dir = prefix.subarray(0, prefix.lastIndexOf('/') + 1);
  return {
    title: dir.length === 0 ? 'Keys' : formatBytes(dir),
    parents: dir.length === 0 ? [] : parentsOf(dir.subarray(0, -1), view),
    filters: [{ name: 'search', label: 'Key starts with', placeholder: 'config/' }, VIEW_FILTER],
    blocks: await (view === 'size' ? sizeBlocks : nameBlocks)(request, prefix, dir.length),
    refreshMs: view === 'size' ? SIZES_REFRESH_MS : KEYS_REFRESH_MS,
  };
};

async function nameBlocks(request: Request, prefix: Buffer, dirBytes: number): Promise<readonly Block[]> {
  const page = { prefix, from: bytesOfId(request.text('from')), limit: PAGE_ROWS, skipDenied: true };
  const listing = listDir({ ...request.cluster, namespace: '' }, prefix.subarray(0, dirBytes), true, page);
  // If the user may read nothing here, the empty table names the missing permission.
  const { children = [], next, isRestricted } = (await listing.catch(ignore('PERMISSION_DENIED'))) ?? {};
  const rows = table({
    title: isRestricted ? 'Folders and keys that you may read' : 'Folders and keys',
    rows: children,
    id: ({ path }) => encodeName(path),
    pages: pageLinks(request, next && encodeName(next)),
    empty: prefix.length === 0 ? 'The store has no keys.' : 'No key starts with this prefix.',
    example: 'quoratectl put greeting hello',
    columns: {
      Name: ({ path, keys: count }) =>
        code(path.subarray(dirBytes), count === undefined ? keyRoute(path) : prefixRoute(path)),
      Type: ({ keys: count }) => (count === undefined ? 'key' : 'folder'),
      Keys: ({ keys: count }) => count,
    },
  });
  if (children.length > 0 || prefix.length === 0 || !request.access.mayRead(singleKey(prefix))) return [rows];
  const history = { text: 'Show the history of this key', to: keyRoute(prefix, 'history') };
  return [rows, notice('neutral', 'Was this key deleted?', history)];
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
  const json = indentedJson(value);
  const format = request.oneOf('format', [tryDecodeUtf8(value) === undefined ? 'hex' : 'text', 'text', 'json', 'hex']);
  const content = format === 'json' && json !== undefined ? json : shown(value, format === 'hex');
  const invisible = format === 'hex' ? [] : invisibleParts(value);
  return [
    tabs(request, 'format', format, { text: 'Text', ...(json !== undefined && { json: 'JSON' }), hex: 'Hex' }),
    { kind: 'value', content },
    ...(invisible.length > 0 ? [notice('neutral', `The value ${invisible.join(', and ')}.`)] : []),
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
  const valueAt = (index: number): Buffer => all[index]?.entry?.value ?? Buffer.alloc(0);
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
  const [before, content] = compared(valueAt(place + 1), valueAt(place));
  const isCut = Math.max(valueAt(place + 1).length, valueAt(place).length) > VALUE_BYTES_MAX;
  const title = `Change at revision ${selected}${isCut ? `, in the first ${formatSize(VALUE_BYTES_MAX)}` : ''}`;
  const diff: Block = { kind: 'diff', title, before, content };
  const bytes = all.reduce((sum, change) => sum + (change.entry?.value.length ?? 0), 0);
  const refreshMs = Math.max(KEYS_REFRESH_MS, bytes / HISTORY_BYTES_PER_MS);
  return { blocks: selected === undefined ? [list] : [diff, list], refreshMs };
}

function editAction(
  { key: name, value, modRevision }: Pick<Entry, 'key' | 'value' | 'modRevision'>,
  { content, encoding } = editable(value),
): Action {
  return {
    name: 'edit-key',
    label: encoding === 'hex' ? 'Edit as hex' : 'Edit',
    args: { key: encodeName(name), revision: String(modRevision), encoding },
    question: `Change the value of ${formatBytes(name)}?`,
    consequence:
      modRevision === 0
        ? 'The key was deleted. Saving creates it again, without a lease.'
        : `The value is saved only if the key is still at revision ${modRevision}. It keeps its lease.`,
    content,
    isJson: encoding !== 'hex' && isJson(content),
  };
}

/** Returns the action that replaces a key's current value with a text that the user has written in `encoding`. */
async function retryAction(request: Request, encoding: Encoding): Promise<Action> {
  const name = bytesOfId(request.required('key'));
  const { entries } = await readRange(request.cluster.admin, singleKey(name));
  const entry = entries[0] ?? { key: name, value: Buffer.alloc(0), modRevision: 0 };
  const form = entries.length > 0 && entry.value.length <= VALUE_BYTES_MAX ? editable(entry.value) : undefined;
  const isHex = encoding === 'hex';
  const suitsText = form !== undefined && (form.encoding === 'hex') === isHex;
  return editAction(entry, suitsText ? form : { content: shown(entry.value, isHex), encoding });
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

export const editKey: Act = async (request) => {
  const { value } = request.params;
  if (value === undefined) throw usageError('the parameter value is missing');
  const encoding = request.oneOf('encoding', ENCODINGS);
  try {
    return await write(request, edited(value, encoding));
  } catch (error) {
    if (!(error instanceof Failure) || error.exit !== 'conditionFalse') throw error;
    throw new Conflict(error.message, await retryAction(request, encoding));
  }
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
