/**
 * Finds the failing and invalid items of a work set. The failures that its workers store are the source. The member adds only
 * what no worker can store: the failures that were deleted with a lease, and the items that kill their process.
 */
import { hasError, type ItemState, itemState } from '#common/recipes/item-state.js';
import { decodeFailure, FAILURES, type ItemFailure, OWNERS, WORKERS } from '#common/recipes/sets.js';
import { ITEM_ID_BYTES_MAX } from '#common/recipes/work-sets.js';
import type { ByteString } from '../../lib/bytes.js';
import { prefixKeyRange } from '../../state/model/key-range.js';
import type { KeyValue } from '../../state/model/result.js';
import type { RecipeObject } from '../recipe-index.js';
import { type FailingWork, rarestFirst } from './failing-work.js';
import { type LostFailures, REMEMBERED_MS } from './lost-failures.js';
import { outcomeText } from './outcome.js';
import { FAILURES_MIN } from './run-history.js';
import { deletedKeys, itemRevisions } from './work-set.js';
import { countUnder, type ProblemItem, recordOf, STUCK_MS, type StuckWork, type WorkState } from './work-state.js';

/** The most stored failures of a set that are counted, which is twice the default of `maxKeys`, and that are named. */
export const STORED_FAILURES_MAX = { counted: 200_000, named: 2_000 } as const;
/** `encodeFailure` writes these fields first. Decoding all failures of an outage would block the event loop. */
const HEAD = /^\{"kind":"(error|stall|invalid)","failures":(\d+)/;

type Head = Pick<ItemFailure, 'kind' | 'failures'>;

export interface FailureSources {
  readonly lost: Pick<LostFailures, 'of'>;
  readonly failing: Pick<FailingWork, 'killersOf'>;
}

export interface SetFailures {
  /** It counts every failing or invalid item, and has no `items`. */
  readonly problem: StuckWork;
  /** Returns the items that make the problem a finding, those with a rare error first. */
  readonly lasting: () => readonly ProblemItem[];
  /** The items without a stored failure. */
  readonly unstored: readonly ProblemItem[];
}

export function failingItemsOf(
  state: WorkState,
  { lost, failing }: FailureSources,
  set: RecipeObject,
  now: number,
): SetFailures {
  const { keyIndex } = state.machine;
  const directory = set.prefix + FAILURES;
  const memory = lost.of(set.prefix);
  const killers = failing.killersOf(set.prefix, now);
  const itemKeys = memory.itemKeys ?? killers.itemKeys;
  const isOwned = (id: ByteString): boolean => keyIndex.live(set.prefix + OWNERS + id) !== undefined;
  const isStored = (id: ByteString): boolean => keyIndex.live(directory + id) !== undefined;
  // Each worker tries an invalid value, because its schema may be newer.
  const lasts = ({ kind, failures }: Head, since: number): boolean =>
    kind === 'invalid' ? state.ageOf(since) >= STUCK_MS : failures >= FAILURES_MIN;
  const counts = { failing: 0, invalid: 0, unowned: 0, running: 0 };
  let oldest = Infinity;

  const revisionOf = itemRevisions(state, itemKeys);
  const hasWorkers = countUnder(state, set.prefix + WORKERS) > 0;
  const isDeleted = hasWorkers ? () => false : deletedKeys(state, set.prefix, itemKeys);
  /** Workers delete the failure of a changed or deleted item. A long requested wait has no lease, and so outlasts them. */
  const stateOf = (id: ByteString, { kind }: Head, { modRevision: revision }: KeyValue): ItemState => {
    if (hasWorkers) return itemState({ failure: { kind }, isOwned: true });
    if (isDeleted(id) || state.ageOf(revision) >= REMEMBERED_MS) return 'unowned';
    return itemState({ failure: { kind, revision }, isOwned: false, itemRevision: revisionOf(id) });
  };

  const stored: KeyValue[] = [];
  const addStored = (id: ByteString, kv: KeyValue): void => {
    const failure = headOf(kv);
    if (failure === undefined || id.length > ITEM_ID_BYTES_MAX) return;
    const verdict = stateOf(id, failure, kv);
    if (!hasError(verdict)) return;
    const earlier = memory.failures.get(id);
    const since = earlier?.since ?? kv.createRevision;
    counts[verdict] += 1;
    oldest = Math.min(oldest, since);
    if (stored.length === STORED_FAILURES_MAX.named) return;
    const isWaiting = kv.lease === 0n && state.ageOf(since) >= STUCK_MS;
    const hasLasted = killers.items.has(id) || (earlier !== undefined && lasts(earlier, since));
    if (isWaiting || hasLasted || lasts(failure, since)) stored.push(kv);
  };
  let visited = 0;
  keyIndex.everyLive(prefixKeyRange(directory), (kv) => {
    addStored(kv.key.slice(directory.length), kv);
    visited += 1;
    return visited < STORED_FAILURES_MAX.counted;
  });

  const unstored = new Map<ByteString, ProblemItem>();
  const lasting: ProblemItem[] = [];
  for (const [id, failure] of memory.failures) {
    const isLasting = lasts(failure, failure.since);
    if (isStored(id) || isOwned(id) || !(isLasting || failure.kind === 'invalid')) continue;
    const item = itemOf(id, failure);
    counts[itemState({ failure, isOwned: false })] += 1;
    oldest = Math.min(oldest, failure.since);
    unstored.set(id, item);
    if (isLasting) lasting.push(item);
  }

  let ageMs = state.ageOf(oldest);
  for (const [id, { series, ...item }] of killers.items) {
    const failure = { kind: 'error', revision: series.newest.token } as const;
    const verdict = itemState({ failure, isOwned: isOwned(id), itemRevision: revisionOf(id) });
    if (isStored(id) || unstored.has(id) || !hasError(verdict)) continue;
    counts[verdict] += 1;
    ageMs = Math.max(ageMs, now - series.startedAt);
    unstored.set(id, item);
    lasting.push(item);
  }

  const decode = (kv: KeyValue): readonly ProblemItem[] => {
    const failure = decodeFailure(recordOf(kv));
    return failure === undefined ? [] : [itemOf(kv.key.slice(directory.length), failure)];
  };
  const { invalid } = counts;
  return {
    problem: { code: 'items-failing', count: counts.failing + invalid, invalid, ageMs, itemKeys, ...set },
    lasting: () => rarestFirst([...lasting, ...stored.flatMap(decode)]),
    unstored: [...unstored.values()],
  };
}

function headOf(kv: KeyValue): Head | undefined {
  const found = HEAD.exec(kv.value);
  return found === null ? decodeFailure(recordOf(kv)) : { kind: found[1] as Head['kind'], failures: Number(found[2]) };
}

function itemOf(item: ByteString, { kind, failures, client, error }: ItemFailure): ProblemItem {
  return { item, failures: kind === 'invalid' ? 0 : failures, client: outcomeText(client), error: outcomeText(error) };
}
