/** An error that made the node stop itself. */
import { InvariantError } from '../../common/assert.ts';
import { HeapError } from '../lib/heap-account.ts';
import { NewerReleaseError } from '../lib/newer-release-error.ts';
import { LostEntriesError, OtherHistoryError } from '../raft/log.ts';
import { StorageCorruptionError } from '../storage/storage-errors.ts';

export interface Fatal {
  /**
   * `newerRelease`: the cluster uses a feature that this release lacks. `stateDiffers`: this member's state hash
   * differs from its peers'. `memory`: the state does not fit in the heap. `otherHistory`: see OtherHistoryError.
   */
  readonly cause: 'storage' | 'invariant' | 'newerRelease' | 'stateDiffers' | 'otherHistory' | 'memory';
  readonly error: unknown;
}

/** Classifies an error from a storage call. The call may also have failed on one of our own invariants. */
export function diskFailure(error: unknown): Fatal {
  return { cause: error instanceof InvariantError ? 'invariant' : classifyFatal(error, 'storage'), error };
}

/**
 * Classifies an exception from the node's loop. It counts as a bug, unless it reports lost or contradicted log entries, a
 * lack of memory, or data from a newer release.
 */
export function loopFailure(error: unknown): Fatal {
  if (error instanceof OtherHistoryError) return { cause: 'otherHistory', error };
  if (error instanceof LostEntriesError) return { cause: 'storage', error: lostEntriesError(error) };
  return { cause: classifyFatal(error, 'invariant'), error };
}

function lostEntriesError(cause: LostEntriesError): StorageCorruptionError {
  const { confirmed, last } = cause;
  const message = `this member has confirmed log entry ${confirmed}, and its log ends at ${last}: its data directory is an old copy, or has \
lost writes. Remove this member from its cluster, and add it again with an empty data directory`;
  return new StorageCorruptionError(message, last, { cause });
}

function classifyFatal(error: unknown, otherwise: Fatal['cause']): Fatal['cause'] {
  if (error instanceof HeapError) return 'memory';
  return error instanceof NewerReleaseError ? 'newerRelease' : otherwise;
}
