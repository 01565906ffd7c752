/**
 * Remembers the partition sets and work sets whose last worker lost its lease. All keys of a set are leased, so the state
 * has no trace of such a set. A worker that stops or throws revokes its lease. Its application knows, so the set is not
 * reported.
 */
import { layoutPattern, PARTITIONS_LAYOUT, WORK_SET_LAYOUT } from '../../../common/recipes/layouts.ts';
import { decodeWorker, WORKERS } from '../../../common/recipes/sets.ts';
import type { ByteString } from '../../lib/bytes.ts';
import type { RaftNode } from '../../node/raft-node.ts';
import type { Event } from '../../state/model/result.ts';
import { type RecipeObject, recipeObject } from '../recipe-index.ts';
import { itemKeysOf } from './work-set.ts';
import {
  countUnder,
  type ForeignKeys,
  type Problem,
  recordOf,
  shortened,
  STUCK_MS,
  type StuckWork,
  type WorkState,
} from './work-state.ts';

/** Beyond this many sets, the oldest is forgotten. */
export const ABANDONED_SETS_MAX = 200;
/** After this time, a set counts as no longer used. It has no key that an operator could delete to end the finding. */
const REPORTED_MS = 24 * 3_600_000;
/** Longer keys are ignored, because the prefix of a set keeps its whole key in memory. */
const KEY_BYTES_MAX = 1_024;
const WORKER_KEYS = [PARTITIONS_LAYOUT, WORK_SET_LAYOUT].map(({ directory }) => ({
  directory,
  pattern: layoutPattern({ directory, keys: `${WORKERS}[^/]+` }),
}));

interface DeadWorker {
  readonly set: RecipeObject;
  readonly client: string;
  readonly revision: number;
  /** The number of partitions, or the keys of the items. */
  readonly work: number | ForeignKeys;
}

export class AbandonedSets {
  /** The last worker of each set, by the set's prefix, oldest first. */
  readonly #sets = new Map<ByteString, DeadWorker>();

  constructor(node: Pick<RaftNode, 'machine' | 'onEvents'>) {
    node.onEvents(
      (events) => {
        for (const event of events)
          if (event.cause === 'leaseExpired' || this.#sets.size > 0) this.#observe(node, event);
      },
      () => this.#sets.clear(),
    );
  }

  /** Returns the sets that have had no worker for `minMs`. The `failing` items of a work set do not count as unowned. */
  check(state: WorkState, failing: readonly StuckWork[] = [], minMs = STUCK_MS): readonly (Problem & RecipeObject)[] {
    return [...this.#sets].flatMap(([prefix, { set, client, revision, work }]): readonly (Problem & RecipeObject)[] => {
      const ageMs = state.ageOf(revision);
      if (ageMs >= REPORTED_MS) this.#sets.delete(prefix);
      if (ageMs < minMs || !this.#sets.has(prefix)) return [];
      if (typeof work === 'number') return [{ code: 'partitions-unowned', count: work, ageMs, client, ...set }];
      const items = countUnder(state, work.prefix);
      if (items === 0) return [];
      const failed = failing.find((one) => one.code === 'items-failing' && one.prefix === prefix)?.count ?? 0;
      const count = Math.max(0, items - failed);
      return [{ code: 'items-unowned', count, ageMs, client, reveals: work, itemKeys: work, ...set }];
    });
  }

  #observe(node: Pick<WorkState, 'machine'>, { kv: { key }, prevKv, cause, revision }: Event): void {
    if (key.length > KEY_BYTES_MAX || !key.includes(WORKERS)) return;
    const [set] = WORKER_KEYS.flatMap(({ directory, pattern }) => {
      const found = pattern.exec(key)?.[1];
      return found === undefined ? [] : recipeObject(directory, found);
    });
    if (set === undefined) return;
    const { prefix } = set;
    this.#sets.delete(prefix);
    if (cause !== 'leaseExpired' || countUnder(node, prefix + WORKERS) > 0) return;
    const { name, count } = decodeWorker(recordOf(prevKv)) ?? {};
    const isWorkSet = prefix.startsWith(WORK_SET_LAYOUT.directory, set.namespace.length);
    const work = isWorkSet ? itemKeysOf(set, prevKv) : count;
    if (work === undefined) return;
    this.#sets.set(prefix, { set, revision: revision.main, work, client: shortened(name) || 'unnamed' });
    const [oldest = prefix] = this.#sets.keys();
    if (this.#sets.size > ABANDONED_SETS_MAX) this.#sets.delete(oldest);
  }
}
