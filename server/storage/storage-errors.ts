/** Errors for rejected data directories, records, snapshots and backups. Their messages are written for operators. */
import { CodedError } from './coded-error.ts';
import { EngineError } from './engine/engine.ts';

/** Recovery advice for unusable data. An old copy is unsafe: it lacks votes and writes that peers rely on. */
export const CORRUPTION_ADVICE = `If its cluster has a majority without this member, remove it there and add it again with an empty data \
directory; never start it from an old copy. If there is no majority, start a member whose data is intact with \
--force-new-cluster. If there is no such member, keep this directory, and use \`quorate restore\` to create a new one from a backup`;

/** A stored record is corrupt or missing. The member must not serve the data, and never repairs it by truncation. */
export class StorageCorruptionError extends Error {
  override readonly name = 'StorageCorruptionError';
  /** The affected log index, or undefined if the corruption is not in the log. */
  readonly index: number | undefined;

  constructor(message: string, index?: number, options?: ErrorOptions) {
    super(message, options);
    this.index = index;
  }
}

export function refuse(message: string, index?: number): never {
  throw new StorageCorruptionError(message, index);
}

/** Returns whether `error` reports corruption, either of a record or of the engine's files. */
export function isCorruption(error: unknown): error is StorageCorruptionError | EngineError {
  return error instanceof StorageCorruptionError || (error instanceof EngineError && error.code === 'CORRUPTION');
}

export type DataDirectoryErrorCode =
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

/** The data directory cannot be used with this configuration or release. It was left unchanged. */
export class DataDirectoryError extends CodedError<DataDirectoryErrorCode> {
  override readonly name = 'DataDirectoryError';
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

/** A received snapshot cannot be used. The live state is unchanged, so the member can request another snapshot. */
export class SnapshotError extends CodedError<SnapshotErrorCode> {
  override readonly name = 'SnapshotError';
}

export type BackupErrorCode =
  'UNREADABLE' | 'NO_CHECKSUM' | 'BAD_CHECKSUM' | 'DAMAGED' | 'NEWER_RELEASE' | 'TOO_LARGE' | 'OUTDATED';

/** A backup file cannot be restored. */
export class BackupError extends CodedError<BackupErrorCode> {
  override readonly name = 'BackupError';
}
