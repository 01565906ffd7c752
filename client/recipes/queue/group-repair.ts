/**
 * Lets a group continue whose head an operator has deleted. Nothing reports such a deletion, so the
 * queue's oldest consumer reads the groups regularly, but only while the queue has any.
 */
import { isGroupId } from '../../../common/recipes/queue-groups.ts';
import { groupIdOfReady } from '../../../common/recipes/queue.ts';
import { cmp, del } from '../../api/txn.ts';
import type { CallOptions } from '../../calls/caller.ts';
import { pause } from '../../calls/waiting.ts';
import type { Revision } from '../../core/ids.ts';
import { isQuorateError } from '../../core/quorate-error.ts';
import type { KeyValue } from '../../wire/key-value.ts';
import { untilRange } from '../runtime/range-mirror.ts';
import type { Worker } from '../workers/worker.ts';
import { groupIdIn, isUnchanged } from './queue-jobs.ts';
import type { QueueStore } from './queue-store.ts';

const CHECK_MS = 30_000;

interface Findings {
  readonly hasGroups: boolean;
  /** The keys under `heads/` of the groups that must advance. */
  readonly stuck: readonly KeyValue[];
  /** The keys under `aside/` whose job is gone. */
  readonly staleMarks: readonly string[];
}

/** With `skipsDeadLetters`, it also advances the groups that were blocked before a consumer had that option. */
export async function repairGroups(worker: Worker, store: QueueStore, skipsDeadLetters: boolean): Promise<never> {
  const { deps, signal } = worker;
  const { heads } = store.keys;
  for (;;) {
    const { hasGroups, stuck, staleMarks } = await worker.send((options) => inspect(store, skipsDeadLetters, options));
    for (const key of staleMarks) await worker.commit(deps.txn().then(del(key)));
    for (const mark of stuck) {
      const advance = store.dispatch({ advance: mark.key.slice(heads.length) });
      await worker.commit(deps.txn().if(isUnchanged(mark)).then(advance));
    }
    if (!hasGroups) await untilRange(deps, { prefix: heads }, { signal }, (marks) => marks.size > 0 || undefined);
    await pause(deps.clock, CHECK_MS, signal);
  }
}

async function inspect(store: QueueStore, skipsDeadLetters: boolean, options: CallOptions): Promise<Findings> {
  const { deps, keys } = store;
  const areEmpty = [keys.heads, keys.aside].map((prefix) => cmp({ prefix }).count.equals(0));
  const { ok, revision } = await deps
    .txn()
    .if(...areEmpty)
    .commit(options);
  if (ok) return { hasGroups: false, stuck: [], staleMarks: [] };
  try {
    return await inspectAt(store, skipsDeadLetters, { ...options, revision });
  } catch (error) {
    if (isQuorateError(error, 'COMPACTED')) return { hasGroups: true, stuck: [], staleMarks: [] };
    throw error;
  }
}

async function inspectAt(
  { deps, keys, prefix }: QueueStore,
  skipsDeadLetters: boolean,
  options: CallOptions & { readonly revision: Revision },
): Promise<Findings> {
  const keysUnder = (directory: string): AsyncIterable<KeyValue> =>
    deps.kv.scan({ prefix: directory }, { ...options, keysOnly: true });
  const runnable = new Set<string | undefined>();
  for await (const kv of deps.kv.scan({ prefix: keys.active }, options)) runnable.add(groupIdIn(kv));
  for await (const { key } of keysUnder(keys.ready)) runnable.add(groupIdOfReady(key, keys.ready));
  const resting = new Set<string>();
  for (const directory of [keys.delayed, keys.dead])
    for await (const { key } of keysUnder(directory)) resting.add(key.slice(prefix.length));
  const stuck: KeyValue[] = [];
  for await (const mark of deps.kv.scan({ prefix: keys.heads }, options)) {
    const groupId = mark.key.slice(keys.heads.length);
    const head = mark.text();
    const hasHead = runnable.has(groupId) || resting.has(head);
    const isSkipped = skipsDeadLetters && (prefix + head).startsWith(keys.dead);
    if (isGroupId(groupId) && (!hasHead || isSkipped)) stuck.push(mark);
  }
  const staleMarks: string[] = [];
  for await (const { key } of keysUnder(keys.aside))
    if (!resting.has(key.slice(key.indexOf('/', keys.aside.length) + 1))) staleMarks.push(key);
  return { hasGroups: true, stuck, staleMarks };
}
