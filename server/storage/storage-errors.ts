/** Why a data directory, a record or a snapshot was refused. The texts are for the person who has to act on them. */
import { EngineError } from './engine/engine.js';

/** For data that cannot be used. An old copy of one member has forgotten votes and writes that its cluster counts on. */
export const DAMAGE_ADVICE = `If its cluster has a majority without this member, remove it there and add it again with an empty data \
directory; never give it an old copy. If there is no majority, a member whose data is whole can go on alone: start it with \
--force-new-cluster. If there is no such member, keep this directory, and let \`quorate restore\` make another one from a backup`;

/** A record that was written does not read back: the member must not serve from it. Never repaired by cutting. */
export class StorageCorruptionError extends Error {
  override readonly name = 'StorageCorruptionError';

  constructor(
    message: string,
    /** The log index at fault; undefined when the damage is elsewhere. */
    readonly index?: number,
    options?: ErrorOptions,
  ) {
    super(message, options);
  }
}

/** Something that was written does not read back. */
export function isDamage(error: unknown): error is StorageCorruptionError | EngineError {
  return error instanceof StorageCorruptionError || (error instanceof EngineError && error.code === 'CORRUPTION');
}

export type DataDirectoryErrorCode =
  | 'WRONG_ENGINE'
  | 'WRONG_CLUSTER'
  | 'WRONG_MEMBER'
  | 'ENGINE_EMPTIED'
  | 'IDENTITY_MISSING'
  | 'IDENTITY_UNREADABLE'
  | 'FORMAT_UNKNOWN'
  | 'PERMISSIONS'
  | 'NO_FOLDER'
  | 'IN_USE'
  | 'RESTORE_UNFINISHED';

/** The data directory is not what this start expects. Nothing in it was changed. */
export class DataDirectoryError extends Error {
  override readonly name = 'DataDirectoryError';

  constructor(
    readonly code: DataDirectoryErrorCode,
    message: string,
    options?: ErrorOptions,
  ) {
    super(message, options);
  }
}

export type SnapshotErrorCode =
  | 'BAD_CHECKSUM'
  | 'OUT_OF_ORDER'
  | 'UNKNOWN_FORMAT'
  | 'WRONG_CLUSTER'
  | 'MALFORMED'
  | 'TOO_LARGE'
  | 'SIZE_MISMATCH'
  | 'INCOMPLETE'
  | 'TOO_OLD'
  | 'NO_SPACE'
  | 'ABORTED';

/** The received snapshot is not whole or not ours. The live state is untouched; ask for another one. */
export class SnapshotError extends Error {
  override readonly name = 'SnapshotError';

  constructor(
    readonly code: SnapshotErrorCode,
    message: string,
    options?: ErrorOptions,
  ) {
    super(message, options);
  }
}

export type BackupErrorCode = 'UNREADABLE' | 'NO_CHECKSUM' | 'BAD_CHECKSUM' | 'DAMAGED' | 'NEWER_RELEASE' | 'TOO_LARGE';

/** A backup cannot be restored. */
export class BackupError extends Error {
  override readonly name = 'BackupError';

  constructor(
    readonly code: BackupErrorCode,
    message: string,
    options?: ErrorOptions,
  ) {
    super(message, options);
  }
}
