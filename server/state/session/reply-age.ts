/**
 * A stored transaction reply holds the query and revision of each range instead of its result, so a retry reads again.
 * That fails once the revision is compacted. The check uses the replicated compacted revision, so all members agree.
 */
import { afterAllOf } from '../mvcc/revision.js';
import { type Refusal, refuse } from '../model/refusal.js';
import type { Outcome, Revision, TxnOpResult } from '../model/result.js';

/** Returns REPLY_TOO_OLD if a range in the stored reply reads compacted history, otherwise undefined. */
export function checkAge(outcome: Outcome, compactedRevision: number): Refusal | undefined {
  if (!outcome.ok || outcome.result.kind !== 'txn') return undefined;
  const lost = firstLost(outcome.result.results, compactedRevision);
  if (lost === undefined) return undefined;
  return refuse('REPLY_TOO_OLD', `it reads revision ${lost.main}, compacted up to ${compactedRevision}`);
}

function firstLost(results: readonly TxnOpResult[], compactedRevision: number): Revision | undefined {
  for (const result of results) {
    if (result.kind === 'range' && isLost(result.at, compactedRevision)) return result.at;
    const lost = result.kind === 'txn' ? firstLost(result.results, compactedRevision) : undefined;
    if (lost !== undefined) return lost;
  }
  return undefined;
}

/** Whether a read position is compacted. In the compacted revision itself, only the end is still readable. */
function isLost({ main, sub }: Revision, compactedRevision: number): boolean {
  return main < compactedRevision || (main === compactedRevision && sub !== afterAllOf(main).sub);
}
