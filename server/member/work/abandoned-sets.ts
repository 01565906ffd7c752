/**
 * Remembers the partition sets whose last worker lost its lease. All keys of a set are leased, so the state has no trace
 * of such a set. A worker that stops or throws revokes its lease. Its application knows, so the set is not reported.
 */
import { layoutPattern, PARTITIONS_LAYOUT } from '#common/recipes/layouts.js';
import { decodeWorker, WORKERS } from '#common/recipes/sets.js';
import type { ByteString } from '../../lib/bytes.js';
import type { RaftNode } from '../../node/raft-node.js';
import type { Event } from '../../state/model/result.js';
import { type RecipeObject, recipeObject } from '../recipe-index.js';
import { countUnder, type Problem, recordOf, shortened, STUCK_MS, type WorkState } from './work-state.js';

/** Beyond this many sets, the oldest is forgotten. */
export const ABANDONED_SETS_MAX = 200;
/** After this time, a set counts as no longer used. It has no key that an operator could delete to end the finding. */
const REPORTED_MS = 24 * 3_600_000;
/** Longer keys are ignored, because the prefix of a set keeps its whole key in memory. */
const KEY_BYTES_MAX = 1_024;
const WORKER_KEY = layoutPattern({ ...PARTITIONS_LAYOUT, keys: `${WORKERS}[^/]+` });

interface DeadWorker extends Pick<Problem, 'count' | 'client'> {
  readonly revision: number;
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

  check(state: WorkState): readonly (Problem & RecipeObject)[] {
    return [...this.#sets].flatMap(([prefix, { revision, ...worker }]) => {
      const ageMs = state.ageOf(revision);
      if (ageMs >= REPORTED_MS) this.#sets.delete(prefix);
      if (ageMs < STUCK_MS || !this.#sets.has(prefix)) return [];
      return [{ code: 'partitions-unowned', ageMs, ...worker, ...recipeObject(PARTITIONS_LAYOUT.directory, prefix) }];
    });
  }

  #observe(node: Pick<WorkState, 'machine'>, { kv: { key }, prevKv, cause, revision }: Event): void {
    if (key.length > KEY_BYTES_MAX || !key.includes(WORKERS)) return;
    const prefix = WORKER_KEY.exec(key)?.[1];
    if (prefix === undefined) return;
    this.#sets.delete(prefix);
    if (cause !== 'leaseExpired' || countUnder(node, prefix + WORKERS) > 0) return;
    const { name, count } = decodeWorker(recordOf(prevKv)) ?? {};
    if (count === undefined) return;
    this.#sets.set(prefix, { revision: revision.main, count, client: shortened(name) || 'unnamed' });
    const [oldest = prefix] = this.#sets.keys();
    if (this.#sets.size > ABANDONED_SETS_MAX) this.#sets.delete(oldest);
  }
}
