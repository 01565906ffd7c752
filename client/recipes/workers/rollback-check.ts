/**
 * Detects that a cluster on restored volumes lacks changes that a worker has received. A watch cannot detect that once
 * the revision has passed its position again.
 */
import { isQuorateError } from '../../core/quorate-error.ts';
import type { Revision } from '../../core/ids.ts';
import type { KeyRange } from '../../wire/key-range.ts';
import type { KeyValue } from '../../wire/key-value.ts';
import type { RangeCopy } from '../runtime/range-mirror.ts';
import type { RecipeDeps } from '../runtime/recipe-deps.ts';
import { isTransient, withRetries } from '../runtime/retry.ts';

/**
 * Resolves with true if the cluster's `range` at `revision` differs from `copy`, which must be at that revision now. A
 * rollback removes the latest changes, so the check compares only the newest entry and the number of keys.
 */
export async function isRolledBack(
  deps: RecipeDeps,
  range: KeyRange,
  copy: RangeCopy,
  { revision, signal }: { readonly revision: Revision; readonly signal: AbortSignal },
): Promise<boolean> {
  const { size } = copy.keys;
  let newest: KeyValue | undefined;
  for (const kv of copy.keys.values()) if (kv.modRevision > (newest?.modRevision ?? 0)) newest = kv;
  try {
    return await withRetries(deps, { signal, retryIf: isTransient }, async (options) => {
      if ((await deps.kv.count(range, { ...options, revision })) !== size) return true;
      if (newest === undefined) return false;
      const found = await deps.kv.get(newest.keyBytes, { ...options, revision });
      return (
        found?.modRevision !== newest.modRevision ||
        found.lease !== newest.lease ||
        Buffer.compare(found.value, newest.value) !== 0
      );
    });
  } catch (error) {
    // Other errors, such as COMPACTED, prove nothing.
    return isQuorateError(error, 'FUTURE_REVISION');
  }
}
