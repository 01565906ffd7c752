/** Maps errors to exit reasons, and adds advice for the operator. */
import { InvariantError } from '../../common/assert.ts';
import { type ExitReason, FatalError } from '../host/exit-codes.ts';
import { HeapError } from '../lib/heap-account.ts';
import { NewerReleaseError } from '../lib/newer-release-error.ts';
import { messageOf } from '../lib/quorate-error.ts';
import type { Fatal } from '../node/fatal.ts';
import { ListenError } from '../rpc/listener/bind-all.ts';
import { EngineError } from '../storage/engine/engine.ts';
import { systemErrorCode } from '../storage/files.ts';
import { CertificateError } from '../tls/credentials.ts';
import { CORRUPTION_ADVICE, DataDirectoryError, isCorruption } from '../storage/storage-errors.ts';

const LOCK_ADVICE =
  'A running process holds the lock, which ends with that process. Never delete the LOCK file: two processes would then destroy the data';

/** Wraps a startup error in a FatalError with its exit reason. If no exit reason applies, returns the error itself. */
export function startFailure(error: unknown): unknown {
  const fatal = (reason: ExitReason, message = messageOf(error)) => new FatalError(reason, message, { cause: error });
  if (isCorruption(error)) return fatal('badDataDir', `${error.message}. ${CORRUPTION_ADVICE}`);
  if (error instanceof DataDirectoryError) return fatal('badDataDir');
  if (error instanceof ListenError) return fatal('cannotListen');
  if (error instanceof NewerReleaseError) return fatal('newerRelease');
  if (error instanceof HeapError) return fatal('memoryTooSmall');
  if (error instanceof InvariantError) return fatal('invariantBroken');
  if (error instanceof CertificateError) return fatal('badConfig');
  if (isForbidden(error)) return fatal('badDataDir', `${error.message}. ${ownerAdvice()}`);
  if (!(error instanceof EngineError)) return error;
  switch (error.code) {
    case 'LOCKED':
      return fatal(
        'dataDirLocked',
        `the data directory is in use by another process (${error.message}). ${LOCK_ADVICE}`,
      );
    case 'UNSUPPORTED':
      return fatal('storageUnavailable');
    case 'CORRUPTION':
    case 'CLOSED':
    case 'NO_SPACE':
    case 'IO':
    case 'INVALID_ARGUMENT':
      return fatal('storageWriteFailed');
  }
}

/** Returns whether the error is a permission error on a data file. Ports and certificates have other error types. */
function isForbidden(error: unknown): error is Error {
  if (error instanceof EngineError) return isForbidden(error.cause) || /Permission denied/.test(error.message);
  const code = systemErrorCode(error);
  return (code === 'EACCES' || code === 'EPERM') && error instanceof Error && 'path' in error;
}

/** Returns advice for a permission error on a data file. Usually a restore or an earlier start ran as root. */
function ownerAdvice(): string {
  const user = process.getuid?.();
  const who = user === undefined ? 'the user that runs this process' : `user ${user}, which runs this process`;
  return `The data directory and everything in it must belong to ${who}: see chown -R`;
}

const reasons: Readonly<Record<Fatal['cause'], ExitReason>> = {
  storage: 'storageWriteFailed',
  invariant: 'invariantBroken',
  newerRelease: 'newerRelease',
  stateDiffers: 'stateDiffers',
  otherHistory: 'clusterConflict',
  memory: 'memoryTooSmall',
};

/** Returns the exit reason for a fatal error of a running member. */
export function exitReasonForFatal({ cause, error }: Fatal): ExitReason {
  return cause === 'storage' && isCorruption(error) ? 'badDataDir' : reasons[cause];
}
