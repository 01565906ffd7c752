/**
 * Finds the failing and invalid items of a work set. Most failures are keys that the workers have stored. The member tracks two
 * further kinds in memory: failures whose keys were deleted with a worker's lease, and items that crash their process.
 */
import { hasError, type ItemState, itemState } from '../../../common/recipes/item-state.ts';
import { decodeFailure, FAILURES, type ItemFailure, OWNERS, WORKERS } from '../../../common/recipes/sets.ts';
import { ITEM_ID_BYTES_MAX } from '../../../common/recipes/work-sets.ts';
import type { ByteString } from '../../lib/bytes.ts';
import { prefixKeyRange } from '../../state/model/key-range.ts';
import type { KeyValue } from '../../state/model/result.ts';
import type { RecipeObject } from '../recipe-index.ts';
import { type Failing, type FailingWork, rarestFirst } from './failing-work.ts';
import { type LostFailure, type LostFailures, REMEMBERED_MS } from './lost-failures.ts';
import { outcomeText } from './outcome.ts';
import { FAILURES_MIN } from './run-history.ts';
import { deletedKeys, itemRevisions } from './work-set.ts';
import {
  countUnder,
  type ForeignKeys,
  type ProblemItem,
  recordOf,
  STUCK_MS,
  type StuckWork,
  type WorkState,
} from './work-state.ts';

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

type Counts = Record<ItemState, number>;

/** The state of a work set that this member keeps in memory, because no key stores it. */
interface Remembered {
  readonly lost: ReadonlyMap<ByteString, LostFailure>;
  readonly killers: ReadonlyMap<ByteString, Failing>;
  readonly itemKeys: ForeignKeys | undefined;
}

export function failingItemsOf(state: WorkState, sources: FailureSources, set: RecipeObject, now: number): SetFailures {
  const { keyIndex } = state.machine;
  const directory = set.prefix + FAILURES;
  const { failures: lost, itemKeys: knownKeys } = sources.lost.of(set.prefix);
  const { items: killers, itemKeys: expiredKeys } = sources.failing.killersOf(set.prefix, now);
  const itemKeys = knownKeys ?? expiredKeys;
  const isOwned = (id: ByteString): boolean => keyIndex.live(set.prefix + OWNERS + id) !== undefined;
  const isStored = (id: ByteString): boolean => keyIndex.live(directory + id) !== undefined;
  const stored = readStored(state, set.prefix, { lost, killers, itemKeys });
  const { counts } = stored;
  let ageMs = state.ageOf(stored.oldest);
  const unstored = new Map<ByteString, ProblemItem>();
  const lasting: ProblemItem[] = [];

  for (const [id, failure] of lost) {
    const isLasting = lasts(state, failure, failure.since);
    if (isStored(id) || isOwned(id) || !(isLasting || failure.kind === 'invalid')) continue;
    const item = itemOf(id, failure);
    counts[itemState({ failure, isOwned: false })] += 1;
    ageMs = Math.max(ageMs, state.ageOf(failure.since));
    unstored.set(id, item);
    if (isLasting) lasting.push(item);
  }

  const revisionOf = itemRevisions(state, itemKeys);
  for (const [id, { series, ...item }] of killers) {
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
    lasting: () => rarestFirst([...lasting, ...stored.lasting.flatMap(decode)]),
    unstored: [...unstored.values()],
  };
}

/** Counts the stored failures. `oldest` is the revision at which the first of their items began to fail. */
function readStored(
  state: WorkState,
  prefix: ByteString,
  { lost, killers, itemKeys }: Remembered,
): { readonly counts: Counts; readonly oldest: number; readonly lasting: readonly KeyValue[] } {
  const directory = prefix + FAILURES;
  const hasWorkers = countUnder(state, prefix + WORKERS) > 0;
  const revisionOf = itemRevisions(state, itemKeys);
  const isDeleted = hasWorkers ? () => false : deletedKeys(state, prefix, itemKeys);
  // Workers delete the failure of a changed or deleted item. A long requested wait has no lease, and so outlasts them.
  const stateOf = (id: ByteString, { kind }: Head, { modRevision: revision }: KeyValue): ItemState => {
    if (hasWorkers) return itemState({ failure: { kind }, isOwned: true });
    if (isDeleted(id) || state.ageOf(revision) >= REMEMBERED_MS) return 'unowned';
    return itemState({ failure: { kind, revision }, isOwned: false, itemRevision: revisionOf(id) });
  };
  const counts = { failing: 0, invalid: 0, unowned: 0, running: 0 };
  const lasting: KeyValue[] = [];
  let oldest = Infinity;
  const add = (id: ByteString, kv: KeyValue): void => {
    const failure = headOf(kv);
    if (failure === undefined || id.length > ITEM_ID_BYTES_MAX) return;
    const verdict = stateOf(id, failure, kv);
    if (!hasError(verdict)) return;
    const earlier = lost.get(id);
    const since = earlier?.since ?? kv.createRevision;
    counts[verdict] += 1;
    oldest = Math.min(oldest, since);
    if (lasting.length === STORED_FAILURES_MAX.named) return;
    const isWaiting = kv.lease === 0n && state.ageOf(since) >= STUCK_MS;
    const hasLasted = killers.has(id) || (earlier !== undefined && lasts(state, earlier, since));
    if (isWaiting || hasLasted || lasts(state, failure, since)) lasting.push(kv);
  };
  let visited = 0;
  state.machine.keyIndex.everyLive(prefixKeyRange(directory), (kv) => {
    add(kv.key.slice(directory.length), kv);
    visited += 1;
    return visited < STORED_FAILURES_MAX.counted;
  });
  return { counts, oldest, lasting };
}

/** Whether a failure is a finding. Each worker first tries an invalid value, because its schema may be newer. */
function lasts({ ageOf }: WorkState, { kind, failures }: Head, since: number): boolean {
  return kind === 'invalid' ? ageOf(since) >= STUCK_MS : failures >= FAILURES_MIN;
}

function headOf(kv: KeyValue): Head | undefined {
  const found = HEAD.exec(kv.value);
  return found === null ? decodeFailure(recordOf(kv)) : { kind: found[1] as Head['kind'], failures: Number(found[2]) };
}

function itemOf(item: ByteString, { kind, failures, client, error }: ItemFailure): ProblemItem {
  return { item, failures: kind === 'invalid' ? 0 : failures, client: outcomeText(client), error: outcomeText(error) };
}
