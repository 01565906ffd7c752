/**
 * Finds the cursors of change feeds. A cursor is an ordinary key behind any namespace, so that a feed needs no permission
 * outside its own prefix. The search therefore visits all existing keys.
 */
import { cursorRevision, isCursorKey } from '../../../common/recipes/feed.ts';
import type { ByteString } from '../../lib/bytes.ts';
import type { Clock } from '../../lib/clock.ts';
import type { RaftNode } from '../../node/raft-node.ts';
import type { KeyValue } from '../../state/model/result.ts';

const SLICE_KEYS = 4_096;

export function isFeedCursor({ key, value }: Pick<KeyValue, 'key' | 'value'>): boolean {
  return isCursorKey(key) && cursorRevision(value) !== undefined;
}

export class FeedCursors {
  /** The key of the lowest cursor at the last search. */
  #lowestKey: ByteString = '';

  /**
   * Returns the lowest cursor from `floor` on whose later events are not compacted yet, or Infinity if there is none.
   * While the previous lowest cursor still prevents any compaction, returns that cursor without a search.
   */
  async lowest(node: Pick<RaftNode, 'machine'>, clock: Clock, floor: number): Promise<number> {
    const least = Math.max(floor, node.machine.compactedRevision - 1, 1);
    let lowest = Infinity;
    const visit = (kv: KeyValue): void => {
      const cursor = isCursorKey(kv.key) ? cursorRevision(kv.value) : undefined;
      if (cursor === undefined) return;
      if (cursor >= least && cursor < lowest) [lowest, this.#lowestKey] = [cursor, kv.key];
    };
    node.machine.visitKeys(this.#lowestKey, 1, visit);
    if (lowest <= node.machine.compactedRevision) return lowest;
    for (let next: ByteString | undefined = ''; ;) {
      next = node.machine.visitKeys(next, SLICE_KEYS, visit);
      if (next === undefined) return lowest;
      await new Promise<void>((resolve) => void clock.setTimer(resolve, 0));
    }
  }
}
