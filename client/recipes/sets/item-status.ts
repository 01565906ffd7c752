/** Reads the state of a work set's items from its keys. */
import {
  decodeFailure,
  decodeWorker,
  FAILURES,
  type ItemFailure,
  OWNERS,
  WORKERS,
} from '../../../common/recipes/sets.ts';
import { itemId } from '../../../common/platform/item-id.ts';
import { hasError, itemState } from '../../../common/recipes/item-state.ts';
import { workSetPrefix } from '../../../common/recipes/work-sets.ts';
import { get } from '../../api/txn.ts';
import type { CallOptions } from '../../calls/caller.ts';
import { timeLeft } from '../../calls/waiting.ts';
import { messageOf, QuorateError } from '../../core/quorate-error.ts';
import type { KeyValue } from '../../wire/key-value.ts';
import type { RecipeDeps } from '../runtime/recipe-deps.ts';
import { decodeItem, type ItemSettings, tooLargeText } from './item-settings.ts';

/** The state of one item of a work set. */
export interface ItemStatus {
  /** The key, relative to the prefix. */
  readonly key: string;
  /**
   * - `running`: a worker owns the item. Its callback runs, or has returned.
   * - `failing`: a run has failed, and no later run has returned or lasted long enough yet.
   * - `invalid`: the value does not match the schema, or the key is not UTF-8.
   * - `unowned`: no worker has the item, as during a handover.
   */
  readonly state: 'running' | 'failing' | 'invalid' | 'unowned';
  /** The name of the owner's client. Undefined if the item has no owner, or is invalid. */
  readonly owner: string | undefined;
  /** The `address` that the owner has passed to `run`. */
  readonly address: string | undefined;
  /** The number of failed runs in a row, on any worker. It lags while the same failure repeats. */
  readonly failures: number;
  /** The first 200 characters of the last error, while the item is failing or invalid. */
  readonly error: string | undefined;
}

/** Returns one of the set's own keys. */
type Lookup = (key: string) => KeyValue | null | undefined;

export async function readStatus(
  deps: RecipeDeps,
  settings: ItemSettings<unknown>,
  key: string,
  options: CallOptions,
): Promise<ItemStatus | null> {
  const left = timeLeft(deps.clock, { ...options, timeout: options.timeout ?? deps.timeoutMs }, 1);
  const own = workSetPrefix(settings.name);
  const id = itemId(Buffer.from(key));
  const reads = [get(settings.prefix + key), get(own + OWNERS + id), get(own + FAILURES + id)] as const;
  const { results, revision } = await deps
    .txn()
    .then(...reads)
    .commit(left());
  const [item, owner, failure] = results;
  if (item === undefined || item === null) return null;
  const lease = owner?.lease;
  const worker = lease && (await deps.kv.get(own + WORKERS + lease, { ...left(), revision }));
  return statusOf(settings, item, (ownKey) => [owner, failure, worker].find((kv) => kv?.key === ownKey));
}

/** Returns the items in key order, all at one revision. Rejects with MIRROR_TOO_LARGE beyond the limits. */
export async function readStatuses(
  deps: RecipeDeps,
  settings: ItemSettings<unknown>,
  options: CallOptions,
): Promise<readonly ItemStatus[]> {
  const { kv } = deps;
  const { name, prefix, maxKeys, maxBytes } = settings;
  const left = timeLeft(deps.clock, { ...options, timeout: options.timeout ?? deps.timeoutMs }, 1);
  const { revision } = await kv.list({ prefix }, { ...left(), limit: 1, keysOnly: true });
  const own = new Map<string, KeyValue>();
  for await (const entry of kv.scan({ prefix: workSetPrefix(name) }, { ...left(), revision }))
    own.set(entry.key, entry);
  const statuses: ItemStatus[] = [];
  let bytes = 0;
  for await (const item of kv.scan({ prefix }, { ...left(), revision })) {
    bytes += item.keyBytes.length + item.value.length;
    if (statuses.length >= maxKeys || bytes > maxBytes)
      throw new QuorateError('MIRROR_TOO_LARGE', { detail: tooLargeText(settings, statuses.length + 1, bytes) });
    statuses.push(await statusOf(settings, item, (key) => own.get(key)));
  }
  return statuses;
}

async function statusOf(settings: ItemSettings<unknown>, item: KeyValue, lookUp: Lookup): Promise<ItemStatus> {
  const own = workSetPrefix(settings.name);
  const id = itemId(item.keyBytes.subarray(settings.prefixBytes));
  const key = item.key.slice(settings.prefix.length);
  const stored = lookUp(own + FAILURES + id);
  // A worker stores an invalid value only after it has claimed the item.
  const failure = await decodeItem(settings, item).then(
    () => decodeStored(stored),
    (error: unknown) => ({ kind: 'invalid', failures: 0, error: messageOf(error) }) as const,
  );
  const lease = lookUp(own + OWNERS + id)?.lease;
  const worker = lease && decodeWorker(lookUp(own + WORKERS + lease)?.text() ?? '');
  const state = itemState({ failure, isOwned: worker !== undefined, itemRevision: item.modRevision });
  const { failures = 0, error } = (hasError(state) ? failure : undefined) ?? {};
  if (state === 'invalid') return { key, state, owner: undefined, address: undefined, failures: 0, error };
  return { key, state, owner: worker?.name, address: worker?.address, failures, error };
}

function decodeStored(kv: KeyValue | null | undefined): (ItemFailure & { readonly revision: number }) | undefined {
  const failure = decodeFailure(kv?.text() ?? '');
  return failure && { ...failure, revision: kv?.modRevision ?? 0 };
}
