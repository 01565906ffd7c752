/** How fresh a read must be, as a session's stream says it. */
import {
  linearizableFreshness,
  serializableFreshness,
  sessionFreshness,
  stalenessFreshness,
} from '../../wire/client-frames.js';
import type { Request } from '../../wire/request.js';

/**
 * Undefined: the request is no range. `seen`: the highest revision that the client has seen; undefined: that counts no more, and
 * the whole cluster is asked.
 */
export function freshnessOf({ kind, consistency }: Request<unknown>, seen: number | undefined): Buffer | undefined {
  if (kind !== 'range') return undefined;
  if (consistency === undefined || consistency === 'linearizable') return linearizableFreshness;
  if (consistency === 'session') return seen === undefined ? linearizableFreshness : sessionFreshness(seen);
  if (consistency === 'serializable') return serializableFreshness;
  if ('maxStalenessMs' in consistency) return stalenessFreshness(consistency.maxStalenessMs);
  // Any member that has the revision may answer. One that nobody is known to have is asked of the whole cluster.
  const isSeen = seen !== undefined && consistency.revision <= seen;
  return isSeen ? sessionFreshness(consistency.revision) : linearizableFreshness;
}

/** Whether any member may answer, from its own state. */
export function isLocalRead({ kind, consistency }: Request<unknown>, seen: number | undefined): boolean {
  if (kind !== 'range' || consistency === undefined || consistency === 'linearizable') return false;
  if (consistency === 'serializable' || (typeof consistency === 'object' && 'maxStalenessMs' in consistency))
    return true;
  return seen !== undefined && (consistency === 'session' || consistency.revision <= seen);
}
