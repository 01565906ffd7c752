/** The `watch` and `history` commands. */
import type { Revision, WatchBatch, WatchEvent } from '../../client/index.ts';
import { type Change, readHistory } from '../inspect/key-history.ts';
import { clientRange, rangeFrom } from '../inspect/ranges.ts';
import { Failure, usageError } from '../core/failure.ts';
import { oneLine } from '../../common/control-characters.ts';
import { jsonBytes, formatBytes } from '../output/text.ts';
import { listView, type View } from '../output/view.ts';
import type { Command } from './command.ts';

/** Prints events until interrupted or until `--events` is reached. The watch resumes after outages. */
export const watch: Command = async ({ args, opts, output, cluster, signal }) => {
  const range = clientRange(rangeFrom(args, opts));
  const from = opts.number('rev', 1);
  if (opts.has('allow-future') && from === undefined) throw usageError('--allow-future needs --rev');
  const eventsMax = opts.number('events', 1) ?? Infinity;
  const client = await (await cluster()).client();
  const options = {
    signal,
    prevKv: opts.has('prev-kv'),
    allowFuture: opts.has('allow-future'),
    initial: opts.has('initial'),
    ...(from !== undefined && { from: from as Revision }),
  };
  let printed = 0;
  for await (const batch of client.watch(range, options)) {
    if (batch.kind === 'resync') {
      output.note(
        from !== undefined && from > batch.revision
          ? `the cluster has not reached revision ${from}, so the watch starts now: --allow-future waits instead`
          : `history before revision ${batch.revision} is no longer available: events may be missing`,
      );
    }
    for (const view of viewsOf(batch)) {
      await output.event(view);
      printed += 1;
      if (printed >= eventsMax) return 'done';
    }
  }
  signal.throwIfAborted();
  return 'done';
};

function viewsOf(batch: WatchBatch): readonly View[] {
  if (batch.kind === 'initial') {
    return batch.entries.map((kv) => eventView({ kind: 'initial', kv }, 'is', kv.keyBytes, kv.value));
  }
  return batch.kind === 'events' ? batch.events.map(watchEventView) : [];
}

function watchEventView(event: WatchEvent): View {
  if (event.kind === 'put') return eventView(event, 'put', event.kv.keyBytes, event.kv.value, event.prev?.value);
  return eventView(event, changeText('delete', event.cause), event.keyBytes, undefined, event.prev?.value);
}

function changeText(kind: string, cause: string | undefined): string {
  return cause === undefined || cause === kind ? kind : `${kind} (${cause})`;
}

function eventView(json: unknown, what: string, key: Uint8Array, value?: Uint8Array, prev?: Uint8Array): View {
  const before = prev === undefined ? [] : [`before: ${formatBytes(prev)}`];
  const words = [what, formatBytes(key), ...(value === undefined ? [] : [formatBytes(value)]), ...before];
  // Raw output contains only values, so a deletion prints nothing.
  const raw = value === undefined ? '' : Buffer.concat([value, Buffer.from('\n')]);
  return { json, text: () => words.map(oneLine).join('  '), raw: () => raw };
}

export const history: Command = async ({ args, cluster }) => {
  const [key = ''] = args;
  const { admin, target, namespace } = await cluster();
  const { changes, compactedRevision, revision } = await readHistory(
    admin,
    Buffer.from(namespace + key),
    target.timeoutMs,
  );
  const note =
    compactedRevision === 0
      ? undefined
      : `history begins at revision ${compactedRevision}: earlier revisions are compacted`;
  if (changes.length === 0)
    throw new Failure('notFound', `no history found for the key ${JSON.stringify(key)}`, { hint: note });
  return listView({
    rows: changes,
    columns: [
      { title: 'REVISION', of: (change) => change.revision },
      { title: 'CHANGE', of: ({ kind, cause }) => changeText(kind, cause) },
      { title: 'LEASE', of: ({ entry }) => entry?.lease },
      { title: 'VALUE', of: ({ entry }) => entry && formatBytes(entry.value) },
    ],
    raw: (change) => `${change.revision}`,
    json: changeJson,
    document: (items) => ({ changes: items, compactedRevision, revision }),
    note,
  });
};

function changeJson({ kind, revision, entry, cause }: Change): object {
  if (entry === undefined) return { kind, revision, cause };
  const { value, createRevision, version, lease } = entry;
  return { kind, revision, value: jsonBytes(value), createRevision, version, lease };
}
