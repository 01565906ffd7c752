import {
  linearizableFreshness,
  serializableFreshness,
  sessionFreshness,
  stalenessFreshness,
} from '../../wire/client-frames.js';
import type { Request } from '../../wire/request.js';

/**
 * Encodes the consistency level of a range request, or returns undefined for other requests. `seen` is the highest
 * revision that the client has seen. If it is undefined, session reads become linearizable.
 */
export function freshnessOf({ kind, consistency }: Request<unknown>, seen: number | undefined): Buffer | undefined {
  if (kind !== 'range') return undefined;
  if (consistency === undefined || consistency === 'linearizable') return linearizableFreshness;
  if (consistency === 'session') return seen === undefined ? linearizableFreshness : sessionFreshness(seen);
  if (consistency === 'serializable') return serializableFreshness;
  if ('maxStalenessMs' in consistency) return stalenessFreshness(consistency.maxStalenessMs);
  // Any member can serve a revision that the client has seen. An unseen revision needs a linearizable read.
  const isSeen = seen !== undefined && consistency.revision <= seen;
  return isSeen ? sessionFreshness(consistency.revision) : linearizableFreshness;
}

/** Returns whether any member can serve the request from its local state, so that it can be load-balanced. */
export function isLocalRead({ kind, consistency }: Request<unknown>, seen: number | undefined): boolean {
  if (kind !== 'range' || consistency === undefined || consistency === 'linearizable') return false;
  if (consistency === 'serializable' || (typeof consistency === 'object' && 'maxStalenessMs' in consistency))
    return true;
  return seen !== undefined && (consistency === 'session' || consistency.revision <= seen);
}
