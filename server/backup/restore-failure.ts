/** Maps the error of a restore or an import to an exit reason and a message. */
import { ConfigError } from '../config/config.ts';
import { type ExitReason, FatalError } from '../host/exit-codes.ts';
import { messageOf } from '../lib/quorate-error.ts';
import { BackupError } from '../storage/storage-errors.ts';
import { startFailure } from '../wiring/exit-mapping.ts';

/** `source` names the backup in the message. */
export function describeRestoreError(error: unknown, source: string): readonly [ExitReason, string] {
  if (error instanceof ConfigError) return ['badConfig', error.message];
  if (error instanceof BackupError)
    return ['badBackup', `${JSON.stringify(source)} cannot be restored: ${error.message}`];
  const failure = startFailure(error);
  return [failure instanceof FatalError ? failure.reason : 'unexpected', messageOf(failure)];
}
