/**
 * Remembers the stored failures of work sets that were deleted with the lease of their worker. They count while the item has
 * no owner, so that a deploy or the death of all workers does not hide them.
 */
import { itemState } from '../../../common/recipes/item-state.ts';
import { layoutPattern, WORK_SET_LAYOUT } from '../../../common/recipes/layouts.ts';
import { decodeFailure, FAILURES, type ItemFailure, OWNERS } from '../../../common/recipes/sets.ts';
import { OUTCOME_NAME_BYTES_MAX, recoveryMsAfter } from '../../../common/work-outcomes.ts';
import type { ByteString } from '../../lib/bytes.ts';
import type { RaftNode } from '../../node/raft-node.ts';
import type { Event } from '../../state/model/result.ts';
import { NamedRecords } from './named-records.ts';
import { outcomeText } from './outcome.ts';
import { currentItemKeys } from './piece.ts';
import { deletedKeys, itemRevisions } from './work-set.ts';
import { type ForeignKeys, recordOf, type WorkState } from './work-state.ts';

/** The most failures in all sets, and in one. One response lists all of a set. */
export const LOST_FAILURES_MAX = { total: 6_000, perSet: 1_000 } as const;
/** After this time without a worker, a set counts as no longer used. */
export const REMEMBERED_MS = 24 * 3_600_000;
const FAILURE_KEY = layoutPattern({ ...WORK_SET_LAYOUT, keys: `${FAILURES}([^/]+)` });

export interface LostFailure extends ItemFailure {
  /** The revision of the item's first failure. */
  readonly since: number;
  /** The revision at which the worker last wrote the failure. */
  readonly revision: number;
  readonly lostAt: number;
}

interface SetMemory {
  /** Only the workers store the prefix of the items. */
  itemKeys: ForeignKeys | undefined;
  readonly failures: Map<ByteString, LostFailure>;
}

export class LostFailures {
  readonly #state: () => WorkState;
  /** By the prefix of the set's own keys. */
  readonly #sets = new NamedRecords<SetMemory>();
  /** The number of failures in all sets. Each `check` recounts them. */
  #count = 0;

  constructor(node: Pick<RaftNode, 'onEvents'>, state: () => WorkState) {
    this.#state = state;
    node.onEvents(
      (events) => {
        for (const event of events) if (event.kv.version <= 1) this.#observe(event);
      },
      () => this.#sets.clear(),
    );
  }

  prefixes(): readonly ByteString[] {
    return [...this.#sets.keys()];
  }

  /** Returns the failures of a set that neither a run, a new value nor the deletion of the item has ended. */
  of(prefix: ByteString): SetMemory {
    const state = this.#state();
    const memory = this.#sets.get(prefix) ?? this.#add(prefix);
    memory.itemKeys = itemKeysOf(state, prefix, memory.itemKeys);
    if (memory.failures.size === 0) return memory;
    const { keyIndex } = state.machine;
    const isDeleted = deletedKeys(state, prefix, memory.itemKeys);
    const revisionOf = itemRevisions(state, memory.itemKeys);
    for (const [id, failure] of memory.failures) {
      if (keyIndex.live(prefix + FAILURES + id) !== undefined) continue;
      const owner = keyIndex.live(prefix + OWNERS + id);
      const hasRun = owner !== undefined && state.ageOf(owner.modRevision) >= recoveryMsAfter(failure.longestMs);
      const isRepaired = itemState({ failure, isOwned: false, itemRevision: revisionOf(id) }) === 'unowned';
      const isOld = state.ageOf(failure.lostAt) >= REMEMBERED_MS;
      if (hasRun || isRepaired || isOld || isDeleted(id)) memory.failures.delete(id);
    }
    return memory;
  }

  /** Forgets the sets without a stored or lost failure. Call it periodically. */
  check(hasStoredFailures: (prefix: ByteString) => boolean): void {
    this.#count = 0;
    for (const [prefix, { failures }] of this.#sets) {
      this.#count += failures.size;
      if (failures.size === 0 && !hasStoredFailures(prefix)) this.#sets.delete(prefix);
    }
  }

  #add(prefix: ByteString): SetMemory {
    const memory = { itemKeys: itemKeysOf(this.#state(), prefix), failures: new Map() };
    this.#sets.set(prefix, memory);
    return memory;
  }

  /** Receives the creations and deletions of keys. */
  #observe({ kv: { key, version }, prevKv, cause, revision }: Event): void {
    if (key.length > OUTCOME_NAME_BYTES_MAX || !key.includes(FAILURES)) return;
    const [, prefix, , id] = FAILURE_KEY.exec(key) ?? [];
    if (prefix === undefined || id === undefined) return;
    const { failures } = this.#sets.get(prefix) ?? this.#add(prefix);
    if (version === 1 || prevKv === undefined) return;
    if (cause !== 'leaseExpired' && cause !== 'leaseRevoked') return void failures.delete(id);
    const earlier = failures.get(id);
    const hasRoom = failures.size < LOST_FAILURES_MAX.perSet && this.#count < LOST_FAILURES_MAX.total;
    const failure = earlier !== undefined || hasRoom ? decodeFailure(recordOf(prevKv)) : undefined;
    if (failure === undefined) return;
    if (earlier === undefined) this.#count += 1;
    failures.set(id, {
      ...failure,
      // A worker that has not seen the earlier failure counts from 1.
      failures: Math.max(failure.failures, earlier?.failures ?? 0),
      error: outcomeText(failure.error),
      client: outcomeText(failure.client),
      tried: [],
      since: earlier?.since ?? prevKv.createRevision,
      revision: prevKv.modRevision,
      lostAt: revision.main,
    });
  }
}

function itemKeysOf(state: WorkState, prefix: ByteString, known?: ForeignKeys): ForeignKeys | undefined {
  return currentItemKeys(state, { kind: 'item', name: prefix.slice(0, -1), itemKeys: known });
}
