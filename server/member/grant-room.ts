/** Limits the total number of holders and waiters, so that the Maps of the grant table stay below V8's limit. */
import { QuorateError } from '../lib/quorate-error.js';
import type { GrantAcquireCommand } from '../state/model/command.js';
import type { GrantView } from '../state/grant/grant-table.js';

/**
 * Holders, waiters and lock-delays of all names together. A member checks the limit before it proposes, so a log entry
 * means the same to every release. Requests in flight can exceed the limit; a Map is safe up to 2^23 entries.
 */
export const GRANT_ENTRIES_MAX = 4_000_000;

/** Throws NO_SPACE if the command would add an entry beyond the limit. A retry of a known attempt adds none. */
export function assertGrantRoom(grants: Pick<GrantView, 'size' | 'find'>, { attempt }: GrantAcquireCommand): void {
  if (grants.size < GRANT_ENTRIES_MAX || grants.find(attempt) !== undefined) return;
  throw new QuorateError('NO_SPACE', `locks have ${grants.size} holders and waiters, at most ${GRANT_ENTRIES_MAX}`);
}
