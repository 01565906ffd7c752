/** Derives runs from the failures that workers store for invalid values. No callback starts, so no client reports them. */
import { decodeFailure, FAILURES } from '#common/recipes/sets.js';
import { ITEM_ID_BYTES_MAX } from '#common/recipes/work-sets.js';
import { prefixKeyRange } from '../../state/model/key-range.js';
import type { KeyValue } from '../../state/model/result.js';
import type { RecipeObject } from '../recipe-index.js';
import { type FailingWork, ITEMS_MAX } from './failing-work.js';
import { outcomeText } from './outcome.js';
import { ownershipOf, type Piece, type PieceState } from './piece.js';
import { recordOf } from './work-state.js';

/** The failures that one call visits in a set. It is the default of `maxKeys`. */
const VISITED_MAX = 100_000;
/** `encodeFailure` writes the kind first. */
const INVALID_START = '{"kind":"invalid"';

/** Records the invalid values of a set whose failures were written after the revision `after`. */
export function recordInvalidItems(
  failing: Pick<FailingWork, 'add'>,
  state: PieceState,
  set: RecipeObject,
  { after, now }: { readonly after: number; readonly now: number },
): void {
  const directory = set.prefix + FAILURES;
  const candidates: KeyValue[] = [];
  let visited = 0;
  state.machine.keyIndex.everyLive(prefixKeyRange(directory), (kv) => {
    // In an outage, all items have failures that change often. Decoding them would block the event loop.
    if (kv.modRevision > after && kv.value.startsWith(INVALID_START)) candidates.push(kv);
    visited += 1;
    return visited < VISITED_MAX && candidates.length < ITEMS_MAX.perSet;
  });
  for (const kv of candidates) {
    const piece: Piece = { kind: 'item', name: set.prefix.slice(0, -1), item: kv.key.slice(directory.length) };
    const failure = decodeFailure(recordOf(kv));
    const token = ownershipOf(state, piece)?.token;
    if (failure === undefined || token === undefined || piece.item.length > ITEM_ID_BYTES_MAX) continue;
    const at = now - state.ageOf(kv.modRevision);
    const blame = { client: outcomeText(failure.client), error: outcomeText(failure.error) };
    failing.add(piece, { token, end: 'invalid', startedAt: at, endedAt: at, failures: 0 }, blame);
  }
}
