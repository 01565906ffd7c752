/** Maps the error of a restore or an import to an exit reason and a message. */
import { ConfigError } from '../config/config.js';
import { type ExitReason, FatalError } from '../host/exit-codes.js';
import { messageOf } from '../lib/quorate-error.js';
import { BackupError } from '../storage/storage-errors.js';
import { startFailure } from '../wiring/exit-mapping.js';

/** `source` names the backup in the message. */
export function describeRestoreError(error: unknown, source: string): readonly [ExitReason, string] {
  if (error instanceof ConfigError) return ['badConfig', error.message];
  if (error instanceof BackupError)
    return ['badBackup', `${JSON.stringify(source)} cannot be restored: ${error.message}`];
  const failure = startFailure(error);
  return [failure instanceof FatalError ? failure.reason : 'unexpected', messageOf(failure)];
}
