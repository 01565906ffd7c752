/** Why a node stopped by itself. */
import { InvariantError } from '../lib/assert.js';
import { HeapError } from '../lib/heap-usage.js';
import { NewerReleaseError } from '../lib/newer-release-error.js';
import { LostEntriesError } from '../raft/log.js';
import { StorageCorruptionError } from '../storage/storage-errors.js';

export interface Fatal {
  /** `newerRelease`: the cluster uses a feature that this release does not know. `stateDiffers`: from that of other members. `memory`: the state does not fit. */
  readonly cause: 'storage' | 'invariant' | 'newerRelease' | 'stateDiffers' | 'memory';
  readonly error: unknown;
}

/** What comes back from the disk may also be a rule of ours that was broken on the way there. */
export function diskFailure(error: unknown): Fatal {
  return { cause: error instanceof InvariantError ? 'invariant' : causeOf(error, 'storage'), error };
}

/** For an error that escapes a turn of the loop: a bug of ours, with two exceptions. */
export function loopFailure(error: unknown): Fatal {
  if (error instanceof LostEntriesError) return { cause: 'storage', error: forgotten(error) };
  return { cause: causeOf(error, 'invariant'), error };
}

function forgotten({ confirmed, last }: LostEntriesError): StorageCorruptionError {
  const message = `this member has confirmed log entry ${confirmed}, and its log ends at ${last}: its data directory is an old copy, or has \
lost writes. Remove this member from its cluster, and add it again with an empty data directory`;
  return new StorageCorruptionError(message, last);
}

function causeOf(error: unknown, otherwise: Fatal['cause']): Fatal['cause'] {
  if (error instanceof HeapError) return 'memory';
  return error instanceof NewerReleaseError ? 'newerRelease' : otherwise;
}
